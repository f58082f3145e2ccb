import { hasFeature, type NodeId, otherShardsMax } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import { chooseReplica } from "../../core/calls/replica-choice.ts";
import type { Failure, PageOutcome } from "../../core/outcome.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { PageCall, type ScanSpec } from "./page-call.ts";
import type { PageParams } from "./scan-merge.ts";
import { type OtherPage, SharedPageCall } from "./shared-page-call.ts";

/**
 * A round of more pages shares no call. It outlasts the wait before a hedge even in a healthy cluster, and a
 * late shared call repeats all of its pages for one token of the retry budget (R42).
 */
const sharedPagesMax = 1024;

export type Page = Exclude<PageOutcome, Failure>;

export interface RoundOptions<Part> {
  readonly spec: ScanSpec;
  readonly timeoutMs: number;
  /** How many shards are read at a time. Default: all. */
  readonly shardsAtOnce: number | undefined;
  /** The requests differ only in their shards, and their pages are not expected to be large. */
  readonly mayShare: boolean;
  onPage(part: Part, page: Page): void;
  /** Called once: after the last page, or at the first failure. Not called after `cancel`. */
  done(failure: Failure | undefined): void;
}

/** A call that has yet to be sent. */
interface Planned<Part> {
  readonly part: Part;
  readonly params: PageParams;
  readonly others: OtherPage[];
}

/** Reads one page of each of some parts concurrently, if possible with one call to each node (ADR 67). */
export class PageRound<Part> {
  readonly #context: Context;
  readonly #keyspace: KeyspaceRoutes;
  readonly #options: RoundOptions<Part>;
  readonly #deadlineMs: number;
  readonly #calls = new Set<PageCall>();
  /** The calls that `shardsAtOnce` holds back, the next one last. A scan may not need the later parts. */
  #unstarted: Planned<Part>[] = [];
  #missingPages = 0;
  #hasEnded = false;

  constructor(context: Context, keyspace: KeyspaceRoutes, options: RoundOptions<Part>) {
    this.#context = context;
    this.#keyspace = keyspace;
    this.#options = options;
    this.#deadlineMs = context.clock.nowMs() + options.timeoutMs;
  }

  /** @param requests - at least one */
  start(requests: ReadonlyMap<Part, PageParams>): void {
    const { mayShare, shardsAtOnce = requests.size } = this.#options;
    const isWhole = requests.size > 1 && shardsAtOnce >= requests.size;
    const isShort = requests.size <= sharedPagesMax;
    const isShared =
      mayShare && isWhole && isShort && hasFeature(this.#context.clusterVersion(), "sharedScans");
    const planned = this.#plan(requests, isShared);
    this.#missingPages = requests.size;
    this.#unstarted = planned.splice(shardsAtOnce).reverse();
    for (const call of planned) this.#send(call);
  }

  cancel(): void {
    this.#hasEnded = true;
    for (const call of this.#calls) call.cancel();
    this.#calls.clear();
  }

  #plan(requests: ReadonlyMap<Part, PageParams>, isShared: boolean): Planned<Part>[] {
    const { cache } = this.#context;
    const { consistency } = this.#options.spec;
    const planned: Planned<Part>[] = [];
    const byNode = new Map<NodeId | undefined, Planned<Part>>();
    for (const [part, params] of requests) {
      const route = isShared ? cache.lookup(this.#keyspace, params.start) : undefined;
      const node = route && chooseReplica(this.#context, route, consistency, excludesNone);
      const others = node === undefined ? undefined : byNode.get(node)?.others;
      const alone = { part, params, others: [] };
      if (route !== undefined && others !== undefined && others.length < otherShardsMax) {
        others.push({ route, params, done: (page) => (page ? this.#take(part, page) : this.#send(alone)) });
        continue;
      }
      byNode.set(node, alone);
      planned.push(alone);
    }
    return planned;
  }

  #send({ part, params, others }: Planned<Part>): void {
    // A call that fails synchronously ends the round.
    if (this.#hasEnded) return;
    const context = this.#context;
    const { spec } = this.#options;
    const leftMs = this.#deadlineMs - context.clock.nowMs();
    const done = (outcome: PageOutcome): void => {
      this.#calls.delete(call);
      if (outcome.kind === "failed") this.#end(outcome);
      else this.#take(part, outcome);
    };
    const call: PageCall =
      others.length === 0
        ? new PageCall(context, this.#keyspace, spec, params, leftMs, done)
        : new SharedPageCall(context, this.#keyspace, spec, params, others, leftMs, done);
    this.#calls.add(call);
    call.advance();
  }

  #take(part: Part, page: Page): void {
    if (this.#hasEnded) return;
    this.#options.onPage(part, page);
    this.#missingPages -= 1;
    const next = this.#unstarted.pop();
    if (next !== undefined) this.#send(next);
    else if (this.#missingPages === 0) this.#end(undefined);
  }

  #end(failure: Failure | undefined): void {
    if (this.#hasEnded) return;
    this.cancel();
    this.#options.done(failure);
  }
}

const excludesNone = (): boolean => false;
