import type { ByteWriter } from "../codec/byte-writer.ts";
import { latin1Of } from "../codec/bytes.ts";
import { decode, encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { readU32, readU64 } from "../codec/numbers.ts";
import type { GroupId, NodeId } from "../ids.ts";
import { descriptorFields, readDescriptor, type ShardDescriptor } from "../keys/shards.ts";
import { decodeValueRow, type StoredValue } from "../keys/value-row.ts";
import { appendCommand, type KvCommand } from "../log/command.ts";
import { addressFields, type PartAddress, readAddress } from "../log/commit-step.ts";
import { cutNameLength } from "../log/cut.ts";
import { readTimeMicros } from "../log/provenance.ts";
import type { TxnOpRejection } from "../log/txn-result.ts";
import { overloadMechanisms, type TooBusy } from "../overload.ts";
import { timeMicrosMax } from "../times.ts";

/**
 * The RPC methods between routers and shards. Common requests and results have a fixed little-endian layout
 * that is read in place. Rare results are a zero byte followed by MessagePack.
 *
 * ```
 * write request:  u64 shard | command
 * write response: u8 kind | u64 clock | u64 revision | for a transaction: its encoded response
 *                 for `locked`: optionally its holder, in MessagePack
 *   before it, if slow: u8 8 | u32 each: ms queued, paused by a snapshot, waiting for locks, committing
 * read request:   u64 shard | u64 version | u64 minimum revision | u32 keyspace | u32 timeout in ms
 * u32 maximum staleness in ms | u8 consistency, plus 128 if the name of a cut follows | key
 *   at a past time: that time replaces the minimum revision; plus 64, and 32 if a shard has reached it
 * read response:  u8 kind | u64 clock | u32 staleness in ms | the stored row
 * ```
 *
 * Scans are described in `scan.ts`. `rebuildWrite` is a `write` that only a closed cluster accepts (R95).
 */
export const kvMethods = { write: 1, read: 2, scan: 3, rebuildWrite: 5 } as const;

const rare = 0;
const writeKinds = {
  put: 1,
  deleted: 2,
  nothing_deleted: 3,
  rejected: 4,
  evaluated: 5,
  replayed: 6,
  locked: 7,
  timed: 8,
} as const;
const timingBytes = 17;
const readKinds = { found: 1, absent: 2 } as const;
/** Means "no limit" in a request and "not reported" in a response. */
const noStaleness = 0xffffffff;
/** Added to the consistency byte of a read at a cut. */
const atCut = 0x80;
/** Likewise for a read at a past time, and for `PastTime.isReached`. */
const atTime = 0x40;
const isReachedTime = 0x20;

/** The transaction whose lock has outlasted a request. */
export interface LockHolder {
  readonly home: PartAddress;
  /** The lock is so old that the home has failed to respond to the resolve. */
  readonly isStalled: boolean;
}

/**
 * The result of one write attempt.
 * - `put`, `deleted` and `rejected` are the final result of a compact command, and `evaluated` of any other.
 * - `locked`: a transaction's lock is in the way. No attempt with this sequence number was or will be
 *   applied, so the write may be sent again under a new one (R51). A prepare has no such promise: its try
 *   must be given up.
 * - `deadline`: rejected at apply.
 * - `dropped`: appended to the log but overwritten, so this attempt will never be applied.
 * - `unknown`: leadership was lost before the result was known.
 * - All others are rejections that applied nothing.
 */
export type WriteResult =
  | { readonly kind: "put"; readonly revision: number }
  | { readonly kind: "deleted"; readonly deleted: boolean; readonly revision: number }
  | TxnOpRejection<"precondition_failed">
  /**
   * `response` comes from `encodeCommitResponse`, and `revision` is the shard's clock after it. `replayed` is
   * true if this is the stored response of an earlier request with the same idempotency key.
   */
  | {
      readonly kind: "evaluated";
      readonly revision: number;
      readonly response: Uint8Array;
      readonly replayed: boolean;
    }
  /** `revision` is the shard's clock. */
  | { readonly kind: "locked"; readonly revision: number; readonly holder?: LockHolder | undefined }
  | { readonly kind: "epoch_mismatch"; readonly current: readonly ShardDescriptor[] }
  | { readonly kind: "deadline" }
  | { readonly kind: "not_leader"; readonly leader?: NodeId | undefined }
  | { readonly kind: "no_replica" }
  | TooBusy
  | { readonly kind: "storage_full" }
  /** The cluster is a standby. */
  | { readonly kind: "standby" }
  /** This node's clock is skewed or the node is draining. Retry at the next leader. */
  | { readonly kind: "not_now"; readonly detail: string }
  | { readonly kind: "bad_command"; readonly detail: string }
  | { readonly kind: "dropped" }
  | { readonly kind: "unknown" };

/**
 * Every response carries the shard's clock, which is its last timestamp; 0 if the node has no replica (R23).
 */
export interface WriteResponse {
  readonly clockMicros: number;
  readonly result: WriteResult;
  /** Only for a write that was slow on its leader. */
  readonly timing?: LeaderTiming;
}

/** Where a write's time went on its leader, in ms. */
export interface LeaderTiming {
  /** Waiting for admission (R42). */
  readonly queueMs: number;
  /** Waiting for a snapshot's barrier. */
  readonly snapshotMs: number;
  /** Waiting for transactions' locks. */
  readonly lockMs: number;
  /** From its log entry to its result: replication, sync and apply. */
  readonly commitMs: number;
}

/** Writes a request that asks a shard to propose `command`. */
export function appendWriteRequest(to: ByteWriter, shard: GroupId, command: KvCommand): void {
  to.u64(shard);
  appendCommand(to, command);
}

/** The shard that a request addresses. The rest of the request starts `requestHeaderBytes` later. */
export const requestedShard = (message: Uint8Array, start: number): GroupId => readU64(message, start);
export const requestHeaderBytes = 8;

export function appendWriteResponse(to: ByteWriter, { clockMicros, result, timing }: WriteResponse): void {
  if (timing !== undefined) {
    to.u8(writeKinds.timed);
    for (const ms of [timing.queueMs, timing.snapshotMs, timing.lockMs, timing.commitMs])
      to.u32(Math.min(Math.round(ms), 0xffffffff));
  }
  switch (result.kind) {
    case "put":
    case "rejected":
      return appendRevision(to, writeKinds[result.kind], clockMicros, result.revision);
    case "locked":
      appendRevision(to, writeKinds.locked, clockMicros, result.revision);
      if (result.holder !== undefined) to.bytes(encode(holderFields(result.holder)));
      return;
    case "deleted":
      return appendRevision(
        to,
        result.deleted ? writeKinds.deleted : writeKinds.nothing_deleted,
        clockMicros,
        result.revision,
      );
    case "evaluated":
      appendRevision(
        to,
        result.replayed ? writeKinds.replayed : writeKinds.evaluated,
        clockMicros,
        result.revision,
      );
      return to.bytes(result.response);
    default:
      to.u8(rare);
      to.bytes(encode([clockMicros, result.kind, ...rareFields(result)]));
  }
}

function appendRevision(to: ByteWriter, kind: number, clockMicros: number, revision: number): void {
  to.u8(kind);
  to.u64(clockMicros);
  to.u64(revision);
}

/** @throws ProtocolError */
export function readWriteResponse(message: Uint8Array, start: number, end: number): WriteResponse {
  const kind = message[start];
  if (kind === rare) return readRare(message, start + 1, end, rareWrites);
  if (end - start < 17) throw new ProtocolError("write response: too short");
  if (kind === writeKinds.timed) return readTimedResponse(message, start, end);
  const clockMicros = safe(readU64(message, start + 1));
  const revision = safe(readU64(message, start + 9));
  switch (kind) {
    case writeKinds.put:
      return { clockMicros, result: { kind: "put", revision } };
    case writeKinds.deleted:
    case writeKinds.nothing_deleted:
      return { clockMicros, result: { kind: "deleted", deleted: kind === writeKinds.deleted, revision } };
    case writeKinds.rejected:
      return { clockMicros, result: { kind: "rejected", reason: "precondition_failed", revision } };
    case writeKinds.locked: {
      const rest = message.subarray(start + 17, end);
      const holder = rest.length === 0 ? {} : readHolder(FieldReader.of(rest, "lock holder"));
      return { clockMicros, result: { kind: "locked", revision, ...holder } };
    }
    case writeKinds.evaluated:
    case writeKinds.replayed: {
      const response = message.subarray(start + 17, end);
      return {
        clockMicros,
        result: { kind: "evaluated", revision, response, replayed: kind === writeKinds.replayed },
      };
    }
    default:
      throw new ProtocolError(`write response: unknown kind ${kind}`);
  }
}

function readTimedResponse(message: Uint8Array, start: number, end: number): WriteResponse {
  const rest = start + timingBytes;
  if (rest >= end || message[rest] === writeKinds.timed)
    throw new ProtocolError("write response: no result follows the timing");
  const at = (field: number): number => readU32(message, start + 1 + 4 * field);
  const timing = { queueMs: at(0), snapshotMs: at(1), lockMs: at(2), commitMs: at(3) };
  return { ...readWriteResponse(message, rest, end), timing };
}

export type Consistency = "linearizable" | "leader" | "stale";
export const consistencies: readonly Consistency[] = ["linearizable", "leader", "stale"];

/** The commit time at which a read sees the keys (R76). Cluster version 6. */
export interface PastTime {
  readonly micros: number;
  /** The router has seen a shard's clock at this time or later, so the leader may raise its own to it. */
  readonly isReached: boolean;
}

export function pastFields({ micros, isReached }: PastTime): readonly unknown[] {
  return [micros, isReached];
}

/** @throws ProtocolError */
export function readPast(outer: FieldReader): PastTime {
  const f = new FieldReader(outer.any(), "time of a read");
  return { micros: readTimeMicros(f), isReached: f.boolean() };
}

/** The parameters that all kinds of reads share. */
export interface ShardReadParams {
  readonly shard: GroupId;
  readonly version: number;
  readonly keyspace: number;
  readonly consistency: Consistency;
  /** For stale reads: reject with `too_stale` beyond this staleness. Unlimited if absent. */
  readonly maxStalenessMs?: number | undefined;
  /**
   * For stale reads: reject with `too_stale` if the replica has not reached this revision. 0 sets no minimum.
   */
  readonly minRevision: number;
  /** The time left until the request's deadline. */
  readonly timeoutMs: number;
  /** Reads the rows of this cut instead of the live ones. */
  readonly cut?: string | undefined;
  /** Reads the rows at this time instead of the live ones. Only in a linearizable read without a cut. */
  readonly past?: PastTime | undefined;
  /** Only in a scan: a lock that is not released promptly is reported as a `timeout` with its holder. */
  readonly reportsLock?: boolean | undefined;
}

/** A request to read one key. */
export interface ReadRequest extends ShardReadParams {
  /** Encoded key. */
  readonly key: Uint8Array;
}

/** `stalenessMs` is set only for stale reads, and is an upper bound (R19). */
export type ReadResult =
  | { readonly kind: "found"; readonly stored: StoredValue; readonly stalenessMs?: number }
  | { readonly kind: "absent"; readonly stalenessMs?: number }
  | { readonly kind: "too_stale" }
  /** The requested cut is not open in this shard. */
  | { readonly kind: "no_cut" }
  /** The requested time is before the shard's window (R77). */
  | { readonly kind: "compacted"; readonly earliestMicros: number }
  /** The requested time is ahead of the shard's clock, and this far ahead of the leader's wall clock. */
  | { readonly kind: "future"; readonly aheadMs: number }
  | { readonly kind: "epoch_mismatch"; readonly current: readonly ShardDescriptor[] }
  | { readonly kind: "not_leader"; readonly leader?: NodeId | undefined }
  | { readonly kind: "no_replica" }
  | TooBusy
  /** `holder` is set if the read was waiting for a lock. Its deadline may not have passed then (R111). */
  | { readonly kind: "timeout"; readonly holder?: LockHolder | undefined };

export interface ReadResponse {
  readonly clockMicros: number;
  readonly result: ReadResult;
}

export function appendReadRequest(to: ByteWriter, r: ReadRequest): void {
  const { past } = r;
  const timeFlags = past === undefined ? 0 : atTime + (past.isReached ? isReachedTime : 0);
  to.u64(r.shard);
  to.u64(r.version);
  to.u64(past === undefined ? r.minRevision : past.micros);
  to.u32(r.keyspace);
  to.u32(Math.ceil(r.timeoutMs));
  to.u32(r.maxStalenessMs === undefined ? noStaleness : Math.min(r.maxStalenessMs, noStaleness - 1));
  to.u8(consistencies.indexOf(r.consistency) + (r.cut === undefined ? 0 : atCut) + timeFlags);
  if (r.cut !== undefined) to.bytes(Buffer.from(r.cut, "latin1"));
  to.bytes(r.key);
}

/** @throws ProtocolError; the key is a view */
export function readReadRequest(message: Uint8Array, start: number, end: number): ReadRequest {
  const level = message[start + 36] ?? 255;
  const consistency = consistencies[level & ~(atCut | atTime | isReachedTime)];
  const keyAt = start + 37 + (level < atCut ? 0 : cutNameLength);
  const keyspace = readU32(message, start + 24);
  if (end <= keyAt || consistency === undefined || keyspace === 0)
    throw new ProtocolError("read request: truncated, or invalid consistency or keyspace");
  const maxStalenessMs = readU32(message, start + 32);
  const micros = safe(readU64(message, start + 16));
  const past = (level & atTime) === 0 ? undefined : { micros, isReached: (level & isReachedTime) !== 0 };
  if (past !== undefined && micros > timeMicrosMax) throw new ProtocolError("read request: invalid time");
  return {
    shard: safe(readU64(message, start)),
    version: safe(readU64(message, start + 8)),
    minRevision: past === undefined ? micros : 0,
    past,
    keyspace,
    timeoutMs: readU32(message, start + 28),
    consistency,
    key: message.subarray(keyAt, end),
    cut: level < atCut ? undefined : latin1Of(message.subarray(start + 37, keyAt)),
    maxStalenessMs: maxStalenessMs === noStaleness ? undefined : maxStalenessMs,
  };
}

/** The result of a read, with the row in its stored format. */
export interface FoundRow {
  readonly clockMicros: number;
  readonly stalenessMs: number | undefined;
  /** Undefined if the key is absent. */
  readonly row: Uint8Array | undefined;
}

export function appendFoundRow(to: ByteWriter, { clockMicros, stalenessMs, row }: FoundRow): void {
  to.u8(row === undefined ? readKinds.absent : readKinds.found);
  to.u64(clockMicros);
  to.u32(stalenessMs === undefined ? noStaleness : Math.min(Math.ceil(stalenessMs), noStaleness - 1));
  if (row !== undefined) to.bytes(row);
}

/** The reason why a read was rejected. */
export type ReadRejection = Exclude<ReadResult, { kind: "found" | "absent" }>;

export interface RejectedRead {
  readonly clockMicros: number;
  readonly result: ReadRejection;
}

/** Writes the rejection of any kind of read. */
export function appendReadRejection(to: ByteWriter, { clockMicros, result }: RejectedRead): void {
  to.u8(rare);
  to.bytes(encode([clockMicros, result.kind, ...rareFields(result)]));
}

/**
 * Returns undefined if the response is not a rejection.
 * @throws ProtocolError
 */
export function readReadRejection(message: Uint8Array, start: number, end: number): RejectedRead | undefined {
  return message[start] === rare ? readRare(message, start + 1, end, rareReads) : undefined;
}

/** @throws ProtocolError; the value is a view */
export function readReadResponse(message: Uint8Array, start: number, end: number): ReadResponse {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  if (end - start < 13) throw new ProtocolError("read response: too short");
  const kind = message[start];
  const clockMicros = safe(readU64(message, start + 1));
  const stalenessMs = readU32(message, start + 9);
  const hasStaleness = stalenessMs !== noStaleness;
  if (kind === readKinds.absent)
    return { clockMicros, result: hasStaleness ? { kind: "absent", stalenessMs } : { kind: "absent" } };
  if (kind !== readKinds.found) throw new ProtocolError(`read response: unknown kind ${kind}`);
  const stored = decodeValueRow(message, start + 13, end);
  return {
    clockMicros,
    result: hasStaleness ? { kind: "found", stored, stalenessMs } : { kind: "found", stored },
  };
}

// ---- Rare results, shared by writes and reads

type RareResult = Exclude<
  WriteResult | ReadResult,
  { kind: "put" | "deleted" | "rejected" | "evaluated" | "locked" | "found" | "absent" }
>;

function rareFields(r: RareResult): readonly unknown[] {
  switch (r.kind) {
    case "epoch_mismatch":
      return [r.current.map(descriptorFields)];
    case "not_leader":
      return [r.leader ?? null];
    case "too_busy":
      return r.rejectedBy === undefined ? [r.detail] : [r.detail, r.rejectedBy];
    case "not_now":
    case "bad_command":
      return [r.detail];
    case "compacted":
      return [r.earliestMicros];
    case "future":
      return [r.aheadMs];
    case "timeout":
      return r.holder === undefined ? [] : holderFields(r.holder);
    default:
      return [];
  }
}

const rareWrites = [
  "epoch_mismatch",
  "deadline",
  "not_leader",
  "no_replica",
  "too_busy",
  "storage_full",
  "standby",
  "not_now",
  "bad_command",
  "dropped",
  "unknown",
] as const;
const rareReads = [
  "too_stale",
  "no_cut",
  "compacted",
  "future",
  "epoch_mismatch",
  "not_leader",
  "no_replica",
  "too_busy",
  "timeout",
] as const;

function readRare<Kind extends RareResult["kind"]>(
  message: Uint8Array,
  start: number,
  end: number,
  kinds: readonly Kind[],
): { clockMicros: number; result: Extract<RareResult, { readonly kind: Kind }> } {
  const f = new FieldReader(decode(message.subarray(start, end)), "response");
  const clockMicros = f.integer();
  const result = readRareResult(f.choice(kinds), f);
  return { clockMicros, result: result as Extract<RareResult, { readonly kind: Kind }> };
}

function readRareResult(kind: RareResult["kind"], f: FieldReader): RareResult {
  switch (kind) {
    case "epoch_mismatch":
      return { kind, current: f.list(readDescriptor) };
    case "not_leader":
      return { kind, leader: f.optional((r) => r.integer(1)) };
    case "too_busy":
      return readTooBusy(f);
    case "not_now":
    case "bad_command":
      return { kind, detail: f.text() };
    case "compacted":
      return { kind, earliestMicros: f.integer() };
    case "future":
      return { kind, aheadMs: f.integer() };
    case "timeout":
      return { kind, ...readHolder(f) };
    default:
      return { kind };
  }
}

/** A later release may name a mechanism that this one does not know. */
function readTooBusy(f: FieldReader): TooBusy {
  const detail = f.text();
  const name = f.any();
  const rejectedBy = overloadMechanisms.find((known) => known === name);
  return { kind: "too_busy", detail, ...(rejectedBy && { rejectedBy }) };
}

function holderFields({ home, isStalled }: LockHolder): readonly unknown[] {
  return [addressFields(home), isStalled];
}

function readHolder(f: FieldReader): { holder?: LockHolder } {
  const home = f.optional((r) => readAddress(r.any()));
  return home === undefined ? {} : { holder: { home, isStalled: f.boolean() } };
}

function safe(value: number): number {
  if (Number.isSafeInteger(value)) return value;
  throw new ProtocolError("a number is out of range");
}
