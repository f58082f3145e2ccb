import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type CountedRange,
  concatBytes,
  dataKey,
  encodeValueRow,
  noBytes,
  slotBoundary,
  txnReadBytesMax,
} from "#proto";
import { MemoryDisk, openMemory } from "#storage/testing";
import { bytes } from "../testing/commit-steps.ts";
import { writeRows } from "../testing/replica-fixture.ts";
import { KeyCounter } from "./count.ts";

type SlotKey = readonly [slot: number, key: string];
const row = encodeValueRow({ revision: 1, contentType: "", value: noBytes });

/** Returns a function that counts ranges over these keys, and reports the cost. */
function counterOver(keys: readonly SlotKey[], rowsMax = Number.POSITIVE_INFINITY) {
  const engine = openMemory(new MemoryDisk());
  writeRows(engine, (tx) => {
    for (const [slot, key] of keys)
      tx.put("data", dataKey(1, concatBytes(slotBoundary(slot), bytes(key))), row);
  });
  return (...ranges: CountedRange[]) => {
    const cost = { seeks: 0, rows: 0 };
    const scan: typeof engine.scan = (range, options) => {
      const page = engine.scan(range, { ...options, limit: Math.min(options.limit, rowsMax) });
      cost.seeks += 1;
      cost.rows += page.rows.length / 2;
      return page;
    };
    const counter = new KeyCounter({ scan }, 1, 0, txnReadBytesMax);
    const counts = ranges.map((range) => counter.count(range));
    return { counts, bytes: counter.bytes, slots: counter.slots, isOverLimit: counter.isOverLimit, ...cost };
  };
}

const inAllSlots = (start: string, end: string): CountedRange => ({
  start: slotBoundary(0),
  end: noBytes,
  keys: { start: bytes(start), end: bytes(end) },
});

it("R38: counts 64 bytes for each selected key and, without countsSlots, 128 for each occupied slot", async () => {
  const text = (minLength: number) =>
    fc.string({ unit: fc.constantFrom("a", "b", "c"), minLength, maxLength: 4 });
  const slotKey = fc.tuple(fc.constantFrom(0, 1, 2, 300, 0xfffe, 0xffff), text(1));
  const keySets = fc.uniqueArray(slotKey, { selector: String, maxLength: 200, size: "max" });
  await fc.assert(
    fc.property(keySets, text(0), text(0), (keys, start, end) => {
      const count = counterOver(keys);
      const selected = keys.filter(([, key]) => key >= start && (end === "" || key < end)).length;
      const slots = new Set(keys.map(([slot]) => slot)).size;
      const range = inAllSlots(start, end);
      expect(count(range)).toMatchObject({ counts: [selected], bytes: 64 * selected + 128 * slots });
      expect(count({ ...range, countsSlots: true })).toMatchObject({
        counts: [selected],
        bytes: 64 * selected,
      });
    }),
  );
});

it("R13: searches all 65,536 slots in a few seeks, up to the limit of slots", () => {
  const count = counterOver([
    ...Array.from({ length: 2 ** 16 }, (_, slot): SlotKey => [slot, "x"]),
    [9, "p1"],
  ]);
  const range = { ...inAllSlots("p", "q"), countsSlots: true } as const;
  const one = count(range);
  expect(one).toMatchObject({ counts: [1], isOverLimit: false });
  expect(one.seeks).toBeLessThan(300);
  expect(count(range, range).isOverLimit).toBe(false);
  expect(count(range, range, range).isOverLimit).toBe(true);
  expect(count(inAllSlots("p", "q")).isOverLimit).toBe(true);
});

it("R13: passes the other keys of a full slot with one seek", () => {
  const keys = Array.from(
    { length: 4_000 },
    (_, i): SlotKey => [i % 100, `${i % 200 < 100 ? "a" : "x"}${i}`],
  );
  const { seeks, rows } = counterOver(keys)({ ...inAllSlots("p", "q"), countsSlots: true });
  expect(seeks).toBeLessThanOrEqual(101);
  expect(rows).toBeLessThanOrEqual(200);
});

it("R38: searches the same number of slots, however the rows are paged", () => {
  const keys = Array.from({ length: 3_000 }, (_, i): SlotKey => [(i * i) % 4_099, `${"apx"[i % 3]}${i}`]);
  const searched = (rowsMax: number): number =>
    counterOver(keys, rowsMax)({ ...inAllSlots("p", "q"), countsSlots: true }).slots;
  expect([searched(1), searched(3)]).toEqual([searched(256), searched(256)]);
});
