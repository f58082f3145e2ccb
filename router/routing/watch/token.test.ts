import fc from "fast-check";
import { expect, it } from "vitest";
import { originMin } from "../routes/origin.ts";
import { marksMax } from "./position.ts";
import { markBytes } from "./selection.ts";
import { decodeToken, encodeToken, tokenCharsMax } from "./token.ts";

const selection = new Uint8Array(markBytes).fill(7);
const floor = fc.maxSafeNat();
const content = floor.chain((from) =>
  fc.record(
    {
      standing: fc.record({
        floor: fc.constant(from),
        marks: fc
          .array(
            fc.tuple(
              fc.integer({ min: 1, max: 2 ** 48 }),
              fc.integer({ min: from, max: Number.MAX_SAFE_INTEGER }),
            ),
            {
              maxLength: marksMax,
              size: "max",
            },
          )
          .map((marks) => new Map(marks)),
      }),
      origin: fc.integer({ min: originMin, max: originMin + 2 ** 48 }),
      walk: fc.record({ range: fc.nat(40), next: fc.uint8Array({ maxLength: 4_098, size: "max" }) }),
    },
    { requiredKeys: ["standing", "origin"] },
  ),
);

it("a token has at most 2 KiB, and is read as it was written, but for the end of a very long key", () => {
  fc.assert(
    fc.property(content, (written) => {
      const { standing, origin, walk } = written;
      const token = encodeToken(selection, written);
      expect(token.length).toBeLessThanOrEqual(tokenCharsMax);
      expect(token).toMatch(/^[\w-]+$/);
      const read = decodeToken(token);
      expect([read?.standing, read?.origin]).toEqual([standing, origin]);
      expect(read?.walk?.range).toBe(walk?.range);
      const next = read?.walk?.next ?? new Uint8Array(0);
      expect([...next]).toEqual([...(walk?.next.subarray(0, next.length) ?? [])]);
      if (walk !== undefined) expect(next.length).toBeGreaterThanOrEqual(Math.min(walk.next.length, 256));
    }),
    { numRuns: 300 },
  );
});

it("the format is that of cluster version 4, to which the origin is the mark of an unknown shard", () => {
  const floor = 1_700_000_000_000_000;
  const marks = new Map([
    [1, floor],
    [2, floor + 300],
  ]);
  const recorded = "AQcHBwcHBwcHAEAeGCQKBgACAQACrAI";
  expect(decodeToken(recorded)?.standing).toEqual({ floor, marks });
  expect(encodeToken(selection, { standing: { floor, marks } })).toBe(recorded);
  const asMark = { floor, marks: new Map([[originMin, floor], ...marks]) };
  expect(encodeToken(selection, { standing: { floor, marks }, origin: originMin })).toBe(
    encodeToken(selection, { standing: asMark }),
  );
});

it("a malformed token is rejected, whatever it contains (R40)", () => {
  const good = encodeToken(selection, { standing: { floor: 5, marks: new Map([[1, 9]]) } });
  expect([...(decodeToken(good)?.selection ?? [])]).toEqual([...selection]);
  for (const bad of ["", "x", "ü", `${good}=`, good.slice(0, -2), `${good}AA`, "A".repeat(tokenCharsMax + 1)])
    expect(decodeToken(bad), bad.slice(0, 40)).toBeUndefined();
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60, size: "max" }), (bytes) => {
      const token = Buffer.concat([Buffer.of(1 + ((bytes[0] ?? 0) % 2)), selection, bytes]).toString(
        "base64url",
      );
      const read = decodeToken(token);
      for (const [shard, revision] of read?.standing.marks ?? []) {
        expect(shard).toBeGreaterThan(0);
        expect(Number.isSafeInteger(revision)).toBe(true);
      }
    }),
  );
});
