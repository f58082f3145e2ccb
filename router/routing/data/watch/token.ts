import { ByteReader, ByteWriter, type GroupId, ProtocolError, tryDecode } from "#proto";
import { originMin } from "../../core/routes/origin.ts";
import { heldBackMax } from "./held-back.ts";
import type { KeyPosition } from "./key-iterator.ts";
import type { WatchPosition } from "./position-tracker.ts";
import { fingerprintBytes } from "./selection.ts";

export const tokenCharsMax = 2_048;
const bytesMax = (tokenCharsMax / 4) * 3;
/** Pairs of shard id and revision in a token, including that of the origin. */
const pairsMax = 64;

/** The state from which a watch resumes. */
export interface TokenContent {
  readonly position: WatchPosition;
  /** See `originOf`. Absent if the shard positions take all pairs. */
  readonly origin?: number | undefined;
  /** Progress through the initial state, while that is being delivered. */
  readonly iterator?: KeyPosition | undefined;
  readonly layout: TokenLayout;
}

/** What lets a watch resume while some of its shards are unavailable (R111). */
export interface TokenLayout {
  /** See `digestOf`. */
  readonly digest: number;
  /** See `PositionTracker.isDirect`. */
  readonly isDirect: boolean;
  /** The positions of the shards that `position` does not cover. */
  readonly heldBack: ReadonlyMap<GroupId, number>;
}

/** A 32-bit hash of the shards of a watch and their epoch versions, which every split or merge changes. */
export function digestOf(cursors: readonly { readonly shard: GroupId; readonly version: number }[]): number {
  let hash = 0;
  let previous: GroupId | undefined;
  for (const { shard, version } of cursors) {
    if (shard !== previous) hash = mixed(mixed(hash, shard), version);
    previous = shard;
  }
  return hash >>> 0;
}

function mixed(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x9e3779b1);
  return product ^ (product >>> 15);
}

/** The first byte of a token. Ordered watches use 5 and 6. */
const plainFormat = 7;
/** The first bytes from 1 to this one belong to tokens without a layout, which cannot resume. */
const outdatedFormatMax = 4;
const phases = { changes: 1, initial: 2 } as const;
/** Added to the phase if the position has a `lastLog`. */
const withLastLog = 2;

/**
 * Encodes a token: the format byte, the layout, the phase, the selection's fingerprint, the low watermark,
 * and the shard positions and `lastLog` as varints. The initial phase adds the range index and the next key.
 * A very long key is truncated to fit (see `mayBeTruncated`).
 *
 * The origin is written as the position of a shard that does not exist.
 */
export function encodeToken(
  selection: Uint8Array,
  { position, origin, iterator, layout }: TokenContent,
): string {
  writer.u8(plainFormat);
  writeLayout(layout);
  const { floor, shardPositions, lastLog } = position;
  const hasOrigin = origin !== undefined && shardPositions.size < pairsMax;
  const phase = iterator === undefined ? phases.changes : phases.initial;
  writer.u8(lastLog === undefined ? phase : phase + withLastLog);
  writer.bytes(selection);
  writer.u64(floor);
  writer.u8(shardPositions.size + (hasOrigin ? 1 : 0));
  if (hasOrigin) {
    writeNumber(origin);
    writeNumber(0);
  }
  for (const [shard, revision] of shardPositions) {
    writeNumber(shard);
    writeNumber(revision - floor);
  }
  if (lastLog !== undefined) writeNumber(lastLog);
  return endToken(writer, iterator);
}

function writeLayout({ digest, isDirect, heldBack }: TokenLayout): void {
  writer.u32(digest);
  writer.u8(isDirect ? 1 : 0);
  writer.u8(heldBack.size);
  for (const [shard, revision] of heldBack) {
    writeNumber(shard);
    writeNumber(revision);
  }
}

/** @throws ProtocolError */
function readLayout(bytes: ByteReader): TokenLayout {
  const digest = bytes.u32();
  const isDirect = bytes.u8() === 1;
  const count = bytes.u8();
  const heldBack = new Map<GroupId, number>();
  for (let i = 0; i < count; i++) heldBack.set(readNumber(bytes), readNumber(bytes));
  if (count > heldBackMax || ![...heldBack.values()].every(Number.isSafeInteger))
    throw new ProtocolError("watch token: invalid held-back positions");
  return { digest, isDirect, heldBack };
}

/** Appends the progress through the initial state, if there is any, and returns the token. */
export function endToken(to: ByteWriter, iterator: KeyPosition | undefined): string {
  if (iterator !== undefined) {
    to.u8(iterator.range);
    to.bytes(iterator.next.subarray(0, bytesMax - to.length));
  }
  const { buffer, byteOffset, length } = to.take();
  return Buffer.from(buffer, byteOffset, length).toString("base64url");
}

/**
 * Whether the token may lack the end of its key. It then does not tell which keys of the initial state were
 * delivered, so a plain watch could miss their deletions (R27). An ordered watch delivers those in any case.
 */
export function mayBeTruncated(token: string): boolean {
  return token.length === tokenCharsMax;
}

export function isOutdatedToken(token: string): boolean {
  const format = decodeWith((bytes) => bytes.u8(), token) ?? 0;
  return format >= 1 && format <= outdatedFormatMax;
}

export interface DecodedToken extends TokenContent {
  /** The fingerprint of the selection that the token was issued for. */
  readonly selection: Uint8Array;
}

/** @returns undefined if `token` is malformed */
export function decodeToken(token: string): DecodedToken | undefined {
  return decodeWith(read, token);
}

/** @returns undefined if `token` is malformed */
export function decodeWith<T>(read: (bytes: ByteReader) => T | undefined, token: string): T | undefined {
  if (token.length > tokenCharsMax || !/^[\w-]+$/.test(token)) return undefined;
  return tryDecode((bytes) => read(new ByteReader(bytes, "watch token")), Buffer.from(token, "base64url"));
}

function read(bytes: ByteReader): DecodedToken | undefined {
  if (bytes.u8() !== plainFormat) return undefined;
  const layout = readLayout(bytes);
  const marked = bytes.u8();
  const phase = marked > phases.initial ? marked - withLastLog : marked;
  if (phase !== phases.changes && phase !== phases.initial) return undefined;
  const selection = bytes.bytes(fingerprintBytes);
  const floor = bytes.u64();
  const count = bytes.u8();
  if (count > pairsMax) return undefined;
  const shardPositions = new Map<GroupId, number>();
  for (let i = 0; i < count; i++) shardPositions.set(readNumber(bytes), floor + readNumber(bytes));
  const isExact = [...shardPositions].every(([shard, at]) => shard > 0 && Number.isSafeInteger(at));
  if (!isExact || shardPositions.size < count) return undefined;
  const origin = [...shardPositions.keys()].find((shard) => shard >= originMin);
  if (origin !== undefined) shardPositions.delete(origin);
  const position = { floor, shardPositions, ...(phase === marked ? {} : { lastLog: readNumber(bytes) }) };
  const content = { selection, position, origin, layout };
  if (phase === phases.changes) return bytes.remaining === 0 ? content : undefined;
  return { ...content, iterator: { range: bytes.u8(), next: bytes.bytes(bytes.remaining) } };
}

const writer = new ByteWriter();

/** Writes a varint. A safe integer takes at most 8 bytes. */
function writeNumber(value: number): void {
  let rest = value;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) writer.u8((rest % 0x80) + 0x80);
  writer.u8(rest);
}

function readNumber(bytes: ByteReader): number {
  let value = 0;
  for (let unit = 1; unit < 2 ** 56; unit *= 0x80) {
    const byte = bytes.u8();
    value += (byte % 0x80) * unit;
    if (byte < 0x80) return value;
  }
  throw new ProtocolError("watch token: unterminated varint");
}
