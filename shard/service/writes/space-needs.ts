/**
 * Decides which writes fit on a disk that is short of space (R36). A small command can store much: key
 * history, open snapshots, the change log and the record of its result all copy stored values.
 * @module
 */
import {
  addsData,
  type CommitStep,
  carriedBytes,
  commandId,
  commandKey,
  type DecodedWrite,
  emptyTxn,
  hasClientIdentity,
  operationTags,
  precedesPurge,
  type Txn,
  type TxnCompare,
  type TxnOp,
} from "#proto";
import type { Engine } from "#storage";
import type { ShardState } from "../../apply/shard-state.ts";
import { storedValueSize } from "../../store/user-rows.ts";

/** What a write stores, or may store, on each replica. */
export interface SpaceNeed {
  /** New rows, which accumulate: versions, rows of snapshots and of the change log, and marks. */
  readonly addedBytes: number;
  /** Values that a compaction or a limit removes again: rewritten, compared and returned ones. */
  readonly transientBytes: number;
}

type Rows = Pick<Engine, "get">;

/** The size of a new row, apart from its key and a copied value. */
const rowBytes = 128;
const unbounded: SpaceNeed = { addedBytes: Number.POSITIVE_INFINITY, transientBytes: 0 };

/** How many copies the shard saves of a value that is deleted or replaced. */
export function savedCopies({ versions, cuts }: ShardState): number {
  return Number(versions.isActive) + Number(cuts.count > 0);
}

function copiesOf(shard: ShardState, command: Uint8Array): number {
  return precedesPurge(command) ? 0 : savedCopies(shard);
}

/** Whether a valid command stays within `limit`. It reads no further than the first value that exceeds it. */
export function fitsSpace(shard: ShardState, rows: Rows, write: DecodedWrite, limit: SpaceNeed): boolean {
  let addedBytes = 0;
  let transientBytes = 0;
  for (const need of commandNeeds(shard, rows, write)) {
    addedBytes += need.addedBytes;
    transientBytes += need.transientBytes;
    if (addedBytes > limit.addedBytes || transientBytes > limit.transientBytes) return false;
  }
  return true;
}

function commandNeeds(shard: ShardState, rows: Rows, write: DecodedWrite): Iterable<SpaceNeed> {
  const { command, txn, step } = write;
  if (txn !== undefined) return txnNeeds(shard, rows, command, txn);
  if (step !== undefined) return stepNeeds(shard, rows, command, step);
  if (command[0] === operationTags.put) return [unbounded];
  if (command[0] === operationTags.slice) return copiesOf(shard, command) > 0 ? [unbounded] : [];
  return txnNeeds(shard, rows, command, {
    ...emptyTxn,
    then: [{ kind: "delete", key: commandKey(command) }],
  });
}

/** A prepare is charged for its finish, which must never be rejected (R56). */
function* stepNeeds(
  shard: ShardState,
  rows: Rows,
  command: Uint8Array,
  step: CommitStep,
): Iterable<SpaceNeed> {
  if (!("part" in step)) return;
  // Only the decide shows whether the other parts will store what they have read.
  if (step.kind === "decide" && storesResult(command))
    yield { addedBytes: 0, transientBytes: Math.max(step.votes.then.readBytes, step.votes.else.readBytes) };
  yield* txnNeeds(shard, rows, command, step.part.txn);
}

/** Conditions are not evaluated, so both branches count. */
function* txnNeeds(shard: ShardState, rows: Rows, command: Uint8Array, txn: Txn): Iterable<SpaceNeed> {
  const ops = [...txn.then, ...txn.else];
  if (ops.some((op) => addsData(op) || (op.kind === "members" && op.add.length > 0))) yield unbounded;
  for (const item of [...txn.if, ...ops]) yield itemNeed(shard, rows, command, item);
}

function itemNeed(shard: ShardState, rows: Rows, command: Uint8Array, item: TxnOp | TxnCompare): SpaceNeed {
  const { kind, key } = item;
  const isRewritten = kind === "touch" || kind === "members";
  // Any put that gets here is a compared delete.
  const isChanged = isRewritten || kind === "delete" || kind === "evict" || kind === "put";
  const isStoredAgain = isRewritten || (kind === "get" && storesResult(command));
  const saved = copiesOf(shard, command);
  const mayBeSaved = saved > 0 && (isChanged || shard.watermarkMs > 0);
  const { bytes, expiresMs } =
    isStoredAgain || mayBeSaved
      ? storedValueSize(rows, shard.currentDescriptor.keyspace, key)
      : { bytes: 0, expiresMs: Number.POSITIVE_INFINITY };
  // A command first deletes those of its keys that the watermark hides.
  const isSaved = isChanged || expiresMs <= shard.watermarkMs;
  const isLogged = isRewritten && shard.changeLog.isTimedAt(shard.clockMicros);
  const copies = (isSaved ? saved : 0) + Number(isLogged);
  const newRows = copies + Number(kind === "mark");
  return {
    addedBytes: newRows * (rowBytes + key.length) + copies * bytes,
    transientBytes: carriedBytes(item) + (isStoredAgain ? bytes : 0),
  };
}

/** Whether the shard keeps the result for the client's retries (R22). */
function storesResult(command: Uint8Array): boolean {
  return hasClientIdentity(command) || commandId(command).length > 0;
}
