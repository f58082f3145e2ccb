import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { TxnOp } from "#proto";
import { KeyScheduler, type Task } from "./sequence.ts";

const op: fc.Arbitrary<TxnOp> = fc.record({
  kind: fc.constantFrom("get" as const, "delete" as const),
  key: fc.constantFrom(..."abcd").map((name) => Buffer.from(name)),
});
const ops = fc.array(fc.option(op, { nil: undefined }), { maxLength: 40 });

it("runs every step once, in order per key, and within the limit on concurrent reads", async () => {
  await fc.assert(
    fc.property(
      ops,
      fc.boolean(),
      fc.integer({ min: 1, max: 4 }),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      (all, joins, readsMax, choices) => {
        const open: Task<number>[] = [];
        const done: number[] = [];
        const choose = (bound: number): number => Number(choices.next().value) % bound;
        const keyOf = (place: number): string => Buffer.from(all[place]!.key).toString();
        const finish = (task: Task<number>): void => {
          open.splice(open.indexOf(task), 1);
          done.push(...task.slots);
          sequence.finished(task);
        };
        const begin = (task: Task<number>): void => {
          const [first = 0] = task.slots;
          expect(task.ops).toEqual(task.slots.map((place) => all[place]));
          expect(new Set(task.slots.map(keyOf)).size).toBe(1);
          if (!joins || task.isRead) expect(task.slots).toHaveLength(1);
          expect(open.some(({ slots }) => keyOf(slots[0]!) === keyOf(first))).toBe(false);
          open.push(task);
          expect(open.filter(({ isRead }) => isRead).length).toBeLessThanOrEqual(readsMax);
          // Some finish synchronously.
          if (choose(3) === 0) finish(task);
        };
        const sequence = new KeyScheduler<number>({
          readsMax,
          joins: (task, { kind }) => joins && !task.isRead && kind !== "get",
          begin,
        });
        for (const [place, one] of all.entries()) {
          if (one !== undefined) sequence.add(one, place);
          // More operations may be added while others are in flight.
          if (choose(4) === 0) sequence.startReady();
        }
        sequence.startReady();
        while (open.length > 0) finish(open[choose(open.length)]!);
        const real = [...all.keys()].filter((place) => all[place] !== undefined);
        expect([...done].sort((a, b) => a - b)).toEqual(real);
        for (const name of "abcd") {
          const own = done.filter((place) => keyOf(place) === name);
          expect(own).toEqual([...own].sort((a, b) => a - b));
        }
      },
    ),
  );
});

it("many operations on one key that fail synchronously do not overflow the stack", () => {
  const count = 100_000;
  let begun = 0;
  const sequence: KeyScheduler<number> = new KeyScheduler<number>({
    readsMax: 1,
    joins: () => false,
    begin: (task) => {
      begun += 1;
      sequence.finished(task);
    },
  });
  for (let i = 0; i < count; i++) sequence.add({ kind: "delete", key: Buffer.from("k") }, i);
  sequence.startReady();
  expect(begun).toBe(count);
});
