import { invariant } from "#runtime";
import { latin1Of, noBytes } from "../codec/bytes.ts";
import { decode, encodeTransient, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { contentTypeBytesMax } from "../keys/value-row.ts";
import { bytesOfLeaseId, type LeaseId, leaseIdBytes, leaseIdOfBytes } from "../leases/ids.ts";
import { readMembers } from "../leases/members.ts";
import { type Condition, conditionField, optionalCondition } from "./condition.ts";

/**
 * A transaction: conditions and operations that one shard evaluates at apply, in log order. It also encodes
 * every single write that a compact command cannot express, such as one with a TTL or an increment.
 *
 * `then` must never be a function: a promise would take the transaction for a thenable and call it.
 */
export interface Txn {
  /** If all of these conditions hold, `then` is applied; otherwise `else` is. */
  readonly if: readonly TxnCompare[];
  readonly then: readonly TxnOp[];
  readonly else: readonly TxnOp[];
  readonly mode: TxnMode;
  /**
   * Divides `then` into consecutive transactions of these sizes, which share the conditions and have separate
   * commit times. Only in best-effort mode, within one shard, and without a get, so none of them can abort.
   */
  readonly commitSizes?: readonly number[] | undefined;
}

/**
 * What a rejected operation of `then` does to the others.
 * - `atomic`: it aborts the transaction.
 * - `best_effort`: the others are applied together. Only a response that would be too large aborts the
 *   transaction, so that no value is deleted without being returned.
 * - `independent`: the operations are applied one after another, and each is a separate change for watchers.
 *   `if` and `else` must be empty.
 */
export type TxnMode = "atomic" | "best_effort" | "independent";
export type Branch = "then" | "else";

/** The defaults of a transaction's fields. */
export const emptyTxn: Txn = { if: [], then: [], else: [], mode: "atomic" };

/** A condition. In a shard's log its key is an encoded key. `revision: 0` means that the key is absent. */
export type TxnCompare =
  | { readonly kind: "revision"; readonly key: Uint8Array; readonly revision: number }
  | { readonly kind: "value"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "exists"; readonly key: Uint8Array; readonly exists: boolean }
  /**
   * The key was not written, deleted or expired, nor its TTL changed, since a `mark` operation returned
   * `revision`.
   */
  | { readonly kind: "unmodified"; readonly key: Uint8Array; readonly revision: number }
  /** The key is absent, or does not name this lease. */
  | { readonly kind: "detached"; readonly key: Uint8Array; readonly lease: LeaseId };

export type TxnOp =
  | PutOp
  | TouchOp
  | { readonly kind: "get"; readonly key: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array; readonly condition?: Condition | undefined }
  /** `ttlMs` applies only if the increment creates the key. */
  | {
      readonly kind: "increment";
      readonly key: Uint8Array;
      readonly by: number;
      readonly ttlMs?: number | undefined;
    }
  /** Appends `value` to the current value. If the key is absent, creates it with this content type. */
  | {
      readonly kind: "append";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      /** Maximum length of the resulting value. */
      readonly valueBytesMax: number;
    }
  /**
   * Makes the shard track modifications of the key, present or not, for `markKeepMs` (ADR 22). It changes
   * nothing that a reader sees. The result is `touched`, with the revision for an `unmodified` condition.
   */
  | { readonly kind: "mark"; readonly key: Uint8Array }
  /**
   * Changes a lease's list of members. Fails with `not_found` without the list, and with `value_too_large`
   * beyond `leaseKeysMax`.
   */
  | {
      readonly kind: "members";
      readonly key: Uint8Array;
      readonly add: readonly Uint8Array[];
      readonly remove: readonly Uint8Array[];
    }
  /** Removes a key of a lease that has ended, if it still names that lease (R63). The result is `deleted`. */
  | { readonly kind: "evict"; readonly key: Uint8Array; readonly lease: LeaseId };

/** Writes a value. A lease needs the basic encoding (`hasBasicEncoding`). */
export interface PutOp {
  readonly kind: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string;
  /** Default: `endless`. With `kept`, the key also keeps its lease. */
  readonly lifetime?: Lifetime | undefined;
  readonly condition?: Condition | undefined;
  /** The current value must equal this one or, with `equal: false`, differ. An absent key equals no value. */
  readonly compare?: { readonly value: Uint8Array; readonly equal: boolean } | undefined;
  /** Attaches the key to a lease, in place of a TTL. If absent, the put detaches the key from any lease. */
  readonly lease?: LeaseId | undefined;
  readonly outlivesLease?: true;
  /** Selects the extended encoding where the basic one would do. It does not change the result. */
  readonly isExtended?: true;
}

/** Changes the lifetime of a key that exists. `condition` needs the basic encoding (`hasBasicEncoding`). */
export interface TouchOp extends Pick<PutOp, "key" | "condition" | "isExtended"> {
  readonly kind: "touch";
  readonly lifetime: Lifetime;
  /** If true, requires that the key has an expiry; if false, that it has none. */
  readonly ifEnding?: boolean | undefined;
  /** The new expiry must be later, or sooner, than the current one. No expiry counts as infinitely late. */
  readonly ifMoved?: "later" | "sooner" | undefined;
}

/**
 * When a key expires: never (`endless`), at its current expiry (`kept`), `ms` from now (`for`), or at a
 * wall-clock time in ms since 1970 (`until`). An expiry that has already passed deletes the key.
 */
export type Lifetime =
  { readonly kind: "endless" | "kept" } | { readonly kind: "for" | "until"; readonly ms: number };

/** The lifetime of a key with this TTL, if it has one. */
export function lifetimeOf(ttlMs: number | undefined): Lifetime | undefined {
  return ttlMs === undefined ? undefined : { kind: "for", ms: ttlMs };
}

/**
 * A delete that compares the value. Only a put can compare, so it is a put whose expiry has always passed.
 * Every cluster version applies that as a delete.
 */
export function comparedDelete(key: Uint8Array, compare: PutOp["compare"]): PutOp {
  return { kind: "put", key, value: noBytes, contentType: "", lifetime: { kind: "until", ms: 0 }, compare };
}

/** Whether the operation is a delete, including a `comparedDelete`. It never adds data. */
export function isDeletion(op: TxnOp): boolean {
  return op.kind === "put" ? op.lifetime?.kind === "until" && op.lifetime.ms === 0 : op.kind === "delete";
}

/** Whether the operation may add data. The value that a put replaces is unknown, so every put counts. */
export function addsData(op: TxnOp): boolean {
  return (op.kind === "put" && !isDeletion(op)) || op.kind === "append" || op.kind === "increment";
}

/** The bytes of the values that an operation or a condition writes or compares. */
export function carriedBytes(item: TxnOp | TxnCompare): number {
  const comparedBytes = item.kind === "put" ? (item.compare?.value.length ?? 0) : 0;
  return comparedBytes + ("value" in item ? item.value.length : 0);
}

/** Limit of conditions and operations in one transaction, combined. */
export const txnOpsMax = 1_000;
/** Ten years, so that the current time plus a TTL is a safe integer and a valid date. */
export const ttlMsMax = 315_360_000_000;
/** A mark lasts this long, or until its key expires. Part of the log's meaning: never change it. */
export const markKeepMs = 600_000;
/** The latest time that a `Date` can represent, in ms since 1970. */
export const dateMsMax = 8_640_000_000_000_000;

const tags = {
  put: 1,
  get: 2,
  delete: 3,
  increment: 4,
  touch: 5,
  extendedPut: 6,
  append: 7,
  extendedTouch: 8,
  mark: 9,
  members: 10,
  evict: 11,
} as const;
const opTags = Object.values(tags);
const lifetimeTags = { endless: 1, kept: 2, for: 3, until: 4 } as const;
const moves = ["later", "sooner"] as const;
/** The trailing field of each mode. */
const modeFields = { atomic: [], independent: [true], best_effort: [2] } as const;
const compareTags = { revision: 1, value: 2, exists: 3, unmodified: 4, detached: 9 } as const;
const compareTagValues = Object.values(compareTags);

/** @param keyOf - converts a user key to an encoded key */
export function encodeTxn(txn: Txn, keyOf: (key: Uint8Array) => Uint8Array): Uint8Array {
  const fieldsOf = (op: TxnOp): readonly unknown[] => opFields(op, keyOf(op.key));
  return encodeTransient([
    txn.if.map((compare) => [compareTags[compare.kind], keyOf(compare.key), compareOperand(compare)]),
    txn.then.map(fieldsOf),
    txn.else.map(fieldsOf),
    ...modeFields[txn.mode],
    ...(txn.commitSizes === undefined ? [] : [txn.commitSizes]),
  ]);
}

/**
 * A put and a touch each have two encodings. The basic one holds a TTL up to `ttlMsMax`, and is used wherever
 * it suffices. Fingerprints cover the choice, so it must never change (R22).
 */
export function hasBasicEncoding(op: PutOp | TouchOp): boolean {
  const { lifetime } = op;
  if (op.isExtended === true) return false;
  const isTtl = lifetime?.kind === "for" && lifetime.ms <= ttlMsMax;
  if (op.kind === "touch") return isTtl && op.ifEnding === undefined && op.ifMoved === undefined;
  return op.compare === undefined && (isTtl || lifetime === undefined || lifetime.kind === "endless");
}

/**
 * Decodes and validates a transaction completely: one that passes cannot make apply throw (R12). Never make
 * it stricter, because it reads existing logs. Keys and values are views.
 * @throws ProtocolError
 */
export function decodeTxn(bytes: Uint8Array): Txn {
  const f = new FieldReader(decode(bytes), "transaction");
  const txn = {
    if: f.list(readCompare),
    then: f.list(readOp),
    else: f.list(readOp),
    mode: readMode(f.any()),
  };
  const length = txn.if.length + txn.then.length + txn.else.length;
  if (length === 0 || length > txnOpsMax)
    throw new ProtocolError(`transaction: invalid number of operations: ${length}`);
  const commitSizes = f.optional((r) =>
    r.list((size) => new FieldReader([size], "size of a commit").integer(1)),
  );
  return commitSizes === undefined ? txn : { ...txn, commitSizes: checkedSizes(txn, commitSizes) };
}

/** @throws ProtocolError */
function checkedSizes({ then: ops, mode }: Txn, sizes: readonly number[]): readonly number[] {
  const canAbort = mode !== "best_effort" || ops.some(({ kind }) => kind === "get");
  if (canAbort || sizes.reduce((sum, size) => sum + size, 0) !== ops.length)
    throw new ProtocolError("transaction: invalid sizes of commits");
  return sizes;
}

/** @throws ProtocolError */
function readMode(field: unknown): TxnMode {
  if (field == null || field === false) return "atomic";
  if (field === modeFields.independent[0]) return "independent";
  if (field === modeFields.best_effort[0]) return "best_effort";
  throw new ProtocolError("transaction: unknown mode");
}

/** The conditions and the operations of both branches, in that order. */
export function txnItems<Compare, Op>(
  txn: { readonly if: readonly Compare[] } & Readonly<Record<Branch, readonly Op[]>>,
): readonly (Compare | Op)[] {
  return [...txn.if, ...txn.then, ...txn.else];
}

/** The keys of `txnItems`. */
export function txnKeys(txn: Txn): readonly Uint8Array[] {
  return txnItems(txn).map(({ key }) => key);
}

/** Whether two of the operations may change the same key. */
export function repeatsWrite(ops: readonly TxnOp[]): boolean {
  if (ops.length < 2) return false;
  const writes = ops.filter(({ kind }) => kind !== "get" && kind !== "mark");
  return writes.length > 1 && new Set(writes.map(({ key }) => latin1Of(key))).size < writes.length;
}

function opFields(op: TxnOp, key: Uint8Array): readonly unknown[] {
  switch (op.kind) {
    case "put":
      return putFields(op, key);
    case "touch":
      return touchFields(op, key);
    case "delete":
      return [tags.delete, key, conditionField(op.condition)];
    case "increment":
      return [tags.increment, key, op.by, op.ttlMs ?? null];
    case "append":
      return [tags.append, key, op.value, op.contentType, op.valueBytesMax];
    case "members":
      return [tags.members, key, op.add, op.remove];
    case "evict":
      return [tags.evict, key, bytesOfLeaseId(op.lease)];
    default:
      return [tags[op.kind], key];
  }
}

function putFields(op: PutOp, key: Uint8Array): readonly unknown[] {
  const { value, contentType, lifetime, compare, lease } = op;
  const condition = conditionField(op.condition);
  if (hasBasicEncoding(op)) {
    const fields = [
      tags.put,
      key,
      value,
      contentType,
      lifetime?.kind === "for" ? lifetime.ms : null,
      condition,
    ];
    // A put without a lease has no further fields, so its bytes are the same at every cluster version.
    return lease === undefined ? fields : [...fields, bytesOfLeaseId(lease), op.outlivesLease === true];
  }
  invariant(lease === undefined, "no API combines a lease with a lifetime or a compared value");
  const compared = compare === undefined ? null : [compare.value, compare.equal];
  return [tags.extendedPut, key, value, contentType, lifetimeFields(lifetime), condition, compared];
}

function touchFields(op: TouchOp, key: Uint8Array): readonly unknown[] {
  const { lifetime, condition } = op;
  if (lifetime.kind === "for" && hasBasicEncoding(op))
    return [tags.touch, key, lifetime.ms, conditionField(condition)];
  invariant(condition === undefined, "only HTTP has a touch with a condition, and it limits the TTL");
  return [tags.extendedTouch, key, lifetimeFields(lifetime), op.ifEnding ?? null, op.ifMoved ?? null];
}

/** A spread that adds a field would give each put a hidden class of its own, which slows all its readers. */
function readPut(f: FieldReader, key: Uint8Array): PutOp {
  const value = f.bytes();
  const contentType = readType(f);
  const lifetime = lifetimeOf(f.optional(readTtl));
  const { condition } = optionalCondition(f);
  const put: PutOp =
    condition === undefined
      ? { kind: "put", key, value, contentType, lifetime }
      : { kind: "put", key, value, contentType, lifetime, condition };
  const lease = f.optional(readLease);
  if (lease === undefined) return put;
  return f.boolean() ? { ...put, lease, outlivesLease: true } : { ...put, lease };
}

function readLease(f: FieldReader): LeaseId {
  const bytes = f.bytes();
  if (bytes.length === leaseIdBytes) return leaseIdOfBytes(bytes);
  throw new ProtocolError(`transaction: invalid lease id of ${bytes.length} bytes`);
}

function compareOperand(condition: TxnCompare): unknown {
  if (condition.kind === "detached") return bytesOfLeaseId(condition.lease);
  if (condition.kind === "revision" || condition.kind === "unmodified") return condition.revision;
  return condition.kind === "value" ? condition.value : condition.exists;
}

function readCompare(value: unknown): TxnCompare {
  const f = new FieldReader(value, "transaction comparison");
  const tag = f.choice(compareTagValues);
  const key = readKey(f);
  if (tag === compareTags.revision) return { kind: "revision", key, revision: f.integer() };
  if (tag === compareTags.unmodified) return { kind: "unmodified", key, revision: f.integer() };
  if (tag === compareTags.detached) return { kind: "detached", key, lease: readLease(f) };
  if (tag === compareTags.value) return { kind: "value", key, value: f.bytes() };
  return { kind: "exists", key, exists: f.boolean() };
}

function readOp(value: unknown): TxnOp {
  const f = new FieldReader(value, "transaction operation");
  const tag = f.choice(opTags);
  const key = readKey(f);
  switch (tag) {
    case tags.put:
      return readPut(f, key);
    case tags.members:
      return { kind: "members", key, add: readMembers(f), remove: readMembers(f) };
    case tags.evict:
      return { kind: "evict", key, lease: readLease(f) };
    case tags.get:
      return { kind: "get", key };
    case tags.mark:
      return { kind: "mark", key };
    case tags.delete:
      return { kind: "delete", key, ...optionalCondition(f) };
    case tags.increment:
      return { kind: "increment", key, by: f.integer(Number.MIN_SAFE_INTEGER), ttlMs: f.optional(readTtl) };
    case tags.touch:
      return { kind: "touch", key, lifetime: { kind: "for", ms: readTtl(f) }, ...optionalCondition(f) };
    case tags.append:
      return {
        kind: "append",
        key,
        value: f.bytes(),
        contentType: readType(f),
        valueBytesMax: f.integer(),
      };
    case tags.extendedPut:
      return extended({
        kind: "put",
        key,
        value: f.bytes(),
        contentType: readType(f),
        lifetime: readLifetime(f),
        ...optionalCondition(f),
        compare: f.optional(readComparedValue),
      });
    default:
      return extended({
        kind: "touch",
        key,
        lifetime: readLifetime(f),
        ifEnding: f.optional((r) => r.boolean()),
        ifMoved: f.optional((r) => r.choice(moves)),
      });
  }
}

/** Makes an operation that was read in the extended encoding encode to the same bytes again. */
function extended(op: PutOp | TouchOp): TxnOp {
  return hasBasicEncoding(op) ? { ...op, isExtended: true } : op;
}

function readKey(f: FieldReader): Uint8Array {
  const key = f.bytes();
  if (key.length > 0 && key.length <= encodedKeyBytesMax) return key;
  throw new ProtocolError(`transaction: invalid key length ${key.length}`);
}

function readType(f: FieldReader): string {
  const type = f.text();
  // UTF-8 takes at most three bytes for a code unit.
  if (3 * type.length <= contentTypeBytesMax || Buffer.byteLength(type) <= contentTypeBytesMax) return type;
  throw new ProtocolError("transaction: the content type is too long");
}

function readTtl(f: FieldReader): number {
  const ttlMs = f.integer(1);
  if (ttlMs <= ttlMsMax) return ttlMs;
  throw new ProtocolError("transaction: the TTL is out of range");
}

function lifetimeFields(lifetime: Lifetime = { kind: "endless" }): readonly unknown[] {
  const tag = lifetimeTags[lifetime.kind];
  return "ms" in lifetime ? [tag, lifetime.ms] : [tag];
}

function readLifetime(f: FieldReader): Lifetime {
  const fields = new FieldReader(f.any(), "lifetime");
  const tag = fields.choice(Object.values(lifetimeTags));
  if (tag === lifetimeTags.endless) return { kind: "endless" };
  if (tag === lifetimeTags.kept) return { kind: "kept" };
  const isSpan = tag === lifetimeTags.for;
  const ms = fields.integer(isSpan ? 1 : 0);
  if (ms > dateMsMax) throw new ProtocolError("transaction: the expiry is out of range");
  return { kind: isSpan ? "for" : "until", ms };
}

function readComparedValue(f: FieldReader): PutOp["compare"] {
  const fields = new FieldReader(f.any(), "comparison");
  return { value: fields.bytes(), equal: fields.boolean() };
}
