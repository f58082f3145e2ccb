import { decode, encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { writeSorted } from "../codec/numbers.ts";
import { decodeValueRow, encodeValueRow, type StoredValue } from "../keys/value-row.ts";

/** The result of one operation. Times are wall-clock ms since 1970. */
export type TxnOpResult =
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
export const txnOpFailures = [
  "precondition_failed",
  "not_found",
  "not_a_number",
  "out_of_range",
  "request_too_large",
  "value_too_large",
] as const;
export type TxnOpFailure = (typeof txnOpFailures)[number];

/** The result of the branch that the transaction's comparisons selected. */
export type TxnResult =
  /** `succeeded` is true if the comparisons held and `steps` ran; otherwise `otherwise` ran. */
  | { readonly kind: "done"; readonly succeeded: boolean; readonly results: readonly TxnOpResult[] }
  /** Nothing was applied, because the operation at index `step` of the selected branch failed. */
  | {
      readonly kind: "failed";
      readonly succeeded: boolean;
      readonly step: number;
      readonly reason: TxnOpFailure;
      /** The key's current revision, or 0 if it is absent. */
      readonly revision: number;
    }
  /** One result per operation, for a transaction in which operations can fail independently. */
  | { readonly kind: "series"; readonly results: readonly (TxnOpResult | TxnOpRejection)[] };

/** An operation that failed independently. `revision` is the key's revision at that point, or 0 if it was absent. */
export interface TxnOpRejection {
  readonly kind: "refused";
  readonly reason: TxnOpFailure;
  readonly revision: number;
}

/** The response to a transaction. The shard retains it, whatever its kind, to return it to retries (R22). */
export type TxnResponse =
  | TxnResult
  /** Nothing was applied, because some keys are not in the shard of the first key. */
  | { readonly kind: "cross_shard" }
  /** Nothing was applied, because the idempotency key was rejected. */
  | { readonly kind: "id_refused"; readonly reason: IdempotencyRejection };

/**
 * - `conflict`: the idempotency key belongs to a different request.
 * - `expired`: its record is no longer retained.
 * - `ahead`: its timestamp is in the future.
 */
export type IdempotencyRejection = (typeof idempotencyRejections)[number];
const idempotencyRejections = ["conflict", "expired", "ahead"] as const;

const responseTags = { done: 1, failed: 2, cross_shard: 3, id_refused: 4, series: 5 } as const;
const resultTags = { put: 1, found: 2, absent: 3, deleted: 4, counted: 5, touched: 6, refused: 7 } as const;

/** The MessagePack of `[series, [[put, revision]]]` up to a 64-bit revision. */
const onePutHead = Uint8Array.of(0x92, responseTags.series, 0x91, 0x92, resultTags.put, 0xcf);

export function encodeTxnResponse(response: TxnResponse): Uint8Array {
  const tag = responseTags[response.kind];
  const only = response.kind === "series" && response.results.length === 1 ? response.results[0] : undefined;
  if (only?.kind === "put" && only.revision >= 2 ** 32) {
    // Every replica encodes this for each put with an idempotency key. The bytes are those that `encode` would return.
    const bytes = new Uint8Array(onePutHead.length + 8);
    bytes.set(onePutHead);
    writeSorted(bytes, onePutHead.length, only.revision);
    return bytes;
  }
  if (response.kind === "done") return encode([tag, response.succeeded, response.results.map(resultFields)]);
  if (response.kind === "series") return encode([tag, response.results.map(resultFields)]);
  if (response.kind === "cross_shard") return encode([tag]);
  if (response.kind === "id_refused") return encode([tag, response.reason]);
  return encode([tag, response.succeeded, response.step, response.reason, response.revision]);
}

/** @throws ProtocolError; values are views */
export function decodeTxnResponse(bytes: Uint8Array): TxnResponse {
  const f = new FieldReader(decode(bytes), "transaction response");
  switch (f.choice(Object.values(responseTags))) {
    case responseTags.done:
      return { kind: "done", succeeded: f.boolean(), results: f.list(readResult) };
    case responseTags.series:
      return { kind: "series", results: f.list(readResultOrRejection) };
    case responseTags.failed:
      return {
        kind: "failed",
        succeeded: f.boolean(),
        step: f.integer(),
        reason: f.choice(txnOpFailures),
        revision: f.integer(),
      };
    case responseTags.cross_shard:
      return { kind: "cross_shard" };
    default:
      return { kind: "id_refused", reason: f.choice(idempotencyRejections) };
  }
}

export function resultFields(result: TxnOpResult | TxnOpRejection): readonly unknown[] {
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
    case "refused":
      return [tag, result.reason, result.revision];
    default:
      return [tag, result.revision, result.expiresMs ?? null];
  }
}

/** @throws ProtocolError */
export function readResultOrRejection(value: unknown): TxnOpResult | TxnOpRejection {
  const f = new FieldReader(value, "operation result");
  if (f.any() !== resultTags.refused) return readResult(value);
  return { kind: "refused", reason: f.choice(txnOpFailures), revision: f.integer() };
}

function readResult(value: unknown): TxnOpResult {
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
    case resultTags.refused:
      throw new ProtocolError("operation result: unexpected rejection");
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
