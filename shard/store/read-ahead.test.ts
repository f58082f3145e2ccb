import { describe, expect, it, vi } from "vitest";
import { dataKey, encodeKey, encodeValueRow, noBytes, type ScanRequest } from "#proto";
import { seededRandom, VirtualClock } from "#runtime";
import { type Engine, whenFetched } from "#storage";
import { MemoryDisk, openCold, openMemory } from "#storage/testing";
import { testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { KeyCounter } from "./count.ts";
import { readCountPage } from "./count-page.ts";
import { readPage } from "./scan.ts";

const whole = { start: noBytes, end: noBytes };
const shard = { ...testDescriptor, ...whole };

describe.each([
  { slots: 256, selected: 20 },
  { slots: 256, selected: 1_500 },
  { slots: 65_536, selected: 300 },
])("R101: $selected cold keys among others in $slots slots take few fetches", ({ slots, selected }) => {
  const base = openMemory(new MemoryDisk());
  const value = encodeValueRow({ revision: 1, contentType: "", value: Buffer.alloc(1_000) });
  writeRows(base, (tx) => {
    for (const [prefix, count] of Object.entries({ a: 2_500, b: selected, c: 2_500 }))
      for (let i = 0; i < count; i++)
        tx.put("data", dataKey(1, encodeKey(Buffer.from(prefix + i), "hash", slots)), value);
  });
  const keys = { start: Buffer.from("b"), end: Buffer.from("c"), slots };
  const request = {
    ...whole,
    keyspace: 1,
    keys,
    reverse: false,
    limit: 1_000,
    maxBytes: 2 ** 20,
  } as unknown as ScanRequest;

  it.each([
    { name: "a page", read: (rows: Engine) => readPage(rows, request, shard).rows.length },
    { name: "a count", read: (rows: Engine) => readCountPage(rows, request, shard, 0).rows.length },
    {
      name: "a transaction's range",
      read: (rows: Engine) =>
        new KeyCounter(rows, 1, 0, 2 ** 22).count({ ...whole, keys, countsSlots: true }),
    },
  ])("for $name", ({ read }) => {
    const clock = new VirtualClock();
    const engine = openCold(base, { missShare: 1, delayMsMax: 1 }, clock, seededRandom(1));
    const attempt = vi.fn(() => read(engine));
    const done = vi.fn();
    whenFetched(engine.fetches, "test", attempt, done);
    clock.advance(60_000);
    expect(done).toHaveBeenCalledWith(read(base));
    expect(attempt.mock.calls.length).toBeLessThan(40);
  });
});
