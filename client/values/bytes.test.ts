import * as fc from "fast-check";
import { expect, it } from "vitest";
import { textOf, toBytes } from "./bytes.ts";

/** Bytes at the edges of UTF-8's ranges, so that most strings hold both valid and invalid sequences. */
const edges = [0, 0x41, 0x80, 0x9f, 0xa0, 0xbb, 0xbf, 0xc0, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xff];

it("the string form of any key converts back to its bytes", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...edges), { maxLength: 12 }), (list) => {
      const key = Uint8Array.from(list);
      expect(toBytes(textOf(key))).toEqual(key);
    }),
    { numRuns: 1_000 },
  );
});

it("valid UTF-8 stays readable beside invalid bytes", () => {
  expect(textOf(Uint8Array.of(0xff, ...toBytes("é💀"), 0x80))).toBe("\udcffé💀\udc80");
});

it.each(["\ud83d", "\udc41", "\udd80", "\udcc3\udca9"])("%j is not the string form of any key", (key) => {
  expect(() => toBytes(key)).toThrow(/unpaired surrogate/);
});
