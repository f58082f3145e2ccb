import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { decode, encode } from "#proto";
import { families } from "../contract/engine.ts";
import { PackedRows } from "./packed-rows.ts";

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
const field = fc.uint8Array({ maxLength: 300, size: "max" });
const key = fc.uint8Array({ maxLength: 4, max: 2 });

describe("R11: a block has the bytes that the releases send and accept", () => {
  it("for a short page", () => {
    const golden = "920294c40161c400c4026162c40378797a";
    const rows = ["a", "", "ab", "xyz"].map((text) => Buffer.from(text));
    expect(hex(PackedRows.of({ family: "history", rows }).block)).toBe(golden);
    const parsed = PackedRows.parse(Buffer.from(golden, "hex"));
    expect(parsed).toMatchObject({ family: "history", size: 2, bytes: 6, rows });
  });

  it.each([
    { count: 7, valueBytes: 255, checksum: 2401291948 },
    { count: 8, valueBytes: 256, checksum: 2495652004 },
    { count: 2, valueBytes: 65_535, checksum: 1339413955 },
    { count: 2, valueBytes: 65_536, checksum: 1972439702 },
    { count: 32_767, valueBytes: 0, checksum: 1354336261 },
    { count: 32_768, valueBytes: 1, checksum: 976253779 },
  ])("for $count values of $valueBytes bytes", ({ count, valueBytes, checksum }) => {
    const pairs = Array.from({ length: count }, (_, at) => [
      Buffer.of(at >> 8, at),
      Buffer.alloc(valueBytes, at),
    ]);
    const { block } = PackedRows.of({ family: "data", rows: pairs.flat() });
    expect(crc32(block)).toBe(checksum);
    expect(PackedRows.parse(block)).toMatchObject({ size: count, bytes: count * (2 + valueBytes) });
  });

  it("for any page", async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...families), fc.array(fc.tuple(field, field)), (family, pairs) => {
        const rows = pairs.flat();
        const packed = PackedRows.of({ family, rows });
        expect(hex(packed.block)).toBe(hex(encode([families.indexOf(family), rows])));
        expect(packed.rows.map(hex)).toEqual(rows.map(hex));
      }),
    );
  });
});

describe("R40: a block from a peer", () => {
  it("is accepted only if all its keys ascend", async () => {
    await fc.assert(
      fc.property(fc.array(key, { maxLength: 4 }), (keys) => {
        const ascends = keys.every((one, at) => at === 0 || Buffer.compare(keys[at - 1] ?? one, one) < 0);
        const block = encode([1, keys.flatMap((one) => [one, Uint8Array.of(7)])]);
        expect(PackedRows.parse(block) !== undefined).toBe(ascends);
      }),
      { numRuns: 1000 },
    );
  });

  it.each([
    ["nothing", ""],
    ["an unknown family", "920490"],
    ["a key without a value", "920191c400"],
    ["a text", "920192a161c400"],
    ["a field beyond its end", "920192c400c6ffffffff"],
    ["more fields than bytes", "9201ddfffffffe"],
    ["a cut header", "9201dc00"],
    ["further bytes", "92019000"],
  ])("is rejected with %s", (_, block) => {
    expect(PackedRows.parse(Buffer.from(block, "hex"))).toBeUndefined();
  });

  it("is rejected after damage, or has the rows that MessagePack finds", () => {
    const sound = encode([1, [1, 2, 3, 4].map((byte) => new Uint8Array(byte).fill(byte))]);
    for (let at = 0; at < sound.length; at++) {
      expect(PackedRows.parse(sound.subarray(0, at))).toBeUndefined();
      for (let byte = 0; byte < 256; byte++) {
        const block = sound.with(at, byte);
        const parsed = PackedRows.parse(block);
        if (parsed !== undefined)
          expect([families.indexOf(parsed.family), parsed.rows]).toEqual(decode(block));
      }
    }
  });
});
