import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ByteReader, ByteWriter, ProtocolError } from "../mod.ts";

const part = fc.oneof(
  fc.nat(255).map((value) => ({ kind: "u8", value }) as const),
  fc.nat(65_535).map((value) => ({ kind: "u16", value }) as const),
  fc.nat(2 ** 32 - 1).map((value) => ({ kind: "u32", value }) as const),
  fc.maxSafeNat().map((value) => ({ kind: "u64", value }) as const),
  fc.uint8Array({ maxLength: 9_000 }).map((value) => ({ kind: "bytes", value }) as const),
);

describe("ByteWriter", () => {
  it("writes consecutive bodies that ByteReader reads, without overwriting earlier ones", async () => {
    await fc.assert(
      fc.property(fc.array(fc.array(part, { maxLength: 12 }), { maxLength: 12 }), (bodies) => {
        const writer = new ByteWriter();
        const taken = bodies.map((parts, i) => {
          for (const { kind, value } of parts) writer[kind](value as never);
          return i % 3 === 0 ? writer.takeCopy() : writer.take();
        });
        for (const [i, parts] of bodies.entries()) {
          const reader = new ByteReader(taken[i] as Uint8Array, "test");
          for (const { kind, value } of parts) {
            if (kind === "bytes") expect(Buffer.compare(reader.bytes(value.length), value)).toBe(0);
            else expect(reader[kind]()).toBe(value);
          }
          expect(reader.remaining).toBe(0);
        }
      }),
    );
  });

  it("sets a count that is known at the end", () => {
    const writer = new ByteWriter();
    writer.u8(1);
    writer.take();
    writer.u32(0);
    writer.u8(7);
    writer.setU32(0, 9);
    expect([...writer.take()]).toEqual([9, 0, 0, 0, 7]);
  });
});

describe("ByteReader", () => {
  it("reports truncated input and an integer out of range", () => {
    expect(() => new ByteReader(Uint8Array.of(1), "a test").u32()).toThrow(ProtocolError);
    const writer = new ByteWriter();
    writer.u64(3);
    writer.u32(0);
    writer.u32(2 ** 30);
    const reader = new ByteReader(writer.take(), "a test");
    expect(() => reader.u64(4)).toThrow("a test: 3 is not an integer from 4");
    expect(() => reader.u64()).toThrow(ProtocolError);
  });
});
