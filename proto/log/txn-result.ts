import { decode, encode, FieldReader } from "../codec/msgpack.ts";
import { writeSorted } from "../codec/numbers.ts";
import { decodeValueRow, encodeValueRow, type StoredValue } from "../keys/value-row.ts";
import type { TxnMode } from "./txn.ts";

/** The result of one operation. It has this shape from the evaluator to the handler of every API. */
export type TxnOpResult = TxnOpSuccess | TxnOpRejection;

/** Times are wall-clock ms since 1970. */
export type TxnOpSuccess =
  | { readonly kind: "put"; readonly revision: number }
  | { readonly kind: "found"; readonly stored: StoredValue }
  | { readonly kind: "absent" }
  /** `revision` is the revision of the delete itself. */
  | { readonly kind: "deleted"; readonly deleted: boolean; readonly revision: number }
  | {
      readonly kind: "counted";
      /** The new number after an increment, or the new length in bytes after an append. */
      readonly value: number;
      readonly revision: number;
      readonly expiresMs?: number;
    }
  /** Without `expiresMs`, the key no longer has a TTL. */
  | { readonly kind: "touched"; readonly revision: number; readonly expiresMs?: number };

/** The reasons why an operation can fail. */
const txnOpFailures = [
  "precondition_failed",
  "not_found",
  "not_a_number",
  "out_of_range",
  "request_too_large",
  "value_too_large",
] as const;
export type TxnOpFailure = (typeof txnOpFailures)[number];

/** An operation that changed nothing. `revision` is the key's at that point, or 0 if it was absent. */
export interface TxnOpRejection<Reason extends TxnOpFailure = TxnOpFailure> {
  readonly kind: "rejected";
  readonly reason: Reason;
  readonly revision: number;
}

/** The operation that aborts a transaction. `index` is its position in the whole transaction's branch. */
export interface BranchFailure {
  readonly index: number;
  readonly rejection: TxnOpRejection;
}

/** The result of a transaction. `succeeded` is true if its conditions selected `then`. */
export type TxnResult =
  /** One result per operation of the branch. In atomic mode, none is a rejection. */
  | { readonly kind: "applied"; readonly succeeded: boolean; readonly results: readonly TxnOpResult[] }
  /** Nothing was applied. */
  | ({ readonly kind: "aborted"; readonly succeeded: boolean } & BranchFailure);

/** The response to a transaction. The shard retains it, whatever its kind, to return it to retries (R22). */
export type TxnResponse =
  | TxnResult
  /** Nothing was applied, because some keys are not in the shard of the first key. */
  | { readonly kind: "cross_shard" }
  /** Nothing was applied, because the idempotency key was rejected. */
  | { readonly kind: "id_rejected"; readonly reason: IdempotencyRejection };

/**
 * - `conflict`: the idempotency key belongs to a different request.
 * - `expired`: its record is no longer retained.
 * - `ahead`: its timestamp is in the future.
 * - `full`: it is new, and the shard has reached its limit of keys.
 */
export type IdempotencyRejection = (typeof idempotencyRejections)[number];
const idempotencyRejections = ["conflict", "expired", "ahead", "full"] as const;

/** `nonAtomic` is an applied `then` in either of the other modes. It has no field for `succeeded`. */
const responseTags = { applied: 1, aborted: 2, cross_shard: 3, id_rejected: 4, nonAtomic: 5 } as const;
const resultTags = { put: 1, found: 2, absent: 3, deleted: 4, counted: 5, touched: 6, rejected: 7 } as const;

/** The MessagePack of `[nonAtomic, [[put, revision]]]` up to a 64-bit revision. */
const onePutHead = Uint8Array.of(0x92, responseTags.nonAtomic, 0x91, 0x92, resultTags.put, 0xcf);

/** @param mode - the transaction's. Responses are stored, so each mode must keep its encoding (R38). */
export function encodeTxnResponse(response: TxnResponse, mode: TxnMode = "atomic"): Uint8Array {
  const tag = responseTags[response.kind];
  if (response.kind === "cross_shard") return encode([tag]);
  if (response.kind === "id_rejected") return encode([tag, response.reason]);
  const { succeeded } = response;
  if (response.kind === "aborted") return encode([tag, succeeded, ...failureFields(response)]);
  const { results } = response;
  if (mode === "atomic" || !succeeded) return encode([tag, succeeded, results.map(resultFields)]);
  const only = results.length === 1 ? results[0] : undefined;
  if (only?.kind !== "put" || only.revision < 2 ** 32)
    return encode([responseTags.nonAtomic, results.map(resultFields)]);
  // Every replica encodes this for each put with an idempotency key. `encode` would return the same bytes.
  const bytes = new Uint8Array(onePutHead.length + 8);
  bytes.set(onePutHead);
  writeSorted(bytes, onePutHead.length, only.revision);
  return bytes;
}

/** @throws ProtocolError; values are views */
export function decodeTxnResponse(bytes: Uint8Array): TxnResponse {
  const f = new FieldReader(decode(bytes), "transaction response");
  switch (f.choice(Object.values(responseTags))) {
    case responseTags.applied:
      return { kind: "applied", succeeded: f.boolean(), results: f.list(readResult) };
    case responseTags.nonAtomic:
      return { kind: "applied", succeeded: true, results: f.list(readResult) };
    case responseTags.aborted:
      return { kind: "aborted", succeeded: f.boolean(), ...readFailure(f) };
    case responseTags.cross_shard:
      return { kind: "cross_shard" };
    default:
      return { kind: "id_rejected", reason: f.choice(idempotencyRejections) };
  }
}

/** Whether an encoded response shows that its transaction did not have this mode. */
export function isOfOtherMode(response: Uint8Array, mode: TxnMode): boolean {
  const tag = response[1];
  if (mode === "atomic") return tag === responseTags.nonAtomic;
  return mode === "independent" && (tag === responseTags.applied || tag === responseTags.aborted);
}

export function failureFields({ index, rejection }: BranchFailure): readonly unknown[] {
  return [index, rejection.reason, rejection.revision];
}

/** @throws ProtocolError */
export function readFailure(f: FieldReader): BranchFailure {
  return { index: f.integer(), rejection: readRejection(f) };
}

function readRejection(f: FieldReader): TxnOpRejection {
  return { kind: "rejected", reason: f.choice(txnOpFailures), revision: f.integer() };
}

export function resultFields(result: TxnOpResult): readonly unknown[] {
  const tag = resultTags[result.kind];
  switch (result.kind) {
    case "put":
      return [tag, result.revision];
    case "found":
      return [tag, encodeValueRow(result.stored)];
    case "absent":
      return [tag];
    case "deleted":
      return [tag, result.deleted, result.revision];
    case "counted":
      return [tag, result.value, result.revision, result.expiresMs ?? null];
    case "rejected":
      return [tag, result.reason, result.revision];
    default:
      return [tag, result.revision, result.expiresMs ?? null];
  }
}

/** @throws ProtocolError */
export function readResult(value: unknown): TxnOpResult {
  const f = new FieldReader(value, "operation result");
  switch (f.choice(Object.values(resultTags))) {
    case resultTags.put:
      return { kind: "put", revision: f.integer() };
    case resultTags.found:
      return { kind: "found", stored: decodeValueRow(f.bytes()) };
    case resultTags.absent:
      return { kind: "absent" };
    case resultTags.deleted:
      return { kind: "deleted", deleted: f.boolean(), revision: f.integer() };
    case resultTags.counted:
      return readCounted(f);
    case resultTags.rejected:
      return readRejection(f);
    default:
      return { kind: "touched", revision: f.integer(), ...expiryField(f) };
  }
}

function readCounted(f: FieldReader): TxnOpResult {
  const value = f.integer(Number.MIN_SAFE_INTEGER);
  return { kind: "counted", value, revision: f.integer(), ...expiryField(f) };
}

function expiryField(f: FieldReader): { expiresMs?: number } {
  const expiresMs = f.optional((r) => r.integer());
  return expiresMs === undefined ? {} : { expiresMs };
}
