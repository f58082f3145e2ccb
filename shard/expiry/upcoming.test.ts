import * as fc from "fast-check";
import { expect, it } from "vitest";
import { shardShareBytes, UpcomingExpiries } from "./upcoming.ts";

const key = fc.constantFrom(..."abcdefghij");
const time = fc.integer({ min: 1, max: 30 });
const change = fc.oneof(
  fc.record({ kind: fc.constant("set" as const), key, time }),
  fc.record({ kind: fc.constant("drop" as const), key, time }),
  fc.record({ kind: fc.constant("read" as const), key, time }),
);

it("a due key is either returned or covered by a rescan of the index", async () => {
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 60 }), (changes) => {
      // Space for four keys.
      const upcoming = new UpcomingExpiries(() => 4 * 65);
      const rows = new Map<string, number>();
      for (const { kind, key, time } of changes) {
        if (kind === "set") rows.set(key, time);
        if (kind === "set") upcoming.set(key, time);
        if (kind === "drop") rows.delete(key);
        if (kind === "drop") upcoming.delete(key);
        if (kind === "read") {
          upcoming.startRescan();
          for (const [name, expiresMs] of rows) upcoming.set(name, expiresMs);
        }
        const due = upcoming.due(time, 100);
        const missing = [...rows].filter(([name, expiresMs]) => expiresMs <= time && !due.includes(name));
        for (const [, expiresMs] of missing) expect(upcoming.evictedFromMs).toBeLessThanOrEqual(expiresMs);
        for (const name of due) expect(rows.get(name)).toBeLessThanOrEqual(time);
        expect(due.length).toBeLessThanOrEqual(4);
        expect(upcoming.nextMs).toBeLessThanOrEqual(Math.min(...rows.values()));
      }
    }),
  );
});

it("the next expiry is exact once the due keys are removed", () => {
  const upcoming = new UpcomingExpiries(() => 1024);
  upcoming.set("a", 5);
  upcoming.set("b", 9);
  expect(upcoming.due(5, 10)).toEqual(["a"]);
  upcoming.delete("a");
  upcoming.due(5, 10);
  expect(upcoming.nextMs).toBe(9);
  upcoming.delete("b");
  upcoming.due(9, 10);
  expect(upcoming.nextMs).toBe(Number.POSITIVE_INFINITY);
});

it("R102: shards give up memory to those that get TTLs later, and keep their earliest keys", () => {
  const nodeBytes = 512 * 1024;
  const shards: UpcomingExpiries[] = [];
  while (shards.length < 16) {
    const upcoming = new UpcomingExpiries(() => shardShareBytes(nodeBytes, shards.length));
    shards.push(upcoming);
    for (let ms = 1; ms <= 500; ms++) upcoming.set(`${ms}`.padStart(1000), ms);
  }
  const cached = shards.map((upcoming) => upcoming.due(500, 1000));
  expect(cached.flat().length * 1000).toBeLessThan(nodeBytes);
  expect(cached.map(([first]) => Number(first))).toEqual(shards.map(() => 1));
});
