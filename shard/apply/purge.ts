import { inRange, type Purge } from "#proto";
import { purgeVersions } from "../store/version-purge.ts";
import type { ApplyContext, PurgeApplied } from "./command.ts";
import type { ShardState } from "./shard-state.ts";

/** Purges one slice. It is void if a split or a freeze has preceded it in the log. */
export function applyPurge(shard: ShardState, purge: Purge, { tx }: ApplyContext): PurgeApplied {
  const { clockMicros, currentDescriptor: range } = shard;
  if (shard.frozen !== undefined || !inRange(purge.span.start, range.start, range.end))
    return { clockMicros, purged: undefined };
  shard.versions.noteRemoval();
  return { clockMicros, purged: { rest: purgeVersions(tx, range, purge) } };
}
