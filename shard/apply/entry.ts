import { decodeLegacyEntry, legacyEntryFormat } from "#legacy";
import { ByteWriter, ProtocolError, readU32, readU64 } from "#proto";

/** The commands proposed in one turn, and the leader's wall clock at that time, in µs. */
export interface ShardEntry {
  readonly stampMicros: number;
  /** How far that clock has recently stepped forward, in seconds (R113). Only a bounded entry has it. */
  readonly steppedS?: number | undefined;
  readonly commands: readonly Uint8Array[];
  /** Apply limits the stored values that the commands load (R115). */
  readonly isBounded?: boolean;
  /** An increment keeps a JSON content type. Only a bounded entry has it. */
  readonly keepsJson?: boolean;
  /** Independent writes of one key have separate commit times (R77). It implies `keepsJson`. */
  readonly separatesWrites?: boolean;
}

/** `u8 format | u64 timestamp`, then for each command `u32 length | bytes`; little-endian. */
const format = 2;
/** A bounded entry has `u32 steppedS` after the timestamp. */
const boundedFormat = 3;
/** The same layout, with `keepsJson`. */
const jsonCountersFormat = 4;
/** The same layout, with `keepsJson` and `separatesWrites`. */
const separateWritesFormat = 5;
const headerBytes = 9;
const boundedHeaderBytes = 13;
const lengthBytes = 4;

const writer = new ByteWriter();

/** A new entry always has the last format. The earlier ones are only read. */
export function encodeEntry(entry: Pick<ShardEntry, "stampMicros" | "steppedS" | "commands">): Uint8Array {
  const { stampMicros, commands, steppedS = 0 } = entry;
  writer.reserve(commands.reduce((sum, { length }) => sum + lengthBytes + length, boundedHeaderBytes));
  writer.u8(separateWritesFormat);
  // Even a broken clock's timestamp must decode on every replica; apply then rejects the commands.
  writer.u64(Math.min(Math.max(0, Math.floor(stampMicros)), Number.MAX_SAFE_INTEGER));
  writer.u32(Math.min(steppedS, 2 ** 32 - 1));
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
  if (data[0] === legacyEntryFormat) return decodeLegacyEntry(data);
  const stampMicros = readU64(data, 1);
  const separatesWrites = data[0] === separateWritesFormat;
  const keepsJson = separatesWrites || data[0] === jsonCountersFormat;
  const isBounded = keepsJson || data[0] === boundedFormat;
  const commandsAt = isBounded ? boundedHeaderBytes : headerBytes;
  if ((data[0] !== format && !isBounded) || data.length < commandsAt || !Number.isSafeInteger(stampMicros))
    throw new ProtocolError("shard entry: unknown format");
  const commands: Uint8Array[] = [];
  for (let at = commandsAt; at < data.length;) {
    const start = at + lengthBytes;
    at = start + readU32(data, at);
    if (at > data.length) throw new ProtocolError("shard entry: truncated");
    commands.push(data.subarray(start, at));
  }
  if (!isBounded) return { stampMicros, commands, isBounded };
  return {
    stampMicros,
    commands,
    isBounded,
    steppedS: readU32(data, headerBytes),
    ...(keepsJson && { keepsJson }),
    ...(separatesWrites && { separatesWrites }),
  };
}
