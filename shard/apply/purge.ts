import { inRange, type Purge } from "#proto";
import { hiddenKeys, purgeVersions } from "../store/version-purge.ts";
import type { ApplyContext, PurgeApplied } from "./command.ts";
import { isLocked } from "./expiry.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

/** Purges one slice. It is void if a split or a freeze has preceded it in the log. */
export function applyPurge(shard: ShardState, purge: Purge, at: ApplyContext): PurgeApplied {
  const range = shard.currentDescriptor;
  if (shard.frozen !== undefined || !inRange(purge.span.start, range.start, range.end))
    return { clockMicros: shard.clockMicros, purged: undefined };
  const end = shard.watermarkMs > 0 ? deleteHidden(shard, purge, at) : undefined;
  const slice = end === undefined ? purge : { ...purge, span: { ...purge.span, end } };
  shard.versions.noteRemoval();
  return {
    clockMicros: shard.clockMicros,
    purged: { rest: purgeVersions(at.tx, range, slice, shard.budget.isBounded) ?? end },
  };
}

/**
 * A range delete leaves expired rows to expiry (R26), which would save their values after the purge (R77).
 * @returns the encoded key from which such rows may remain
 */
function deleteHidden(shard: ShardState, purge: Purge, at: ApplyContext): Uint8Array | undefined {
  const range = shard.currentDescriptor;
  const { keys, rest } = hiddenKeys(at.tx, range, purge, shard.watermarkMs);
  const free = keys.filter((key) => !isLocked(shard, key));
  new TxnEvaluator(shard, range.keyspace, at.tx, at.stampMicros).deleteHidden(free);
  return rest;
}
