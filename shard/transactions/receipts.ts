import { noFingerprint } from "#proto";
import { idempotencyRow } from "../dedup/idempotency/record-row.ts";
import type { IdempotentRequest } from "../dedup/idempotency/records.ts";

/**
 * A part's receipt is stored as an idempotency record under the part's key, so it follows the key and ages
 * like the decision that refers to it. Its id starts with a space, which no client's key does.
 */
export function receiptRequest(keyspace: number, key: Uint8Array, txnId: string): IdempotentRequest {
  const id = Buffer.from(` ${txnId}`);
  const row = idempotencyRow(keyspace, key, id);
  return { row, id, fingerprint: noFingerprint };
}
