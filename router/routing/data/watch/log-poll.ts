import { type GroupId, inRange } from "#proto";
import { ChangesPoll, type Poll, type PollParams, type PollResult, type PollScope } from "./changes-poll.ts";

/** The search for a log asks at most this many shards on each side of the polled keys. */
const distanceMax = 128;

/**
 * Polls the change log of an earlier owner of the keys. If that shard has been merged away, another has
 * adopted its log (ADR 10). Merges join neighbours, so shards are asked in order of distance from the keys.
 */
export function pollEarlierLog(
  scope: PollScope,
  params: PollParams,
  done: (result: PollResult) => void,
): Poll {
  const { context, routes } = scope;
  const { log, range } = params;
  /** The shards that lack the log, and their epoch versions then. Only a merge can give it to them. */
  const without = new Map<GroupId, number>();
  let poll = send(nextShard() ?? log);
  return {
    cancel: () => poll.cancel(),
    get failure() {
      return poll.failure;
    },
  };

  function send(shard: GroupId): Poll {
    return new ChangesPoll(scope, shard, "nearest", params, (result) => {
      if (result.kind === "no_log") without.set(shard, result.version);
      else if (result.kind !== "moved") return done(result);
      const next = nextShard();
      if (next === undefined && routes.isWhole) done({ kind: "compacted", since: 0 });
      // A poll of a shard without a route waits until the routes are complete.
      else poll = send(next ?? log);
    });
  }

  function nextShard(): GroupId | undefined {
    if (context.cache.shard(log) !== undefined) return log;
    const owner = routes.sorted.findIndex(({ shard }) => inRange(range.start, shard.start, shard.end));
    for (let distance = 0; owner >= 0 && distance <= distanceMax; distance++) {
      for (const at of [owner - distance, owner + distance]) {
        const shard = routes.sorted[at]?.shard;
        if (shard !== undefined && without.get(shard.id) !== shard.epoch.version) return shard.id;
      }
    }
    return undefined;
  }
}
