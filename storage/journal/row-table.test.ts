import * as fc from "fast-check";
import { expect, it } from "vitest";
import { type Family, families } from "../contract/engine.ts";
import { RowTable } from "./row-table.ts";
import { familyCode, keyBytesAt, rowHeaderBytes, writeRow } from "./rows.ts";
import { Tail } from "./tail.ts";

const step = fc.record({
  family: fc.constantFrom(...families),
  key: fc.integer({ min: 0, max: 3000 }),
  deletes: fc.boolean(),
});

it("finds the newest row of each key under any inserts and deletes", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 4000, size: "max" }), fc.integer(), (steps, basis) => {
      const tail = new Tail(2 ** 18);
      const table = new RowTable(tail, basis);
      const model = new Map<string, number>();
      let head = 24;
      const hashOf = (family: Family, key: Buffer): number =>
        table.hash(familyCode(family), key, 0, key.length);
      for (const { family, key, deletes } of steps) {
        const bytes = Buffer.from(String(key));
        const name = `${family}/${key}`;
        const position = model.get(name);
        if (deletes) {
          if (position === undefined) continue;
          expect(table.delete(hashOf(family, bytes), position + 1)).toBe(false);
          expect(table.delete(hashOf(family, bytes), position)).toBe(true);
          model.delete(name);
          continue;
        }
        const chunk = tail.reserve(head, head, 64);
        const at = head - chunk.start;
        const end = writeRow(chunk, at, family, bytes, undefined);
        table.set(
          table.hash(familyCode(family), chunk.bytes, at + rowHeaderBytes, keyBytesAt(chunk, at)),
          chunk,
          at,
          head,
        );
        model.set(name, head);
        head += end - at;
      }
      expect(table.size).toBe(model.size);
      for (const [name, position] of model) {
        const [family, key] = name.split("/") as [Family, string];
        const bytes = Buffer.from(key);
        expect(table.find(hashOf(family, bytes), bytes, 0, bytes.length)).toBe(position);
      }
      const inside = [...model].filter(([name]) => name >= "data/1" && name < "data/25").map(([, at]) => at);
      const found = table.positions({ family: "data", start: Buffer.from("1"), end: Buffer.from("25") });
      expect(found.sort((a, b) => a - b)).toEqual(inside.sort((a, b) => a - b));
    }),
    { numRuns: 30 },
  );
});

it("tells keys apart whose hashes collide", () => {
  const tail = new Tail(1024);
  const table = new RowTable(tail, 0);
  const keys = ["ab", "ac", "abc"].map((key) => Buffer.from(key));
  const chunk = tail.reserve(0, 0, 1024);
  for (const [i, key] of keys.entries()) {
    writeRow(chunk, 24 * (i + 1), "data", key, undefined);
    table.set(1, chunk, 24 * (i + 1), 24 * (i + 1));
  }
  expect(keys.map((key) => table.find(1, key, 0, key.length))).toEqual([24, 48, 72]);
});

it("shrinks as its rows leave, and still finds the others", () => {
  const tail = new Tail(2 ** 18);
  const table = new RowTable(tail, 1);
  const chunk = tail.reserve(0, 0, 2 ** 18);
  const positions = Array.from({ length: 5000 }, (_, row) => 24 + 16 * row);
  for (const at of positions) {
    writeRow(chunk, at, "data", Buffer.from(String(at)), undefined);
    table.set(table.hashOfRow(chunk, at), chunk, at, at);
  }
  for (const at of positions.slice(10)) table.delete(table.hashOfRow(chunk, at), at);
  expect(table.capacity).toBe(1024);
  expect(positions.filter((at) => table.holds(at))).toEqual(positions.slice(0, 10));
});
