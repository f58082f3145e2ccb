import * as fc from "fast-check";
import { expect, it } from "vitest";
import { compareBytes, containsRange, inRange, type KeyRange, keyAfter, noBytes, prefixEnd } from "#proto";
import { coveringRange, RangeIndex } from "./range-index.ts";

const key = fc
  .array(fc.constantFrom(0, 1, 2, 0xfe, 0xff), { maxLength: 3 })
  .map((bytes) => Buffer.from(bytes));
const range: fc.Arbitrary<KeyRange> = fc.oneof(
  key.map((start) => ({ start, end: keyAfter(start) })),
  key.map((start) => ({ start, end: prefixEnd(start) ?? noBytes })),
  fc
    .record({ start: key, end: key })
    .filter(({ start, end }) => end.length === 0 || compareBytes(start, end) < 0),
);

it("R27: finds exactly the ranges that contain a key, also after some are deleted", async () => {
  const entries = fc.array(fc.record({ range, isDeleted: fc.boolean() }), { maxLength: 20, size: "max" });
  const property = fc.property(entries, fc.array(key), (all, keys) => {
    const index = new RangeIndex<number>();
    for (const [n, { range }] of all.entries()) index.add(n, [range]);
    for (const [n, { range, isDeleted }] of all.entries()) if (isDeleted) index.delete(n, [range]);
    for (const key of keys) {
      const expected = all.flatMap(({ range: { start, end }, isDeleted }, n) =>
        !isDeleted && inRange(key, start, end) ? n : [],
      );
      expect(index.find(key).sort((a, b) => a - b)).toEqual(expected);
    }
  });
  await fc.assert(property);
});

it("a covering range contains its range, and is that of a prefix itself", async () => {
  await fc.assert(fc.property(range, (covered) => containsRange(coveringRange(covered), covered)));
  const users = { start: Buffer.from("users/"), end: Buffer.from("users0") };
  expect(coveringRange(users)).toEqual(users);
  expect(coveringRange({ start: Buffer.from("users/ada"), end: Buffer.from("users/bob") })).toEqual(users);
});
