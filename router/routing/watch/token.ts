import { ByteReader, ByteWriter, type GroupId, ProtocolError } from "#proto";
import { originMin } from "../routes/origin.ts";
import type { WalkPosition } from "./key-iterator.ts";
import type { Standing } from "./position.ts";
import { markBytes } from "./selection.ts";

/** Characters of a token. */
export const tokenCharsMax = 2_048;
const bytesMax = (tokenCharsMax / 4) * 3;
/** Pairs of shard id and revision in a token. Builds of cluster version 4 reject a token that has more. */
const pairsMax = 64;

/** Where a watch goes on. */
export interface TokenContent {
  readonly standing: Standing;
  /** See `originOf`. Absent in tokens issued by builds of cluster version 4. */
  readonly origin?: number;
  /** While the initial state is being told: how far that is. */
  readonly walk?: WalkPosition;
}

const forms = { changes: 1, initial: 2 } as const;

/**
 * Form, the selection's mark, the floor, the marks in numbers of 7 bits a byte, and in the initial form the range and the
 * next key: of a very long one only as much as there is room for, so that a few rows may come again.
 *
 * The origin is written as the mark of a shard that does not exist. Builds of cluster version 4 skip such a mark, so they
 * can resume from the token. A watch resumed from one of their tokens may need all pairs for a moment, and omits the origin.
 */
export function encodeToken(selection: Uint8Array, { standing, origin, walk }: TokenContent): string {
  const { floor, marks } = standing;
  const hasOrigin = origin !== undefined && marks.size < pairsMax;
  writer.u8(walk === undefined ? forms.changes : forms.initial);
  writer.bytes(selection);
  writer.u64(floor);
  writer.u8(marks.size + (hasOrigin ? 1 : 0));
  if (hasOrigin) {
    writeNumber(origin);
    writeNumber(0);
  }
  for (const [shard, revision] of marks) {
    writeNumber(shard);
    writeNumber(revision - floor);
  }
  if (walk !== undefined) {
    writer.u8(walk.range);
    writer.bytes(walk.next.subarray(0, bytesMax - writer.length));
  }
  const { buffer, byteOffset, length } = writer.take();
  return Buffer.from(buffer, byteOffset, length).toString("base64url");
}

export interface DecodedToken extends TokenContent {
  /** The mark of the selection that the token was issued for. */
  readonly selection: Uint8Array;
}

/** @returns undefined if `token` is malformed */
export function decodeToken(token: string): DecodedToken | undefined {
  if (token.length > tokenCharsMax || !/^[\w-]+$/.test(token)) return undefined;
  try {
    return read(new ByteReader(Buffer.from(token, "base64url"), "watch token"));
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}

function read(bytes: ByteReader): DecodedToken | undefined {
  const form = bytes.u8();
  if (form !== forms.changes && form !== forms.initial) return undefined;
  const selection = bytes.bytes(markBytes);
  const floor = bytes.u64();
  const count = bytes.u8();
  if (count > pairsMax) return undefined;
  const marks = new Map<GroupId, number>();
  for (let i = 0; i < count; i++) marks.set(readNumber(bytes), floor + readNumber(bytes));
  const isExact = [...marks].every(([shard, revision]) => shard > 0 && Number.isSafeInteger(revision));
  if (!isExact || marks.size < count) return undefined;
  const origin = [...marks.keys()].find((shard) => shard >= originMin);
  if (origin !== undefined) marks.delete(origin);
  const content = { selection, standing: { floor, marks }, ...(origin === undefined ? {} : { origin }) };
  if (form === forms.changes) return bytes.left === 0 ? content : undefined;
  return { ...content, walk: { range: bytes.u8(), next: bytes.bytes(bytes.left) } };
}

const writer = new ByteWriter();

/** A safe integer takes 8 bytes at most. */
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
