import * as fc from "fast-check";
import { expect, it } from "vitest";
import { keyText } from "../rows/key-text.ts";
import { LogRows, readLogKey, writeLogKey } from "./log-rows.ts";

const step = fc.record({
  log: fc.constantFrom(2 + 256, 3 + 256, 2 + 7 * 256),
  counter: fc.integer({ min: 0, max: 40 }),
  what: fc.constantFrom("put", "append", "delete", "move"),
});
const bound = fc.oneof(
  fc.record({ log: fc.integer({ min: 0, max: 2000 }), counter: fc.nat(45) }).map(writeLogKey),
  fc.uint8Array({ maxLength: 20 }),
);

it("tracks the position of each entry in order, and which deletes must reach the base", async () => {
  await fc.assert(
    fc.property(
      fc.array(step, { maxLength: 200 }),
      bound,
      bound,
      fc.boolean(),
      (steps, start, end, reverse) => {
        const rows = new LogRows();
        const journal = new Map<string, number>();
        const base = new Set<string>();
        for (const [position, { log, counter: drawn, what }] of steps.entries()) {
          const last = [...journal.keys()].map((key) => readLogKey(Buffer.from(key, "latin1"), 0, 17));
          const counter =
            what === "append"
              ? 1 + Math.max(0, ...last.map((row) => (row?.log === log ? row.counter : 0)))
              : drawn;
          const key = keyText(writeLogKey({ log, counter }));
          if (what === "delete") {
            const mayBeInBase = rows.delete({ log, counter });
            if (base.delete(key)) expect(mayBeInBase).toBe(true);
            journal.delete(key);
          } else if (what === "move") {
            if (!journal.delete(key)) continue;
            base.add(key);
            rows.markInBase({ log, counter });
          } else {
            journal.set(key, position);
            rows.put({ log, counter }, position, ~position);
          }
          expect(rows.find({ log, counter })?.position).toBe(journal.get(key));
          if (base.has(key)) expect(rows.mayBeInBase({ log, counter })).toBe(true);
        }
        const [from, to] = [keyText(start), keyText(end)];
        const wanted = [...journal]
          .filter(([key]) => key >= from && key < to)
          .sort(([a], [b]) => (a < b ? -1 : 1));
        const found = [...rows.rows({ family: "raft", start, end }, reverse)].map(
          (row) => [keyText(writeLogKey(row)), row.position] as const,
        );
        for (const row of rows.before(steps.length)) expect(row.checksum).toBe(~row.position);
        expect(reverse ? found.reverse() : found).toEqual(wanted);
        expect([...rows.before(50)].map((row) => row.position).sort((a, b) => a - b)).toEqual(
          [...journal.values()].filter((position) => position < 50).sort((a, b) => a - b),
        );
      },
    ),
    { numRuns: 500 },
  );
});

it("ignores keys that are not log keys or whose numbers are too large", () => {
  const key = writeLogKey({ log: 514, counter: 7 });
  expect(readLogKey(key, 0, key.length)).toEqual({ log: 514, counter: 7 });
  expect(readLogKey(key, 0, 9)).toBeUndefined();
  expect(readLogKey(Buffer.alloc(17, 0xff), 0, 17)).toBeUndefined();
});

it("skips a log that is emptied while the entries before a position are being visited", () => {
  const rows = new LogRows();
  for (const log of [1, 2]) rows.put({ log, counter: 1 }, 8 * log, 0);
  const visiting = rows.before(100);
  expect(visiting.next().value).toMatchObject({ log: 1 });
  rows.delete({ log: 2, counter: 1 });
  expect([...visiting]).toEqual([]);
});
