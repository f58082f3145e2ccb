import { ByteWriter } from "../codec/byte-writer.ts";
import { equalBytes, latin1Of, noBytes } from "../codec/bytes.ts";
import { ProtocolError } from "../codec/msgpack.ts";
import { readU16, readU32, readU48, readU64 } from "../codec/numbers.ts";
import { shortText } from "../codec/short-text.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { contentTypeBytesMax } from "../keys/value-row.ts";
import type { ClientWrite } from "./client-write.ts";
import { type CommitStep, decodeCommitStep } from "./commit-step.ts";
import { type Condition, conditionRevisionsMax } from "./condition.ts";
import { decodeDeleteSlice, deleteSliceKey } from "./delete-slice.ts";
import { type Fingerprint, fingerprintOf, idempotencyKeyBytesMax, isCommandId } from "./idempotency.ts";
import { type Attribution, isAttributionText, noAttribution } from "./provenance.ts";
import { decodeTxn, type Txn, type TxnOp } from "./txn.ts";

/**
 * Identifies a write for deduplication (R23): the router's session, the write's sequence number, and
 * the lowest sequence number that still awaits a response.
 */
export interface Attempt {
  /** 16 lower-case hex digits. */
  readonly session: string;
  readonly sequence: number;
  readonly lowestUnanswered: number;
  /**
   * A deadline on the shard's clock. Apply rejects the command once that clock has passed it. Retries of a
   * sequence number keep the deadline until it has caused a rejection; otherwise a delayed copy could outlive
   * its deduplication record.
   */
  readonly deadlineMicros: number;
}

/** The two most common operations. Both are read in place, without decoding. */
export type PlainOperation =
  | {
      readonly kind: "put";
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly condition?: Condition | undefined;
    }
  | { readonly kind: "delete"; readonly condition?: Condition | undefined };

/**
 * How a client identifies a write, beyond a transaction's `id`. A command has at most one of the three.
 */
export interface ClientIdentity {
  /** Of the commit steps only a decide may have one. */
  readonly client?: ClientWrite | undefined;
  /** A compact command's idempotency key, with the fingerprint of the equivalent transaction. */
  readonly keyed?: { readonly id: string; readonly fingerprint: Fingerprint } | undefined;
}

export type KvOperation = ClientIdentity &
  Operation & {
    /** A commit step has its own, which is stored with its part. */
    readonly attribution?: Attribution | undefined;
  };

type Operation =
  | PlainOperation
  /**
   * `body` is a transaction from `encodeTxn`. It is applied at most once per idempotency key `id`
   * (`idempotency.ts`).
   */
  | { readonly kind: "txn"; readonly body: Uint8Array; readonly id?: string }
  /** `body` is a step of a two-phase commit, from `encodeCommitStep`. Only a decide may have an `id`. */
  | { readonly kind: "step"; readonly body: Uint8Array; readonly id?: string }
  /** `body` is a slice of a range delete, from `encodeDeleteSlice`. Only a router's session identifies it. */
  | { readonly kind: "slice"; readonly body: Uint8Array; readonly id?: string };

/** One write in a shard's log. It is opaque to Raft; the leader's write handler and apply read it. */
export interface KvCommand {
  readonly attempt: Attempt;
  /** The epoch version in the router's route. */
  readonly version: number;
  readonly keyspace: number;
  /** Encoded key. */
  readonly key: Uint8Array;
  readonly operation: KvOperation;
}

/** A sequence number fits into six bytes. */
export const sequenceMax: number = 2 ** 48 - 1;
export const keyspaceMax: number = 2 ** 32 - 1;

/** Tags never change. A router's commands have tags below 64, and the shard's internal ones the rest. */
export const operationTags = { put: 1, delete: 2, txn: 3, step: 4, slice: 5 } as const;

/**
 * The layout of a command, little-endian. The router's bytes go unchanged into the log entry and to the
 * followers, and the write handler and apply read the fields in place.
 *
 * ```
 * u8 operation | u8 flags | u16 key length | u32 keyspace | 8 bytes session | u64 version
 * u64 deadline | u48 sequence | u48 lowest unanswered | key
 * with `flagKeyed`: u32 length and u32 checksum of the transaction | u8 length, idempotency key
 * with `flagClient`: 8 bytes session | u48 sequence | u48 lowest unanswered | u48 start, ms
 * with `flagAttribution`: u8 length, author | u8 length, action
 * with `flagCondition`: u16 match | u16 none match | u64 for each listed revision, those of match first
 * put: u8 length, content type | value, to the end
 * transaction: u8 length, idempotency key | MessagePack, to the end; the key above is its first key
 * commit step: u8 length, idempotency key | MessagePack, to the end
 * delete slice: u8 0 | MessagePack, to the end
 * ```
 *
 * The end of a put has the same layout as the end of a `data` row. Each side of a condition is the number of
 * listed revisions, `sideAny` or `sideAbsent`. An unknown operation or flag is rejected (R11). Legacy and
 * internal commands are MessagePack arrays, whose first byte is 0x90 or more.
 */
const keyBytesAt = 2;
const keyspaceAt = 4;
const sessionAt = 8;
const versionAt = 16;
const deadlineAt = 24;
const sequenceAt = 32;
const lowestAt = 38;
const keyAt = 44;
const flagCondition = 1;
const flagKeyed = 2;
const flagClient = 4;
const flagAttribution = 8;
/** The `isPurge` of the attribution. */
const flagPurge = 16;
const fingerprintBytes = 8;
const clientWriteBytes = 26;
const sideAny = 0xffff;
const sideAbsent = 0xfffe;

/**
 * Writes a command in its log format. A length that overflows its field is clamped; the leader's write
 * handler then rejects the command as too long.
 */
export function appendCommand(to: ByteWriter, command: KvCommand): void {
  const { attempt, key, operation } = command;
  const condition = "body" in operation ? undefined : operation.condition;
  to.u8(operationTags[operation.kind]);
  const { client, keyed, attribution } = operation;
  const identityFlag = (keyed ? flagKeyed : 0) | (client ? flagClient : 0);
  const originFlags = (attribution ? flagAttribution : 0) | (attribution?.isPurge ? flagPurge : 0);
  to.u8((condition ? flagCondition : 0) | identityFlag | originFlags);
  to.u16(Math.min(key.length, 0xffff));
  to.u32(command.keyspace);
  to.u32(bigEndianOf(attempt.session, 0));
  to.u32(bigEndianOf(attempt.session, 8));
  to.u64(command.version);
  to.u64(attempt.deadlineMicros);
  to.u48(attempt.sequence);
  to.u48(attempt.lowestUnanswered);
  to.bytes(key);
  if (keyed !== undefined) {
    to.u32(keyed.fingerprint.length);
    to.u32(keyed.fingerprint.checksum);
    appendShortText(to, keyed.id);
  }
  if (client !== undefined) appendClientWrite(to, client);
  if (attribution !== undefined) {
    appendShortText(to, attribution.by);
    appendShortText(to, attribution.action);
  }
  if (condition !== undefined) appendCondition(to, condition);
  if ("body" in operation) {
    appendShortText(to, operation.id ?? "");
    to.bytes(operation.body);
  } else if (operation.kind === "put") {
    appendShortText(to, operation.contentType);
    to.bytes(operation.value);
  }
}

function appendClientWrite(
  to: ByteWriter,
  { session, sequence, lowestUnanswered, startedMs }: ClientWrite,
): void {
  to.u32(bigEndianOf(session, 0));
  to.u32(bigEndianOf(session, 8));
  to.u48(sequence);
  to.u48(lowestUnanswered);
  to.u48(startedMs);
}

/** Writes a string with a one-byte length prefix. */
function appendShortText(to: ByteWriter, text: string): void {
  const lengthAt = to.length;
  to.u8(0);
  to.setU8(lengthAt, Math.min(to.text(text), 255));
}

const sharedWriter = new ByteWriter();

export function encodeCommand(command: KvCommand): Uint8Array {
  appendCommand(sharedWriter, command);
  return sharedWriter.take();
}

/** Parses eight hex digits into a number whose little-endian bytes are in the order of the digits. */
function bigEndianOf(hex: string, start: number): number {
  let value = 0;
  for (let i = 6; i >= 0; i -= 2)
    value = (value << 8) | (digit(hex.charCodeAt(start + i)) << 4) | digit(hex.charCodeAt(start + i + 1));
  return value >>> 0;
}

/** The value of a lower-case hex digit. */
function digit(code: number): number {
  return code < 0x60 ? code - 0x30 : code - 0x57;
}

/** These accessors read one field of a command that has passed `decodeWrite`, and decode no other. */
export const commandKeyspace = (bytes: Uint8Array): number => readU32(bytes, keyspaceAt);
export const commandVersion = (bytes: Uint8Array): number => readU64(bytes, versionAt);
export const commandDeadline = (bytes: Uint8Array): number => readU64(bytes, deadlineAt);
export const commandKey = (bytes: Uint8Array): Uint8Array => bytes.subarray(keyAt, afterKey(bytes));
/** The distance from the lowest unanswered sequence number to the command's own. */
export const commandWindow = (bytes: Uint8Array): number =>
  readU48(bytes, sequenceAt) - readU48(bytes, lowestAt);
export const isPut = (bytes: Uint8Array): boolean => bytes[0] === operationTags.put;
/** Whether the command is a compact put or delete. */
export const isCompact = (bytes: Uint8Array): boolean => (bytes[0] ?? 0) < operationTags.txn;
export const commandAttempt = (bytes: Uint8Array): Attempt => ({
  session: sessionName(bytes, sessionAt),
  sequence: readU48(bytes, sequenceAt),
  lowestUnanswered: readU48(bytes, lowestAt),
  deadlineMicros: readU64(bytes, deadlineAt),
});
export const commandCondition = (bytes: Uint8Array): Condition | undefined =>
  hasFlag(bytes, flagCondition) ? readCondition(bytes, afterIdentity(bytes)) : undefined;
/** A put's content type and value, in the layout that ends a `data` row (`valueRowOf`). */
export const commandStored = (bytes: Uint8Array): Uint8Array => bytes.subarray(bodyAt(bytes));
/** The encoded transaction of a transaction command. */
export const commandTxn = (bytes: Uint8Array): Uint8Array =>
  bytes.subarray(textEnd(bytes, afterIdentity(bytes)));
/** The idempotency key of a command; empty if it has none. */
export const commandId = (bytes: Uint8Array): Uint8Array => {
  if (isCompact(bytes) && !hasFlag(bytes, flagKeyed)) return noBytes;
  const at = isCompact(bytes) ? afterKey(bytes) + fingerprintBytes : afterIdentity(bytes);
  return bytes.subarray(at + 1, textEnd(bytes, at));
};
/** Whether the command has a field of `ClientIdentity`. */
export const hasClientIdentity = (bytes: Uint8Array): boolean => hasFlag(bytes, flagKeyed | flagClient);
export const commandClientWrite = (bytes: Uint8Array): ClientWrite | undefined => {
  if (!hasFlag(bytes, flagClient)) return undefined;
  const at = afterKey(bytes);
  return {
    session: sessionName(bytes, at),
    sequence: readU48(bytes, at + 8),
    lowestUnanswered: readU48(bytes, at + 14),
    startedMs: readU48(bytes, at + 20),
  };
};
const hasAttribution = (bytes: Uint8Array): boolean => hasFlag(bytes, flagAttribution);
export const precedesPurge = (bytes: Uint8Array): boolean => hasFlag(bytes, flagPurge);
export const commandAttribution = (bytes: Uint8Array): Attribution => {
  if (!hasFlag(bytes, flagAttribution)) return noAttribution;
  const byAt = attributionAt(bytes);
  const actionAt = textEnd(bytes, byAt);
  const action = shortText(bytes, actionAt + 1, textEnd(bytes, actionAt));
  const by = shortText(bytes, byAt + 1, actionAt);
  return precedesPurge(bytes) ? { by, action, isPurge: true } : { by, action };
};
/** Tells the request of a put, delete, transaction or decide from others under the same idempotency key. */
export const commandFingerprint = ({ command: bytes, step }: DecodedWrite): Fingerprint => {
  if (step?.kind === "decide") return step.fingerprint;
  if (!isCompact(bytes)) return fingerprintOf(commandTxn(bytes));
  if (!hasFlag(bytes, flagKeyed)) return fingerprintOf(bytes.subarray(afterIdentity(bytes)));
  const at = afterKey(bytes);
  return { length: readU32(bytes, at), checksum: readU32(bytes, at + 4) };
};
/** The size of the largest value that the command writes. */
export const commandValueBytes = (write: DecodedWrite): number => {
  const { command: bytes } = write;
  if (isPut(bytes)) return bytes.length - textEnd(bytes, bodyAt(bytes));
  return Math.max(0, ...txnOps(write).map((op) => ("value" in op ? op.value.length : 0)));
};

/**
 * A validated command, with the body of a transaction or a commit step. Every check of the command takes this
 * value, so that the body is decoded once. A put, a delete and a slice have only their bytes.
 */
export type DecodedWrite =
  | { readonly command: Uint8Array; readonly txn: undefined; readonly step: undefined }
  | { readonly command: Uint8Array; readonly txn: Txn; readonly step: undefined }
  | { readonly command: Uint8Array; readonly txn: undefined; readonly step: CommitStep };

function txnOps(write: DecodedWrite): readonly TxnOp[] {
  const txn = write.step !== undefined && "part" in write.step ? write.step.part.txn : write.txn;
  return txn === undefined ? [] : [...txn.then, ...txn.else];
}

/**
 * Validates a command completely: one that passes cannot make apply throw (R12). Never make it stricter,
 * because it reads existing logs.
 * @throws ProtocolError
 */
export function decodeWrite(bytes: Uint8Array): DecodedWrite {
  const tag = bytes[0];
  const flags = bytes[1] ?? 0;
  const keyBytes = readU16(bytes, keyBytesAt);
  if (tag === undefined || tag < operationTags.put || tag > operationTags.slice)
    fail(`unknown operation ${tag}`);
  const originFlags = hasAttribution(bytes) ? flagAttribution | flagPurge : 0;
  if ((flags & ~originFlags) > (flagClient | flagCondition)) fail(`unknown flags ${flags}`);
  if (keyBytes === 0 || keyBytes > encodedKeyBytesMax) fail(`invalid key length ${keyBytes}`);
  if (bytes.length < keyAt + keyBytes) fail("truncated key");
  if (readU32(bytes, keyspaceAt) === 0) fail("missing keyspace");
  const numbersAreSafe =
    Number.isSafeInteger(readU64(bytes, versionAt)) && Number.isSafeInteger(readU64(bytes, deadlineAt));
  if (!numbersAreSafe) fail("a number is out of range");
  if (readU48(bytes, lowestAt) > readU48(bytes, sequenceAt))
    fail("the sequence is below the lowest pending one");
  if (hasClientIdentity(bytes)) checkIdentity(bytes);
  if (hasAttribution(bytes)) checkAttribution(bytes);
  let at = afterIdentity(bytes);
  if (hasFlag(bytes, flagCondition)) at = checkCondition(bytes, at);
  if (tag === operationTags.put) checkContentType(bytes, at);
  else if (tag !== operationTags.delete) return decodeBody(bytes);
  else if (bytes.length !== at) fail("trailing bytes");
  return { command: bytes, txn: undefined, step: undefined };
}

/** @throws ProtocolError; key and value are views into `bytes` */
export function decodeCommand(bytes: Uint8Array): KvCommand {
  const write = decodeWrite(bytes);
  return {
    attempt: commandAttempt(bytes),
    version: commandVersion(bytes),
    keyspace: commandKeyspace(bytes),
    key: commandKey(bytes),
    operation: {
      ...readOperation(bytes),
      ...readIdentity(write),
      ...(hasAttribution(bytes) ? { attribution: commandAttribution(bytes) } : {}),
    },
  };
}

function checkAttribution(bytes: Uint8Array): void {
  if (afterIdentity(bytes) > bytes.length) fail("truncated attribution");
  const { by, action } = commandAttribution(bytes);
  if (!isAttributionText(by) || !isAttributionText(action)) fail("invalid attribution");
}

function checkIdentity(bytes: Uint8Array): void {
  if (afterIdentity(bytes) > bytes.length) fail("truncated client identity");
  const client = commandClientWrite(bytes);
  if (client === undefined) {
    if (!isCompact(bytes)) fail("only a compact command has a fingerprint");
    checkId(commandId(bytes));
    return;
  }
  if (commandId(bytes).length > 0) fail("a client's sequence number excludes an idempotency key");
  if (client.lowestUnanswered > client.sequence)
    fail("the client's sequence is below its lowest pending one");
}

function checkId(id: Uint8Array): void {
  // Most keys are visible characters only, which needs no string to tell.
  let visible = 0;
  while (visible < id.length && (id[visible] as number) > 0x20 && (id[visible] as number) < 0x7f)
    visible += 1;
  if (visible === id.length && visible > 0 && visible <= idempotencyKeyBytesMax) return;
  if (!isCommandId(latin1Of(id))) fail("invalid idempotency key");
}

function readIdentity(write: DecodedWrite): ClientIdentity {
  const { command: bytes } = write;
  if (hasFlag(bytes, flagClient)) return { client: commandClientWrite(bytes) };
  if (!hasFlag(bytes, flagKeyed)) return {};
  return { keyed: { id: latin1Of(commandId(bytes)), fingerprint: commandFingerprint(write) } };
}

function decodeBody(bytes: Uint8Array): DecodedWrite {
  if (hasFlag(bytes, flagCondition)) fail("a transaction cannot have an outer condition");
  const idAt = afterIdentity(bytes);
  if (idAt === bytes.length || textEnd(bytes, idAt) > bytes.length) fail("truncated idempotency key");
  const id = commandId(bytes);
  if (id.length > 0) checkId(id);
  if (bytes[0] === operationTags.step) {
    const step = decodeCommitStep(commandTxn(bytes));
    if (step.kind !== "decide" && (id.length > 0 || hasClientIdentity(bytes)))
      fail("only a decide has an idempotency key or a client's sequence number");
    return { command: bytes, txn: undefined, step };
  }
  if (bytes[0] === operationTags.slice) {
    checkDeleteSlice(bytes);
    return { command: bytes, txn: undefined, step: undefined };
  }
  const txn = decodeTxn(commandTxn(bytes));
  const first = txn.if[0] ?? txn.then[0] ?? txn.else[0];
  if (first === undefined || !equalBytes(first.key, commandKey(bytes)))
    fail("the routing key is not the transaction's first key");
  return { command: bytes, txn, step: undefined };
}

function checkDeleteSlice(bytes: Uint8Array): void {
  if (hasClientIdentity(bytes) || commandId(bytes).length > 0) fail("a delete slice has no client identity");
  if (!equalBytes(deleteSliceKey(decodeDeleteSlice(commandTxn(bytes))), commandKey(bytes)))
    fail("the routing key is not the start of the slice");
}

function readOperation(bytes: Uint8Array): KvOperation {
  if (bytes[0] === operationTags.slice) return { kind: "slice", body: commandTxn(bytes) };
  if (!isCompact(bytes)) {
    const kind = bytes[0] === operationTags.step ? "step" : "txn";
    const body = commandTxn(bytes);
    const id = latin1Of(commandId(bytes));
    return id === "" ? { kind, body } : { kind, body, id };
  }
  const at = bodyAt(bytes);
  const condition = commandCondition(bytes);
  if (!isPut(bytes)) return condition === undefined ? { kind: "delete" } : { kind: "delete", condition };
  const value = bytes.subarray(textEnd(bytes, at));
  const contentType = shortText(bytes, at + 1, textEnd(bytes, at));
  return condition === undefined
    ? { kind: "put", value, contentType }
    : { kind: "put", value, contentType, condition };
}

/** The offset after the key and condition of a validated command, where a put has its content type. */
function bodyAt(bytes: Uint8Array): number {
  const at = afterIdentity(bytes);
  if (!hasFlag(bytes, flagCondition)) return at;
  return at + 4 + 8 * (listed(readU16(bytes, at)) + listed(readU16(bytes, at + 2)));
}

function hasFlag(bytes: Uint8Array, flag: number): boolean {
  return ((bytes[1] ?? 0) & flag) !== 0;
}

function afterKey(bytes: Uint8Array): number {
  return keyAt + readU16(bytes, keyBytesAt);
}

/** The offset after the key, the fields of `ClientIdentity` and the attribution. */
function afterIdentity(bytes: Uint8Array): number {
  const at = attributionAt(bytes);
  return hasFlag(bytes, flagAttribution) ? textEnd(bytes, textEnd(bytes, at)) : at;
}

function attributionAt(bytes: Uint8Array): number {
  const at = afterKey(bytes);
  if (hasFlag(bytes, flagKeyed)) return textEnd(bytes, at + fingerprintBytes);
  return hasFlag(bytes, flagClient) ? at + clientWriteBytes : at;
}

/** The end offset of the length-prefixed string at `at`. */
function textEnd(bytes: Uint8Array, at: number): number {
  return at + 1 + (bytes[at] ?? 0);
}

function checkContentType(bytes: Uint8Array, at: number): void {
  const typeBytes = bytes[at];
  if (typeBytes === undefined || at + 1 + typeBytes > bytes.length) fail("truncated content type");
  if (typeBytes > contentTypeBytesMax) fail("the content type is too long");
  for (let i = at + 1; i <= at + typeBytes; i++) {
    if ((bytes[i] ?? 0) < 0x80) continue;
    // Reject invalid UTF-8, because replacement characters could make the string longer than the limit.
    const text = bytes.subarray(at + 1, at + 1 + typeBytes);
    if (!equalBytes(Buffer.from(shortText(text, 0, typeBytes)), text))
      fail("the content type is not valid UTF-8");
    return;
  }
}

type Side = "any" | readonly number[] | undefined;

function revisionsOf(side: Side): readonly number[] {
  return side === undefined || side === "any" ? [] : side;
}

function appendCondition(to: ByteWriter, { match, noneMatch }: Condition): void {
  to.u16(headerOf(match));
  to.u16(headerOf(noneMatch));
  for (const revision of revisionsOf(match)) to.u64(revision);
  for (const revision of revisionsOf(noneMatch)) to.u64(revision);
}

function headerOf(side: Side): number {
  if (side === undefined) return sideAbsent;
  return side === "any" ? sideAny : Math.min(side.length, sideAbsent - 1);
}

function listed(header: number): number {
  return header >= sideAbsent ? 0 : header;
}

function checkCondition(bytes: Uint8Array, at: number): number {
  const match = listed(readU16(bytes, at));
  const noneMatch = listed(readU16(bytes, at + 2));
  if (match > conditionRevisionsMax || noneMatch > conditionRevisionsMax)
    fail("too many revisions in the condition");
  const end = at + 4 + 8 * (match + noneMatch);
  if (end > bytes.length) fail("truncated condition");
  for (let i = at + 4; i < end; i += 8)
    if (!Number.isSafeInteger(readU64(bytes, i))) fail("a revision in the condition is out of range");
  return end;
}

function readCondition(bytes: Uint8Array, at: number): Condition {
  const matchHeader = readU16(bytes, at);
  const match = readSide(bytes, at + 4, matchHeader);
  const noneMatch = readSide(bytes, at + 4 + 8 * listed(matchHeader), readU16(bytes, at + 2));
  return { ...(match === undefined ? {} : { match }), ...(noneMatch === undefined ? {} : { noneMatch }) };
}

function readSide(bytes: Uint8Array, at: number, header: number): Side {
  if (header === sideAbsent) return undefined;
  if (header === sideAny) return "any";
  return Array.from({ length: header }, (_, i) => readU64(bytes, at + 8 * i));
}

interface InternedName {
  readonly high: number;
  readonly low: number;
  readonly name: string;
}

const internedBits = 15;
/**
 * Interns session names, indexed by their last bytes. A router has one session per shard and sends thousands
 * of commands in it.
 */
const interned: (InternedName | undefined)[] = Array.from({ length: 2 ** internedBits }, () => undefined);

function sessionName(bytes: Uint8Array, at: number): string {
  // Signed values are small integers to V8 and need no boxing.
  const high = readU32(bytes, at) | 0;
  const low = readU32(bytes, at + 4) | 0;
  const slot = low >>> (32 - internedBits);
  const known = interned[slot];
  if (known !== undefined && known.high === high && known.low === low) return known.name;
  const name = Buffer.from(bytes.buffer, bytes.byteOffset + at, 8).toString("hex");
  interned[slot] = { high, low, name };
  return name;
}

function fail(reason: string): never {
  throw new ProtocolError(`command: ${reason}`);
}
