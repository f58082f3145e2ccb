import { FieldReader } from "#proto";

/** The first byte of a legacy entry, which is a MessagePack array of three elements. */
export const legacyEntryFormat = 0x93;

/**
 * Reads a shard's entry in the legacy format. Old logs contain it, but no build writes it any more (R11).
 * @throws ProtocolError
 */
export function decodeLegacyEntry(data: Uint8Array): { stampMicros: number; commands: Uint8Array[] } {
  const f = FieldReader.of(data, "shard entry");
  f.choice([1]);
  return {
    stampMicros: f.integer(),
    commands: f.list((command) => new FieldReader([command], "shard entry's command").bytes()),
  };
}
