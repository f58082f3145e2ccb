/**
 * The hard state and the applied state of a replica as MessagePack arrays. A replica rewrites each row in the
 * fixed layout when its content next changes.
 * @module
 */
import { FieldReader } from "#proto";

/** @throws ProtocolError */
export function decodeLegacyHardState(value: Uint8Array): { term: number; vote: number; commit: number } {
  const f = FieldReader.of(value, "hard state");
  return { term: f.integer(), vote: f.integer(), commit: f.integer() };
}

/**
 * @returns the configuration as its MessagePack fields, which are those of a snapshot's configuration
 * @throws ProtocolError
 */
export function decodeLegacyApplied(value: Uint8Array): { index: number; term: number; conf: unknown } {
  const f = FieldReader.of(value, "applied state");
  return { index: f.integer(), term: f.integer(), conf: f.any() };
}
