import * as fc from "fast-check";
import { expect, it } from "vitest";
import { originMin } from "../../core/routes/origin.ts";
import { listedShardsMax } from "./position-tracker.ts";
import { fingerprintBytes } from "./selection.ts";
import { decodeToken, encodeToken, isOutdatedToken, tokenCharsMax } from "./token.ts";

const selection = new Uint8Array(fingerprintBytes).fill(7);
const layout = { digest: 9, isDirect: true, heldBack: new Map<number, number>() };
const floor = fc.maxSafeNat();
const content = floor.chain((from) =>
  fc.record(
    {
      position: fc.record({
        floor: fc.constant(from),
        shardPositions: fc
          .array(
            fc.tuple(
              fc.integer({ min: 1, max: 2 ** 48 }),
              fc.integer({ min: from, max: Number.MAX_SAFE_INTEGER }),
            ),
            {
              maxLength: listedShardsMax,
              size: "max",
            },
          )
          .map((shardPositions) => new Map(shardPositions)),
      }),
      origin: fc.integer({ min: originMin, max: originMin + 2 ** 48 }),
      iterator: fc.record({ range: fc.nat(40), next: fc.uint8Array({ maxLength: 4_098, size: "max" }) }),
    },
    { requiredKeys: ["position", "origin"] },
  ),
);

it("a token is at most 2 KiB and round-trips, except for the tail of a very long key", async () => {
  await fc.assert(
    fc.property(content, (written) => {
      const { position, origin, iterator } = written;
      const token = encodeToken(selection, { ...written, layout });
      expect(token.length).toBeLessThanOrEqual(tokenCharsMax);
      expect(token).toMatch(/^[\w-]+$/);
      const read = decodeToken(token);
      expect([read?.position, read?.origin]).toEqual([position, origin]);
      expect(read?.iterator?.range).toBe(iterator?.range);
      const next = read?.iterator?.next ?? new Uint8Array(0);
      expect([...next]).toEqual([...(iterator?.next.subarray(0, next.length) ?? [])]);
      if (iterator !== undefined)
        expect(next.length).toBeGreaterThanOrEqual(Math.min(iterator.next.length, 256));
    }),
    { numRuns: 300 },
  );
});

it("R11: a token has the bytes that release 0.10.0 writes", () => {
  const floor = 1_700_000_000_000_000;
  const shardPositions = new Map([
    [1, floor],
    [2, floor + 300],
  ]);
  const content = { position: { floor, shardPositions }, origin: originMin + 1, layout };
  const recorded = "BwkAAAABAAEHBwcHBwcHBwBAHhgkCgYAA4GAgICAgIAIAAEAAqwC";
  expect(encodeToken(selection, content)).toBe(recorded);
  expect(decodeToken(recorded)).toMatchObject(content);
  expect(isOutdatedToken(recorded)).toBe(false);
});

it("a malformed token is rejected, whatever it contains (R40)", async () => {
  const good = encodeToken(selection, { position: { floor: 5, shardPositions: new Map([[1, 9]]) }, layout });
  expect([...(decodeToken(good)?.selection ?? [])]).toEqual([...selection]);
  for (const bad of ["", "x", "ü", `${good}=`, good.slice(0, -2), `${good}AA`, "A".repeat(tokenCharsMax + 1)])
    expect(decodeToken(bad), bad.slice(0, 40)).toBeUndefined();
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60, size: "max" }), (bytes) => {
      const token = Buffer.concat([
        Buffer.of(7, 9, 0, 0, 0, 1, 0, 1 + ((bytes[0] ?? 0) % 2)),
        selection,
        bytes,
      ]).toString("base64url");
      const read = decodeToken(token);
      for (const [shard, revision] of read?.position.shardPositions ?? []) {
        expect(shard).toBeGreaterThan(0);
        expect(Number.isSafeInteger(revision)).toBe(true);
      }
    }),
  );
});
