import fc from "fast-check";
import { expect, it } from "vitest";
import {
  compareBytes,
  encodeKey,
  inRange,
  type KeyspaceDescriptor,
  keyBehind,
  noBytes,
  prefixEnd,
  slotBoundary,
} from "#proto";
import type { KeyRange } from "../routes/route-map.ts";
import type { PageWish } from "../scan/scan-merge.ts";
import { Walk } from "./key-iterator.ts";
import { Selection } from "./selection.ts";

const letter = fc.constantFrom("a", "b", "{", "}", "\0", "\xff");
const text = fc
  .array(letter, { minLength: 1, maxLength: 5 })
  .map((letters) => Buffer.from(letters.join(""), "latin1"));
const range: fc.Arbitrary<KeyRange> = fc.oneof(
  text.map((key) => ({ start: key, end: keyBehind(key) })),
  fc
    .oneof(text, fc.constant(Buffer.alloc(0)))
    .map((prefix) => ({ start: prefix, end: prefixEnd(prefix) ?? noBytes })),
  fc
    .tuple(text, text)
    .filter(([a, b]) => compareBytes(a, b) !== 0)
    .map(([a, b]) => (compareBytes(a, b) < 0 ? { start: a, end: b } : { start: b, end: a })),
);

/** As a shard answers; see shard/scan-page.ts. @param pageMax - rows that it sends at most */
function answer(rows: readonly Uint8Array[], wish: PageWish, boundary: Uint8Array, pageMax: number) {
  const isCut =
    compareBytes(wish.start, boundary) < 0 && (wish.end.length === 0 || compareBytes(boundary, wish.end) < 0);
  const end = isCut ? boundary : wish.end;
  const { keys } = wish;
  const found = rows.filter(
    (row) =>
      inRange(row, wish.start, end) && (keys === undefined || inRange(row.subarray(2), keys.start, keys.end)),
  );
  const sorted =
    keys === undefined ? found : found.sort((a, b) => compareBytes(a.subarray(2), b.subarray(2)));
  const sent = sorted.slice(0, pageMax);
  const last = sent.at(-1);
  const isMore = sorted.length > sent.length && last !== undefined;
  const stored = { revision: 1, contentType: "", value: noBytes };
  return {
    rows: sent.map((key) => ({ key, stored })),
    ...(isMore ? { rest: keyBehind(keys === undefined ? last : last.subarray(2)) } : {}),
    ...(isCut ? { upTo: boundary } : {}),
  };
}

it.each(["hash", "range"] as const)(
  "%s: comes by every selected key once, and knows which it has passed",
  (partition) => {
    const slots = partition === "hash" ? 8 : 0;
    const keyspace: KeyspaceDescriptor = { id: 1, name: "default", partition, slots, replicas: 3 };
    fc.assert(
      fc.property(
        fc.array(text, { maxLength: 40, size: "max" }),
        fc.array(range, { minLength: 1, maxLength: 4 }),
        fc.array(fc.tuple(text, fc.nat(7)), { minLength: 1, maxLength: 20 }),
        fc.integer({ min: 1, max: 6 }),
        (keys, ranges, boundaries, pageMax) => {
          const selection = new Selection(keyspace, ranges);
          const rows = [...new Set(keys.map((key) => key.toString("latin1")))]
            .map((key) => encodeKey(Buffer.from(key, "latin1"), partition, slots))
            .sort(compareBytes);
          const selected = rows.filter((row) => selection.rangeOf(row) >= 0);
          const passed: Uint8Array[] = [];
          const walk = new Walk(selection, keyspace);
          for (let i = 0; !walk.isOver; i++) {
            expect(i).toBeLessThan(2_000);
            // Shards are others each time.
            const [key, slot] = boundaries[i % boundaries.length] ?? [noBytes, 0];
            const wish = walk.wish();
            const boundary = partition === "hash" ? slotBoundary(slot) : key;
            const page = walk.read(wish, answer(rows, wish, boundary, pageMax));
            if (page === undefined) continue;
            for (const row of page.rows) {
              expect(walk.hasPassed(row.key)).toBe(false);
              passed.push(row.key);
              walk.position = { ...walk.position, next: keyBehind(row.key) };
              for (const one of selected) expect(walk.hasPassed(one)).toBe(passed.includes(one));
            }
            walk.position = page.behind;
            for (const one of selected) expect(walk.hasPassed(one)).toBe(passed.includes(one));
          }
          expect([...passed].sort(compareBytes)).toEqual(selected);
        },
      ),
      { numRuns: 400 },
    );
  },
);
