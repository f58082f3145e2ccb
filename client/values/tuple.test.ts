import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { parseTuple, type TuplePart, tuple } from "./tuple.ts";

/** Few distinct characters, around the terminator and the escape, so that strings often share a prefix. */
const nearby = fc.string({ unit: fc.constantFrom(..."\0 !$%&2a\ue000\u{10000}"), maxLength: 3 });
const part: fc.Arbitrary<TuplePart> = fc.oneof(
  fc.constantFrom(null, true, false, 0, -0, 1, ""),
  fc.date({ noInvalidDate: true }),
  fc.bigInt({ min: -(2n ** 127n), max: 2n ** 127n - 1n }),
  fc.double({ noNaN: true }),
  fc.integer({ min: -300, max: 300 }),
  fc.string({ unit: "binary" }),
  nearby,
  fc.uint8Array({ maxLength: 3 }),
);
const parts = fc.array(part, { minLength: 1, maxLength: 3 });

function rankOf(value: TuplePart): number {
  const type = value === null ? "null" : value.constructor.name;
  return ["null", "Boolean", "Date", "BigInt", "Number", "String", "Uint8Array"].indexOf(type);
}

/** The order that the format promises, computed from the values. */
function compare([a, ...restA]: TuplePart[], [b, ...restB]: TuplePart[]): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined);
  if (rankOf(a) !== rankOf(b)) return Math.sign(rankOf(a) - rankOf(b));
  const isBytes = typeof a === "string" || a instanceof Uint8Array;
  const own = isBytes
    ? Buffer.compare(Buffer.from(a), Buffer.from(b as typeof a))
    : Number((a ?? 0) > (b ?? 0)) - Number((a ?? 0) < (b ?? 0));
  return own || compare(restA, restB);
}

describe("for any parts", () => {
  const run = { numRuns: 3_000 };

  it("keys sort as their values do, and a key is a prefix exactly if its parts are", async () => {
    const property = fc.property(fc.array(part, { maxLength: 1 }), parts, parts, (common, restA, restB) => {
      const [a, b] = [
        [...common, ...restA],
        [...common, ...restB],
      ];
      const [keyA, keyB] = [tuple(...a), tuple(...b)];
      return (
        Buffer.compare(Buffer.from(keyA), Buffer.from(keyB)) === compare(a, b) &&
        keyB.startsWith(keyA) === (compare(a, b.slice(0, a.length)) === 0)
      );
    });
    await expect(fc.assert(property, run)).resolves.toBeUndefined();
  });

  it("a key parses to its parts", async () => {
    const property = fc.property(parts, (given) => compare(parseTuple(tuple(...given)), given) === 0);
    await expect(fc.assert(property, run)).resolves.toBeUndefined();
  });
});

it.each<[TuplePart, string]>([
  [null, "-!"],
  [false, "b0!"],
  [true, "b1!"],
  [new Date(1_000), "dc08f4!"],
  [-1n, "i7fffffffffffffffffffffffffffffff!"],
  [1n, "i80000000000000000000000000000001!"],
  [Number.NEGATIVE_INFINITY, "n000fffffffffffff!"],
  [-1, "n400fffffffffffff!"],
  [0, "n8!"],
  [1, "nbff!"],
  [36, "nc042!"],
  [Number.POSITIVE_INFINITY, "nfff!"],
  ["", "s!"],
  ["Ada L./é!\n%", "sAda%20L./é%21%0a%25!"],
  [Uint8Array.of(0, 255), "x00ff!"],
])("%o is stored as %s", (value, key) => {
  expect([tuple(value), parseTuple(key)]).toEqual([key, [value]]);
});

it("-0 is 0, and tuples concatenate", () => {
  expect(tuple("a") + tuple(-0)).toBe(tuple("a", 0));
});

it("an empty tuple, which would select every key, is rejected", () => {
  expect(() => tuple()).toThrow("tuple: part must be");
});

it.each(["", "a", "sa", "sa!b", "sa!!", "b2!", "n80!", "nzz!", "i!", "s%!", "s%41!", "x0!", "dfff!"])(
  "%j is not a tuple",
  (key) => expect(() => parseTuple(key)).toThrow("parseTuple: key must be a tuple"),
);
