/**
 * Idempotency keys (`Idempotency-Key`), under which a write is applied once however often it is sent. A shard stores
 * the record with the first key of the write.
 * @module
 */

/** Whether `text` is a valid idempotency key from a client: 1 to 128 visible ASCII characters. */
export function isRequestId(text: string): boolean {
  return /^[\x21-\x7e]{1,128}$/.test(text);
}

/** The idempotency key of one operation in a batch. It contains a space, so it cannot collide with a client's key. */
export function idInBatch(id: string, index: number): string {
  return `${id} ${index}`;
}

/** Maximum length of an idempotency key, including a batch index. */
export const idBytesMax = 160;

/** Whether `text` is valid in a command: a client's idempotency key, optionally with a batch index. */
export function isCommandId(text: string): boolean {
  return text.length <= idBytesMax && /^[\x21-\x7e]+(?: \d+)?$/.test(text);
}
