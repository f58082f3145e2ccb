import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ProtocolError } from "../codec/msgpack.ts";
import { matchesFilter, prefixFilterFields, prefixFilterOf, readPrefixFilter } from "./prefix-filter.ts";

it("R27: matches every key that has one of its prefixes, also after it was sent", async () => {
  const bytes = fc.uint8Array({ maxLength: 80, size: "max" });
  const property = fc.property(fc.array(bytes), bytes, fc.constantFrom(0, 2), (prefixes, rest, offset) => {
    const filter = readPrefixFilter(prefixFilterFields(prefixFilterOf(prefixes, offset)));
    const keys = prefixes.map((prefix) => Buffer.concat([Buffer.alloc(offset, 7), prefix, rest]));
    return keys.every((key) => matchesFilter(filter, key));
  });
  await fc.assert(property);
});

it("matches few other keys, even if they differ only in a counter", () => {
  const prefixes = Array.from({ length: 3_000 }, (_, n) => Buffer.from(`users/${10_000 + n}`));
  const filter = prefixFilterOf(
    prefixes.filter((_, n) => n % 3 === 0),
    0,
  );
  const others = prefixes.filter((_, n) => n % 3 !== 0);
  expect(others.filter((key) => matchesFilter(filter, key)).length).toBeLessThan(0.03 * others.length);
});

it("keeps its hash, which other builds compute too", () => {
  const { bits } = prefixFilterOf([Buffer.from("users/")], 0);
  expect(Buffer.from(bits).toString("hex")).toBe("000000000000000000000000000000400020");
});

it.each([
  ["lengths out of order", [0, Uint8Array.of(2, 2), Uint8Array.of(1)]],
  ["too long a prefix", [0, Uint8Array.of(65), Uint8Array.of(1)]],
  ["no bits", [0, Uint8Array.of(1), new Uint8Array(0)]],
  ["too many bits", [0, Uint8Array.of(1), new Uint8Array(8_193)]],
])("rejects %s", (_, fields) => {
  expect(() => readPrefixFilter(fields)).toThrow(ProtocolError);
});
