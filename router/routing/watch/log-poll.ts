import { type GroupId, inRange } from "#proto";
import type { Context } from "../calls/call.ts";
import { isWhole } from "../routes/route-cache.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { ChangesPoll, type PollParams, type PollResult } from "./changes-poll.ts";

/** The search for a log asks at most this many shards on each side of the polled keys. */
const distanceMax = 128;

/**
 * One poll of the change log of an earlier owner of the keys. If that shard has been merged away, another has adopted
 * its log (ADR 10). Merges join neighbours, so the poll asks the shards in the order of their distance from the keys.
 * `done` is called once, unless the poll is cancelled.
 */
export class LogPoll {
  readonly #context: Context;
  readonly #routes: KeyspaceRoutes;
  readonly #params: PollParams;
  readonly #done: (result: PollResult) => void;
  /** The shards that do not have the log, and their epoch versions then. Only a merge can give it to them. */
  readonly #without = new Map<GroupId, number>();
  #poll: ChangesPoll;

  constructor(
    context: Context,
    routes: KeyspaceRoutes,
    params: PollParams,
    done: (result: PollResult) => void,
  ) {
    this.#context = context;
    this.#routes = routes;
    this.#params = params;
    this.#done = done;
    this.#poll = this.#send(this.#nextShard() ?? params.log);
  }

  cancel(): void {
    this.#poll.cancel();
  }

  #send(shard: GroupId): ChangesPoll {
    return new ChangesPoll(this.#context, this.#routes, shard, this.#params, (result) => {
      if (result.kind === "no_log") this.#without.set(shard, result.version);
      // A build of cluster version 4 responds from its own log, and may refer back to where the search began.
      else if (result.kind === "before" && result.at >= (this.#params.until ?? 0))
        return this.#done({ kind: "compacted", since: result.at });
      else if (result.kind !== "moved") return this.#done(result);
      const next = this.#nextShard();
      if (next === undefined && isWhole(this.#routes)) this.#done({ kind: "compacted", since: 0 });
      // A poll of a shard without a route waits until the routes are complete.
      else this.#poll = this.#send(next ?? this.#params.log);
    });
  }

  #nextShard(): GroupId | undefined {
    const { log, range } = this.#params;
    if (this.#context.cache.shard(log) !== undefined) return log;
    const { sorted } = this.#routes;
    const owner = sorted.findIndex(({ shard }) => inRange(range.start, shard.start, shard.end));
    for (let distance = 0; owner >= 0 && distance <= distanceMax; distance++) {
      for (const at of [owner - distance, owner + distance]) {
        const shard = sorted[at]?.shard;
        if (shard !== undefined && this.#without.get(shard.id) !== shard.epoch.version) return shard.id;
      }
    }
    return undefined;
  }
}
