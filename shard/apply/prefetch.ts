/**
 * Dry runs of the commands that read rows (R101). They change nothing. Conditions are not evaluated, so they
 * cover both branches of a transaction. A row is noted with `need`. A range is fetched by running the scan
 * that apply will run, whose result is discarded.
 * @module
 */
import {
  type CommitStep,
  type CutCommand,
  commandCondition,
  commandKey,
  commandTxn,
  type DecodedWrite,
  decodeDeleteSlice,
  type ExpireCommand,
  type Finish,
  hasBasicEncoding,
  isPut,
  precedesPurge,
  type SettleCommand,
  type Txn,
  type TxnOp,
  type TxnPart,
  txnKeys,
  txnReadBytesMax,
} from "#proto";
import { readEach, withReadAhead } from "#storage";
import { KeyCounter } from "../store/count.ts";
import { hasVersionBetween, isLatestChange } from "../store/latest-change.ts";
import type { NeededRows } from "../store/needed-rows.ts";
import { ttlIndexRange } from "../store/owned-rows.ts";
import { sliceKeys } from "../store/slice-keys.ts";
import { hasEntryBetween } from "../store/ttl-index.ts";
import { isStored, readKey, type StoredRow } from "../store/user-rows.ts";
import { unlogLatest } from "../store/version-purge.ts";
import { receiptRequest } from "../transactions/receipts.ts";
import { requestsOf } from "./claim.ts";
import { isBlindCompact, readsEveryKey } from "./cost.ts";
import { recordRowsOf } from "./once.ts";
import type { ShardState } from "./shard-state.ts";

export function prefetchCompact(shard: ShardState, write: DecodedWrite, rows: NeededRows): void {
  const { command } = write;
  needRecord(shard, write, rows);
  if (isBlindCompact(shard, command)) return;
  const key = commandKey(command);
  if (isPut(command)) needChange(shard, key, rows);
  else needOp(shard, { kind: "delete", key, condition: commandCondition(command) ?? {} }, rows);
  if (precedesPurge(command)) needPurgeDeletes(shard, [key], rows);
}

/** The dry run of a transaction or a commit step. */
export function prefetchDecoded(shard: ShardState, write: DecodedWrite, rows: NeededRows): void {
  const { command, txn, step } = write;
  if (txn !== undefined || step?.kind === "decide") needRecord(shard, write, rows);
  if (txn !== undefined) needTxn(shard, txn, rows);
  if (txn !== undefined && precedesPurge(command)) needPurgeDeletes(shard, txnKeys(txn), rows);
  if (step !== undefined) needStep(shard, command, step, rows);
}

function needStep(shard: ShardState, command: Uint8Array, step: CommitStep, rows: NeededRows): void {
  // A prepare reads the TTL of every key.
  if (step.kind === "prepare") for (const key of txnKeys(step.part.txn)) needValue(shard, key, rows);
  if (step.kind === "finish") needFinish(shard, step, commandKey(command), rows);
  if (!("part" in step)) return;
  needPart(shard, step.part, rows);
  if (precedesPurge(command)) needPurgeDeletes(shard, txnKeys(step.part.txn), rows);
  for (const request of step.claim === undefined ? [] : requestsOf(shard, step.claim)) {
    for (const row of shard.idempotency.rowsOf(request)) rows.need("meta", row);
    rows.records += 1;
  }
}

export function prefetchSettle(shard: ShardState, command: SettleCommand, rows: NeededRows): void {
  if (command.kind === "finish") needFinish(shard, command, command.key, rows);
}

export function prefetchDeleteSlice(shard: ShardState, { command }: DecodedWrite, rows: NeededRows): void {
  const range = shard.currentDescriptor;
  const slice = decodeDeleteSlice(commandTxn(command));
  const { keys, rows: values } = withReadAhead(
    () => sliceKeys(rows, range, slice, shard.watermarkMs),
    () => rows.scan(ttlIndexRange({ ...range, start: slice.span.start }), { limit: 1 }),
  );
  const first = keys[0];
  const last = keys.at(-1);
  if (first === undefined || last === undefined) return;
  if (shard.cuts.isActive) for (const key of keys) needChange(shard, key, rows);
  if (precedesPurge(command)) {
    const stored = keys.map((key, at) => ({ key, row: values[at] as Uint8Array }));
    needLatestRecords(shard, stored, rows);
  }
  if (hasEntryBetween(rows, range.keyspace, first, last))
    for (const key of keys) needTtlEntry(shard, key, rows);
}

export function prefetchExpire(shard: ShardState, { keys }: ExpireCommand, rows: NeededRows): void {
  for (const { key } of keys) {
    needTtlEntry(shard, key, rows);
    needChange(shard, key, rows);
  }
}

export function prefetchCut(shard: ShardState, command: CutCommand, rows: NeededRows): void {
  if ("names" in command) shard.cuts.prefetchSweep(rows, shard.currentDescriptor);
}

function needRecord(shard: ShardState, write: DecodedWrite, rows: NeededRows): void {
  const needed = recordRowsOf(shard, write);
  if (needed === undefined) return;
  for (const row of needed) rows.need("meta", row);
  rows.records += 1;
}

function needPart(shard: ShardState, { txn, ranges }: TxnPart, rows: NeededRows): void {
  needTxn(shard, txn, rows);
  if (ranges.length === 0) return;
  const counter = new KeyCounter(rows, shard.currentDescriptor.keyspace, shard.watermarkMs, txnReadBytesMax);
  readEach(ranges, (range) => counter.count(range));
}

function needFinish(shard: ShardState, { txnId, verdict }: Finish, key: Uint8Array, rows: NeededRows): void {
  if (verdict === "abort") return;
  const part = shard.transactions.part(txnId, key);
  rows.records += 1 + (part?.prepare.claim?.ids.length ?? 0);
  if (part !== undefined) readEach(part.prepare.part.txn[verdict], (op) => needOp(shard, op, rows));
  else
    for (const row of shard.idempotency.rowsOf(receiptRequest(shard.currentDescriptor.keyspace, key, txnId)))
      rows.need("meta", row);
}

function needTxn(shard: ShardState, txn: Txn, rows: NeededRows): void {
  for (const { kind, key } of txn.if) {
    needValue(shard, key, rows);
    if (kind === "unmodified") needTtlEntry(shard, key, rows);
  }
  readEach([...txn.then, ...txn.else], (op) => needOp(shard, op, rows));
}

function needOp(shard: ShardState, op: TxnOp, rows: NeededRows): void {
  const { kind, key } = op;
  const condition = "condition" in op ? op.condition : undefined;
  if (kind === "put" && condition === undefined && hasBasicEncoding(op) && !readsEveryKey(shard)) return;
  needChange(shard, key, rows);
  // A lifetime that has already ended deletes the key.
  const mayDelete = kind === "delete" || ("lifetime" in op && op.lifetime?.kind === "until");
  if (mayDelete || kind === "evict" || kind === "touch" || kind === "mark") needTtlEntry(shard, key, rows);
  const { isActive, sinceMicros } = shard.versions;
  if (!isActive) return;
  const { keyspace } = shard.currentDescriptor;
  const { latestChangeMicros, latestRevision } = condition ?? {};
  if (latestChangeMicros !== undefined)
    isLatestChange(shard.versions.sourceOf(rows.stored, keyspace), key, latestChangeMicros, latestRevision);
  // Only the delete of an absent key looks for its versions.
  if (mayDelete && !isStored(rows.stored, keyspace, key))
    hasVersionBetween(rows, keyspace, key, sinceMicros, Number.POSITIVE_INFINITY);
}

/** Reads the blocks of the version log that the delete before a purge changes. */
export function needPurgeDeletes(shard: ShardState, keys: readonly Uint8Array[], rows: NeededRows): void {
  if (shard.versions.log.isEmpty) return;
  const stored: StoredRow[] = [];
  readEach(keys, (key) => {
    const { row } = readKey(rows.stored, shard.currentDescriptor.keyspace, key, -1);
    if (row !== undefined) stored.push({ key, row });
  });
  needLatestRecords(shard, stored, rows);
}

function needLatestRecords(shard: ShardState, stored: readonly StoredRow[], rows: NeededRows): void {
  const { keyspace } = shard.currentDescriptor;
  unlogLatest(rows, { rows, keyspace, log: shard.versions.log.copy() }, stored);
}

/** Notes the rows that any change of a key reads. */
export function needChange(shard: ShardState, key: Uint8Array, rows: NeededRows): void {
  needValue(shard, key, rows);
  shard.cuts.prefetchChange(rows, shard.currentDescriptor.keyspace, key);
}

function needValue(shard: ShardState, key: Uint8Array, rows: NeededRows): void {
  rows.needValue(shard.currentDescriptor.keyspace, key);
}

function needTtlEntry(shard: ShardState, key: Uint8Array, rows: NeededRows): void {
  rows.needTtlEntry(shard.currentDescriptor.keyspace, key);
}
