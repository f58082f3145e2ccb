import {
  type Condition,
  commandCondition,
  commandKey,
  commandKeyspace,
  commandStored,
  revisionOfRow,
  valueRowOf,
} from "#proto";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { conditionHolds } from "./conditions.ts";
import { clearMark } from "./marks.ts";
import type { ShardState } from "./shard-state.ts";

/** A write that is let through. Its condition is decided here, in log order, so nothing needs a lock. */
export interface Operation {
  readonly command: Uint8Array;
  readonly shard: ShardState;
  /** Its own stamp. */
  readonly revision: number;
  /** The leader's wall clock: what a TTL is counted from (R25). */
  readonly wallMicros: number;
  /** Row of its key in `data`. */
  readonly row: Uint8Array;
  readonly tx: OverlayBatch;
}

/** Blind without a condition: nothing is read on the way. */
export function put({ command, shard, revision, row, tx }: Operation): Effect {
  const condition = commandCondition(command);
  const failed = condition && refusal(condition, revisionOfRow(tx.get("data", row)));
  if (failed !== undefined) return failed;
  const value = valueRowOf(revision, commandStored(command));
  tx.put("data", row, value);
  shard.history.put(row, value);
  return { kind: "put", revision };
}

/** Leaves no row; that a later put of the key gets a larger revision is the shard's clock's doing. */
export function remove({ command, shard, revision, row, tx }: Operation): Effect {
  const condition = commandCondition(command);
  const present = revisionOfRow(tx.get("data", row));
  const failed = condition && refusal(condition, present);
  if (failed !== undefined) return failed;
  if (present !== 0) {
    tx.delete("data", row);
    clearMark(commandKeyspace(command), commandKey(command), tx);
    shard.history.gone("delete", row, revision);
  }
  return { kind: "deleted", deleted: present !== 0, revision };
}

function refusal(condition: Condition, present: number): Effect | undefined {
  return conditionHolds(condition, present) ? undefined : { kind: "precondition_failed", revision: present };
}
