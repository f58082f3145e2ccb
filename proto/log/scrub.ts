import { encode, FieldReader } from "../codec/msgpack.ts";

/** The cluster version from which replicas are scrubbed (R106). */
export const scrubSince = 8;
/** From this version on, failed checks are logged, and a needed node continues despite damage (R117). */
export const failedChecksSince = 9;
export const scrubTag = 80;

/** Marks the position in a shard's log at which its replicas are compared. It changes no row. */
export function encodeScrubMark(check: string): Uint8Array {
  return encode([scrubTag, check]);
}

/**
 * @returns the id of the check
 * @throws ProtocolError
 */
export function decodeScrubMark(bytes: Uint8Array): string {
  const f = FieldReader.of(bytes, "scrub mark");
  f.choice([scrubTag]);
  return f.text();
}
