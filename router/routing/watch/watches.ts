import { type Code, equalBytes, type KeyspaceDescriptor } from "#proto";
import type { Context } from "../calls/call.ts";
import { originOf } from "../routes/origin.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { Feeds } from "./feed.ts";
import { Selection } from "./selection.ts";
import { decodeToken, type TokenContent } from "./token.ts";
import { Watch, type WatchListener } from "./watch.ts";

export interface WatchIntent {
  readonly keyspace: string;
  /** Ranges of user keys; at least one. */
  readonly ranges: readonly KeyRange[];
  /** Whether put events carry their values. */
  readonly values: boolean;
  /** A token to resume after. Without one, the watch sees every write acknowledged after its first event. */
  readonly from?: string;
  /** An alternative to `from`: resumes after this revision, on every shard. */
  readonly after?: number;
  /** Deliver the current values first. Ignored when resuming. */
  readonly initial: boolean;
  /** Timeout for the first event. */
  readonly timeoutMs: number;
}

interface Rejection {
  readonly code: Code;
  readonly detail: string;
}

const badToken: Rejection = {
  code: "bad_parameter",
  detail: "the token is not valid for a watch on these keys",
};
const otherHistory: Rejection = {
  code: "compacted",
  detail: "the token was issued before a recovery, by another cluster, or for a keyspace that was deleted",
};

/** All watches of this process. */
export class Watches {
  readonly #context: Context;
  readonly #feeds: Feeds;
  readonly #watches = new Set<Watch>();

  constructor(context: Context) {
    this.#context = context;
    this.#feeds = new Feeds(context);
    context.cache.onChange(() => {
      for (const watch of [...this.#watches]) watch.followRoutes();
    });
  }

  start(routes: KeyspaceRoutes, intent: WatchIntent, listener: WatchListener): void {
    const selection = new Selection(routes.descriptor, intent.ranges);
    const from =
      intent.from === undefined ? positionAfter(intent.after) : this.#read(intent.from, routes, selection);
    if (from !== undefined && "code" in from) return listener.ended(from.code, from.detail);
    const origin = originOf(this.#context.cache.clusterId, routes.descriptor);
    const { values, initial, timeoutMs } = intent;
    const scope = { context: this.#context, feeds: this.#feeds, routes };
    const spec = { selection, origin, values, initial, timeoutMs, from };
    const watch: Watch = new Watch(scope, spec, listener, () => this.#watches.delete(watch));
    this.#watches.add(watch);
    listener.started(watch);
    watch.followRoutes();
  }

  /**
   * A token from another history is `compacted`, not a bad parameter: the client did nothing wrong, and
   * clients react to that code by reading the current state (R27, R43).
   */
  #read(text: string, { descriptor }: KeyspaceRoutes, selection: Selection): TokenContent | Rejection {
    const token = decodeToken(text);
    if (token === undefined) return badToken;
    const { origin } = token;
    const { cache } = this.#context;
    const isOrigin = (keyspace: KeyspaceDescriptor): boolean =>
      originOf(cache.clusterId, keyspace) === origin;
    if (origin !== undefined && !isOrigin(descriptor))
      return cache.keyspaces().some((other) => isOrigin(other.descriptor)) ? badToken : otherHistory;
    if (!equalBytes(token.selection, selection.fingerprint)) return badToken;
    // Its revisions prove nothing: nodes that the recovery left behind may have issued later ones.
    return origin === undefined && descriptor.recoveredMicros !== undefined ? otherHistory : token;
  }

  close(detail: string): void {
    for (const watch of [...this.#watches]) watch.fail("unavailable", detail);
  }
}

function positionAfter(revision: number | undefined): TokenContent | undefined {
  return revision === undefined ? undefined : { position: { floor: revision, shardPositions: new Map() } };
}
