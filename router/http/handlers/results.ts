import type { StoredValue, TxnOpSuccess } from "#proto";
import type { OpOutcome } from "#router/routing";

/**
 * The result of an operation, with the field names of the API.
 * @param bytes - encodes a value for the response's format
 */
export function resultFields(
  result: TxnOpSuccess,
  bytes: (value: Uint8Array) => unknown,
): Readonly<Record<string, unknown>> {
  switch (result.kind) {
    case "put":
      return { revision: result.revision };
    case "found": {
      const { stored } = result;
      return { value: bytes(stored.value), ...headFields(stored) };
    }
    case "absent":
      return { value: null, revision: 0 };
    case "deleted":
      return { deleted: result.deleted, revision: result.revision };
    case "counted":
      return { value: result.value, revision: result.revision, ...expiryField(result.expiresMs) };
    default:
      return { revision: result.revision, ...expiryField(result.expiresMs) };
  }
}

/** A value's metadata. */
export function headFields({
  revision,
  contentType,
  expiresMs,
  lease,
  outlivesLease,
}: Partial<StoredValue>): Readonly<Record<string, unknown>> {
  const fields = { revision, content_type: contentType, ...expiryField(expiresMs) };
  if (lease === undefined) return fields;
  return { ...fields, lease, ...(outlivesLease === true ? { outlives_lease: true } : {}) };
}

function expiryField(expiresMs: number | undefined): { expires?: string } {
  return expiresMs === undefined ? {} : { expires: new Date(expiresMs).toISOString() };
}

/** 1 if the operation has put or deleted its key, and otherwise 0. A replay changes nothing. */
export function keysChangedBy(outcome: OpOutcome): number {
  if (outcome.replayed === true) return 0;
  return Number(outcome.kind === "put" || (outcome.kind === "deleted" && outcome.deleted));
}
