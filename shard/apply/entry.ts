import { ByteWriter, FieldReader, ProtocolError, readU32, readU64 } from "#proto";

/** The commands proposed in one turn, and the leader's wall clock at that time, in µs. */
export interface ShardEntry {
  readonly stampMicros: number;
  readonly commands: readonly Uint8Array[];
  /** Apply limits the stored values that the commands load (R115). Needs `boundedEntriesSince`. */
  readonly isBounded?: boolean;
}

/** `u8 format | u64 timestamp`, then for each command `u32 length | bytes`; little-endian. */
const format = 2;
/** The same layout, for a bounded entry. */
const boundedFormat = 3;
const headerBytes = 9;
const lengthBytes = 4;
/** The first byte of a legacy entry, which is a MessagePack array of three elements. */
const legacyFormat = 0x93;

const writer = new ByteWriter();

export function encodeEntry({ stampMicros, commands, isBounded }: ShardEntry): Uint8Array {
  writer.u8(isBounded === true ? boundedFormat : format);
  // Even a broken clock's timestamp must decode on every replica; apply then rejects the commands.
  writer.u64(Math.min(Math.max(0, Math.floor(stampMicros)), Number.MAX_SAFE_INTEGER));
  for (const command of commands) {
    writer.u32(command.length);
    writer.bytes(command);
  }
  return writer.take();
}

/**
 * The returned commands are views into `data`.
 * @throws ProtocolError
 */
export function decodeEntry(data: Uint8Array): ShardEntry {
  if (data[0] === legacyFormat) return decodeLegacyEntry(data);
  const stampMicros = readU64(data, 1);
  const isBounded = data[0] === boundedFormat;
  if ((data[0] !== format && !isBounded) || data.length < headerBytes || !Number.isSafeInteger(stampMicros))
    throw new ProtocolError("shard entry: unknown format");
  const commands: Uint8Array[] = [];
  for (let at = headerBytes; at < data.length; ) {
    const start = at + lengthBytes;
    at = start + readU32(data, at);
    if (at > data.length) throw new ProtocolError("shard entry: truncated");
    commands.push(data.subarray(start, at));
  }
  return { stampMicros, commands, isBounded };
}

function decodeLegacyEntry(data: Uint8Array): ShardEntry {
  const f = FieldReader.of(data, "shard entry");
  f.choice([1]);
  return {
    stampMicros: f.integer(),
    commands: f.list((command) => new FieldReader([command], "shard entry's command").bytes()),
  };
}
