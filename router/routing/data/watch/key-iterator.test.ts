// @module-tag slow
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  compareBytes,
  encodeKey,
  inRange,
  type KeyspaceDescriptor,
  keyAfter,
  noBytes,
  prefixEnd,
  slotBoundary,
} from "#proto";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import { KeyIterator } from "./key-iterator.ts";
import { Selection } from "./selection.ts";

const letter = fc.constantFrom("a", "b", "{", "}", "\0", "\xff");
const text = fc
  .array(letter, { minLength: 1, maxLength: 5 })
  .map((letters) => Buffer.from(letters.join(""), "latin1"));
const range: fc.Arbitrary<KeyRange> = fc.oneof(
  text.map((key) => ({ start: key, end: keyAfter(key) })),
  fc
    .oneof(text, fc.constant(Buffer.alloc(0)))
    .map((prefix) => ({ start: prefix, end: prefixEnd(prefix) ?? noBytes })),
  fc
    .tuple(text, text)
    .filter(([a, b]) => compareBytes(a, b) !== 0)
    .map(([a, b]) => (compareBytes(a, b) < 0 ? { start: a, end: b } : { start: b, end: a })),
);

/**
 * Models a shard's response to a scan.
 * @param pageMax - the most rows that it returns
 */
function answer(rows: readonly Uint8Array[], params: PageParams, boundary: Uint8Array, pageMax: number) {
  const isCut =
    compareBytes(params.start, boundary) < 0 &&
    (params.end.length === 0 || compareBytes(boundary, params.end) < 0);
  const end = isCut ? boundary : params.end;
  const { keys } = params;
  const found = rows.filter(
    (row) =>
      inRange(row, params.start, end) &&
      (keys === undefined || inRange(row.subarray(2), keys.start, keys.end)),
  );
  const sorted =
    keys === undefined ? found : found.sort((a, b) => compareBytes(a.subarray(2), b.subarray(2)));
  const sent = sorted.slice(0, pageMax);
  const last = sent.at(-1);
  const isMore = sorted.length > sent.length && last !== undefined;
  const stored = { revision: 1, contentType: "", value: noBytes };
  return {
    rows: sent.map((key) => ({ key, stored })),
    ...(isMore ? { rest: keyAfter(keys === undefined ? last : last.subarray(2)) } : {}),
    ...(isCut ? { upTo: boundary } : {}),
  };
}

it.each(["hash", "range"] as const)(
  "%s: visits every selected key once, and knows which it has passed",
  async (partition) => {
    const slots = partition === "hash" ? 8 : 0;
    const keyspace: KeyspaceDescriptor = { id: 1, name: "default", partition, slots, replicas: 3 };
    await fc.assert(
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
          const iterator = new KeyIterator(selection, keyspace);
          for (let i = 0; !iterator.isExhausted; i++) {
            expect(i).toBeLessThan(2_000);
            // The shard boundaries change before every request.
            const [key, slot] = boundaries[i % boundaries.length] ?? [noBytes, 0];
            const params = iterator.params();
            const boundary = partition === "hash" ? slotBoundary(slot) : key;
            const page = iterator.read(params, answer(rows, params, boundary, pageMax));
            if (page === undefined) continue;
            for (const row of page.rows) {
              expect(iterator.hasPassed(row.key)).toBe(false);
              passed.push(row.key);
              iterator.position = { ...iterator.position, next: keyAfter(row.key) };
              for (const one of selected) expect(iterator.hasPassed(one)).toBe(passed.includes(one));
            }
            iterator.position = page.after;
            for (const one of selected) expect(iterator.hasPassed(one)).toBe(passed.includes(one));
          }
          expect([...passed].sort(compareBytes)).toEqual(selected);
        },
      ),
      { numRuns: 100 * Number(process.env["SEEDS"] ?? 1) },
    );
  },
);
