import { decode, encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { contentTypeBytesMax } from "../keys/value-row.ts";
import { bytesOfLeaseId, type LeaseId, leaseIdBytes, leaseIdOfBytes, leasesSince } from "../leases/ids.ts";
import { readMembers } from "../leases/members.ts";
import { type Condition, conditionField, optionalCondition } from "./condition.ts";

/**
 * A transaction: comparisons and operations that one shard evaluates at apply, in log order. It also encodes every
 * single write that a plain put cannot express, such as one with a TTL or an increment. Below cluster
 * version 5, that includes every write with an idempotency key.
 */
export interface Txn {
  /** If all comparisons hold, `steps` runs; otherwise `otherwise` runs. */
  readonly guards: readonly TxnCompare[];
  readonly steps: readonly TxnOp[];
  readonly otherwise: readonly TxnOp[];
  /**
   * Independent mode: the operations run one after another, each succeeds or fails on its own, and each is a separate
   * change for watchers. `guards` and `otherwise` must be empty.
   */
  readonly isSeries?: true;
  /**
   * Best-effort mode: the operations are applied together, but one that fails does not prevent the others. The
   * exception is a response that would be too large: then nothing is applied, so that no value is deleted without being
   * returned.
   */
  readonly isLenient?: true;
}

/** A comparison. In a shard's log its key is an encoded key. `revision: 0` means that the key is absent. */
export type TxnCompare =
  | { readonly kind: "revision"; readonly key: Uint8Array; readonly revision: number }
  | { readonly kind: "value"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "exists"; readonly key: Uint8Array; readonly exists: boolean }
  /** The key was not written, deleted or expired, nor its TTL changed, since a `mark` step returned `revision`. */
  | { readonly kind: "unmodified"; readonly key: Uint8Array; readonly revision: number }
  /** The key is absent, or does not name this lease. */
  | { readonly kind: "detached"; readonly key: Uint8Array; readonly lease: LeaseId };

export type TxnOp =
  | {
      readonly kind: "put";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      /** If absent, the put removes any existing TTL. */
      readonly ttlMs?: number;
      readonly condition?: Condition;
      /** Attaches the key to a lease, in place of a TTL. If absent, the put detaches the key from any lease. */
      readonly lease?: LeaseId;
      readonly outlivesLease?: true;
    }
  | { readonly kind: "get"; readonly key: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array; readonly condition?: Condition }
  /** `ttlMs` applies only if the increment creates the key. */
  | { readonly kind: "increment"; readonly key: Uint8Array; readonly by: number; readonly ttlMs?: number }
  | {
      readonly kind: "touch";
      readonly key: Uint8Array;
      readonly ttlMs: number;
      readonly condition?: Condition;
    }
  /** A put that can keep the key's TTL or lease, and compare the value that it replaces. */
  | {
      readonly kind: "replace";
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly contentType: string;
      readonly lifetime: Lifetime;
      readonly condition?: Condition;
      /**
       * Requires that the current value equals this one or, with `equal: false`, differs. An absent key equals no
       * value.
       */
      readonly compare?: { readonly value: Uint8Array; readonly equal: boolean };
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
   * Makes the shard track modifications of the key, present or not, for `markKeepMs` (ADR 22). It changes nothing that
   * a reader sees. The result is `touched`, with the revision for an `unmodified` comparison.
   */
  | { readonly kind: "mark"; readonly key: Uint8Array }
  /** A touch with conditions on the key's current expiry. */
  | {
      readonly kind: "expire";
      readonly key: Uint8Array;
      readonly lifetime: Lifetime;
      /** If true, requires that the key has an expiry; if false, that it has none. */
      readonly ifEnding?: boolean;
      /** Requires that the new expiry is later, or sooner, than the current one. No expiry counts as infinitely late. */
      readonly ifMoved?: "later" | "sooner";
    }
  /**
   * Changes a lease's list of members. Fails with `not_found` without the list, and with `value_too_large` beyond
   * `leaseKeysMax`.
   */
  | {
      readonly kind: "members";
      readonly key: Uint8Array;
      readonly add: readonly Uint8Array[];
      readonly remove: readonly Uint8Array[];
    }
  /** Removes a key of a lease that has ended, if it still names that lease (R63). The result is `deleted`. */
  | { readonly kind: "evict"; readonly key: Uint8Array; readonly lease: LeaseId };

/**
 * When a key expires: never (`endless`), at its current expiry (`kept`), `ms` from now (`for`), or at a wall-clock time
 * in ms since 1970 (`until`). An expiry that has already passed deletes the key.
 */
export type Lifetime =
  | { readonly kind: "endless" | "kept" }
  | { readonly kind: "for" | "until"; readonly ms: number };

/** Limit of comparisons and operations in one transaction, combined. */
export const txnOpsMax = 1_000;
/** Ten years, so that the current time plus a TTL is a safe integer and a valid date. */
export const ttlMsMax = 315_360_000_000;
/** A mark lasts this long, or until its key expires. Part of the log's meaning: never change it. */
export const markKeepMs = 600_000;
/** The cluster version that introduced `mark` and `unmodified`. */
export const marksSince = 5;
/** The latest time that a `Date` can represent, in ms since 1970. */
export const dateMsMax = 8_640_000_000_000_000;

const tags = {
  put: 1,
  get: 2,
  delete: 3,
  increment: 4,
  touch: 5,
  replace: 6,
  append: 7,
  expire: 8,
  mark: 9,
  members: 10,
  evict: 11,
} as const;
const lifetimeTags = { endless: 1, kept: 2, for: 3, until: 4 } as const;
const moves = ["later", "sooner"] as const;
/** The encoding of best-effort mode. Independent mode is encoded as `true`, which earlier builds know. */
const bestEffortMode = 2;
const compareTags = { revision: 1, value: 2, exists: 3, unmodified: 4, detached: 9 } as const;

/** @param keyOf - converts a user key to an encoded key */
export function encodeTxn(txn: Txn, keyOf: (key: Uint8Array) => Uint8Array): Uint8Array {
  const fieldsOf = (op: TxnOp): readonly unknown[] => [tags[op.kind], keyOf(op.key), ...opFields(op)];
  return encode([
    txn.guards.map((guard) => [compareTags[guard.kind], keyOf(guard.key), compareOperand(guard)]),
    txn.steps.map(fieldsOf),
    txn.otherwise.map(fieldsOf),
    ...(txn.isSeries === true ? [true] : []),
    ...(txn.isLenient === true ? [bestEffortMode] : []),
  ]);
}

/** The lowest cluster version at which the transaction may be proposed. Older builds cannot read all of it (R11). */
export function txnMinClusterVersion({ guards, steps, otherwise, isLenient }: Txn): number {
  if ([...guards, ...steps, ...otherwise].some(({ kind }) => kind === "mark" || kind === "unmodified"))
    return marksSince;
  if ([...guards, ...steps, ...otherwise].some((part) => "lease" in part || part.kind === "members"))
    return leasesSince;
  const isNew = [...steps, ...otherwise].some(({ kind }) => tags[kind] >= tags.replace);
  return isNew || isLenient === true ? 3 : 2;
}

/**
 * Decodes and validates a transaction completely: one that passes cannot make apply throw (R12). Never make it
 * stricter, because it reads existing logs. Keys and values are views.
 * @throws ProtocolError
 */
export function decodeTxn(bytes: Uint8Array): Txn {
  const f = new FieldReader(decode(bytes), "transaction");
  const parts = { guards: f.list(readCompare), steps: f.list(readOp), otherwise: f.list(readOp) };
  const txn: Txn = { ...parts, ...readMode(f.any()) };
  const { length } = txnKeys(txn);
  if (length === 0 || length > txnOpsMax)
    throw new ProtocolError(`transaction: invalid number of operations: ${length}`);
  return txn;
}

/** @throws ProtocolError */
function readMode(mode: unknown): Pick<Txn, "isSeries" | "isLenient"> {
  if (mode == null || mode === false) return {};
  if (mode === true) return { isSeries: true };
  if (mode === bestEffortMode) return { isLenient: true };
  throw new ProtocolError("transaction: unknown mode");
}

/** All keys of the comparisons and of both branches, in that order. */
export function txnKeys({ guards, steps, otherwise }: Txn): readonly Uint8Array[] {
  return [...guards, ...steps, ...otherwise].map(({ key }) => key);
}

function opFields(op: TxnOp): readonly unknown[] {
  switch (op.kind) {
    case "put":
      return [
        op.value,
        op.contentType,
        op.ttlMs ?? null,
        conditionField(op.condition),
        ...attachmentFields(op),
      ];
    case "delete":
      return [conditionField(op.condition)];
    case "increment":
      return [op.by, op.ttlMs ?? null];
    case "touch":
      return [op.ttlMs, conditionField(op.condition)];
    case "replace": {
      const { value, contentType, compare } = op;
      const compared = compare === undefined ? null : [compare.value, compare.equal];
      return [value, contentType, lifetimeFields(op.lifetime), conditionField(op.condition), compared];
    }
    case "append":
      return [op.value, op.contentType, op.valueBytesMax];
    case "expire":
      return [lifetimeFields(op.lifetime), op.ifEnding ?? null, op.ifMoved ?? null];
    case "members":
      return [op.add, op.remove];
    case "evict":
      return [bytesOfLeaseId(op.lease)];
    default:
      return [];
  }
}

/** A put without a lease has no further fields, so its bytes are the same at every cluster version. */
function attachmentFields({ lease, outlivesLease }: Extract<TxnOp, { kind: "put" }>): readonly unknown[] {
  return lease === undefined ? [] : [bytesOfLeaseId(lease), outlivesLease === true];
}

function readAttachment(f: FieldReader): { lease?: LeaseId; outlivesLease?: true } {
  const lease = f.optional(readLease);
  if (lease === undefined) return {};
  return f.boolean() ? { lease, outlivesLease: true } : { lease };
}

function readLease(f: FieldReader): LeaseId {
  const bytes = f.bytes();
  if (bytes.length === leaseIdBytes) return leaseIdOfBytes(bytes);
  throw new ProtocolError(`transaction: invalid lease id of ${bytes.length} bytes`);
}

function compareOperand(guard: TxnCompare): unknown {
  if (guard.kind === "detached") return bytesOfLeaseId(guard.lease);
  if (guard.kind === "revision" || guard.kind === "unmodified") return guard.revision;
  return guard.kind === "value" ? guard.value : guard.exists;
}

function readCompare(value: unknown): TxnCompare {
  const f = new FieldReader(value, "transaction comparison");
  const tag = f.choice(Object.values(compareTags));
  const key = readKey(f);
  if (tag === compareTags.revision) return { kind: "revision", key, revision: f.integer() };
  if (tag === compareTags.unmodified) return { kind: "unmodified", key, revision: f.integer() };
  if (tag === compareTags.detached) return { kind: "detached", key, lease: readLease(f) };
  if (tag === compareTags.value) return { kind: "value", key, value: f.bytes() };
  return { kind: "exists", key, exists: f.boolean() };
}

function readOp(value: unknown): TxnOp {
  const f = new FieldReader(value, "transaction operation");
  const tag = f.choice(Object.values(tags));
  const key = readKey(f);
  switch (tag) {
    case tags.put:
      return {
        kind: "put",
        key,
        value: f.bytes(),
        contentType: readType(f),
        ...ttlField(f),
        ...optionalCondition(f),
        ...readAttachment(f),
      };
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
      return { kind: "increment", key, by: f.integer(Number.MIN_SAFE_INTEGER), ...ttlField(f) };
    case tags.touch:
      return { kind: "touch", key, ttlMs: readTtl(f), ...optionalCondition(f) };
    case tags.append:
      return {
        kind: "append",
        key,
        value: f.bytes(),
        contentType: readType(f),
        valueBytesMax: f.integer(),
      };
    case tags.replace:
      return {
        kind: "replace",
        key,
        value: f.bytes(),
        contentType: readType(f),
        lifetime: readLifetime(f),
        ...optionalCondition(f),
        ...compareField(f),
      };
    default:
      return { kind: "expire", key, lifetime: readLifetime(f), ...expireConditions(f) };
  }
}

function readKey(f: FieldReader): Uint8Array {
  const key = f.bytes();
  if (key.length > 0 && key.length <= encodedKeyBytesMax) return key;
  throw new ProtocolError(`transaction: invalid key length ${key.length}`);
}

function readType(f: FieldReader): string {
  const type = f.text();
  if (Buffer.byteLength(type) <= contentTypeBytesMax) return type;
  throw new ProtocolError("transaction: the content type is too long");
}

function readTtl(f: FieldReader): number {
  const ttlMs = f.integer(1);
  if (ttlMs <= ttlMsMax) return ttlMs;
  throw new ProtocolError("transaction: the TTL is out of range");
}

function ttlField(f: FieldReader): { ttlMs?: number } {
  const ttlMs = f.optional(readTtl);
  return ttlMs === undefined ? {} : { ttlMs };
}

function lifetimeFields(lifetime: Lifetime): readonly unknown[] {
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

function compareField(f: FieldReader): { compare?: { value: Uint8Array; equal: boolean } } {
  const field = f.any();
  if (field == null) return {};
  const fields = new FieldReader(field, "comparison");
  return { compare: { value: fields.bytes(), equal: fields.boolean() } };
}

function expireConditions(f: FieldReader): { ifEnding?: boolean; ifMoved?: "later" | "sooner" } {
  const ifEnding = f.optional((r) => r.boolean());
  const ifMoved = f.optional((r) => r.choice(moves));
  return { ...(ifEnding === undefined ? {} : { ifEnding }), ...(ifMoved === undefined ? {} : { ifMoved }) };
}
