/**
 * The rows of transactions in a shard's own state: `abortedThrough`, the prepared parts and the commit
 * records.
 * @module
 */
import {
  addressFields,
  type CommitRecord,
  commitTimeFields,
  concatBytes,
  decodeCommitStep,
  encode,
  encodeTransient,
  FieldReader,
  type GroupId,
  groupRow,
  metaTags,
  type Prepare,
  ProtocolError,
  readAddress,
  readCommitTime,
} from "#proto";
import type { Engine } from "#storage";
import { allRows } from "../store/ranges.ts";
import { type RowWriter, stateParts, stateRow } from "../store/state-rows.ts";

interface Numbered {
  /** The row's key. Without a number, the key has the transaction's id, as below cluster version 6. */
  readonly number?: number | undefined;
}

/** A prepared part, as it is stored. */
export interface StoredPart extends Numbered {
  /** The key by which the prepare was routed. */
  readonly key: Uint8Array;
  readonly prepare: Prepare;
  /** The shard's clock at the prepare. */
  readonly sinceMicros: number;
  /** The wall clock at the prepare. TTLs count from it, so that the finish does what the vote promised. */
  readonly wallMicros: number;
  /** The earliest end of a TTL among the locked rows, in ms since 1970; infinite if there is none. */
  readonly expiresMs: number;
}

export interface StoredCommit extends CommitRecord, Numbered {
  /** The key by which the decide was routed. The record follows it through splits. */
  readonly key: Uint8Array;
}

export interface TransactionRows {
  abortedThrough: number;
  readonly parts: StoredPart[];
  readonly commits: StoredCommit[];
}

const format = 1;
const numberBytes = 4;
/** The names under which a commit record stores its verdict. They must never change (R38). */
const storedVerdicts = { then: "steps", else: "otherwise" } as const;

/** Unique, as a transaction id has no space. A merge can bring two parts of one transaction together. */
function partRow(group: GroupId, { number, prepare, key }: StoredPart): Uint8Array {
  if (number !== undefined) return numberedRow(group, stateParts.parts, number);
  return concatBytes(stateRow(group, stateParts.parts), Buffer.from(`${prepare.txnId} `), key);
}

function commitRow(group: GroupId, { number, txnId }: StoredCommit): Uint8Array {
  if (number !== undefined) return numberedRow(group, stateParts.commits, number);
  return concatBytes(stateRow(group, stateParts.commits), Buffer.from(txnId));
}

/** A number follows a zero byte, with which no transaction id starts. */
function numberedRow(group: GroupId, part: number, number: number): Uint8Array {
  const prefix = groupRow(metaTags.shardState, group);
  const row = Buffer.allocUnsafe(prefix.length + 2 + numberBytes);
  row.set(prefix);
  row[prefix.length] = part;
  row[prefix.length + 1] = 0;
  row.writeUIntBE(number, prefix.length + 2, numberBytes);
  return row;
}

/**
 * @param rest - a row's key after its part
 * @throws ProtocolError
 */
function numberOf(rest: Uint8Array): Numbered {
  if (rest[0] !== 0) return {};
  if (rest.length !== 1 + numberBytes) throw new ProtocolError("transaction state: invalid row number");
  return { number: Buffer.from(rest).readUIntBE(1, numberBytes) };
}

/** @param encoded - the prepare as it is in the log */
export function putPart(tx: RowWriter, group: GroupId, part: StoredPart, encoded: Uint8Array): void {
  const { key, sinceMicros, wallMicros, expiresMs } = part;
  const value = encodeTransient([
    format,
    key,
    encoded,
    sinceMicros,
    wallMicros,
    Number.isFinite(expiresMs) ? expiresMs : null,
  ]);
  tx.put("meta", partRow(group, part), value);
}

export function deletePart(tx: RowWriter, group: GroupId, part: StoredPart): void {
  tx.delete("meta", partRow(group, part));
}

export function putCommit(tx: RowWriter, group: GroupId, commit: StoredCommit): void {
  const { txnId, key, verdict, parts, commitMicros } = commit;
  const fields = [
    format,
    txnId,
    key,
    storedVerdicts[verdict],
    parts.map(addressFields),
    ...commitTimeFields(commitMicros),
  ];
  tx.put("meta", commitRow(group, commit), encodeTransient(fields));
}

export function deleteCommit(tx: RowWriter, group: GroupId, commit: StoredCommit): void {
  tx.delete("meta", commitRow(group, commit));
}

export function putAbortedThrough(tx: RowWriter, group: GroupId, abortedThrough: number): void {
  tx.put("meta", stateRow(group, stateParts.abortedThrough), encode([format, abortedThrough]));
}

/**
 * Reads all three kinds with one scan; their numbers are adjacent.
 * @throws ProtocolError
 */
export function loadTransactionRows(engine: Pick<Engine, "scan">, group: GroupId): TransactionRows {
  const start = stateRow(group, stateParts.abortedThrough);
  const end = stateRow(group, stateParts.commits + 1);
  const found: TransactionRows = { abortedThrough: 0, parts: [], commits: [] };
  for (const [row, value] of allRows(engine, { family: "meta", start, end })) {
    // The fields are views that outlive the scan.
    const f = FieldReader.of(Uint8Array.from(value), "transaction state");
    f.choice([format]);
    const kind = row[start.length - 1];
    const numbered = numberOf(row.subarray(start.length));
    if (kind === stateParts.abortedThrough) found.abortedThrough = f.integer();
    else if (kind === stateParts.parts) found.parts.push({ ...readPart(f), ...numbered });
    else
      found.commits.push({
        txnId: f.text(),
        key: f.bytes(),
        verdict: f.choice(Object.values(storedVerdicts)) === storedVerdicts.then ? "then" : "else",
        parts: f.list(readAddress),
        ...readCommitTime(f),
        ...numbered,
      });
  }
  return found;
}

function readPart(f: FieldReader): StoredPart {
  const key = f.bytes();
  const prepare = decodeCommitStep(f.bytes());
  if (prepare.kind !== "prepare") throw new ProtocolError("stored part: not a prepare");
  return {
    key,
    prepare,
    sinceMicros: f.integer(),
    wallMicros: f.integer(),
    expiresMs: f.optional((r) => r.integer()) ?? Number.POSITIVE_INFINITY,
  };
}
