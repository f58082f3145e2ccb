import { encode, FieldReader } from "../codec/msgpack.ts";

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
