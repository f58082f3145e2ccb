import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type EntryWaiter, Waiters } from "./waiters.ts";

const waiter = (index: number, term: number): EntryWaiter => ({ index, term, done: [] });
const at = ({ index, term }: EntryWaiter): string => `${index}@${term}`;

describe("waiters", () => {
  it("of two terms at one index are both kept until that index is applied", () => {
    const waiters = new Waiters();
    waiters.add(waiter(22, 5));
    waiters.add(waiter(22, 7));
    // The entry of term 5 was overwritten here, survived on another node, and eventually committed.
    const { applied, dropped } = waiters.settle(22, 5);
    expect(applied && at(applied)).toBe("22@5");
    expect(dropped.map(at)).toEqual(["22@7"]);
    expect(waiters.size).toBe(0);
  });

  it("of an older term are dropped as soon as an entry of a newer term is applied", () => {
    const waiters = new Waiters();
    waiters.add(waiter(20, 5));
    waiters.add(waiter(25, 5));
    waiters.add(waiter(21, 6));
    expect(waiters.settle(20, 6).dropped.map(at)).toEqual(["20@5", "25@5"]);
    expect(waiters.settle(21, 6).applied).toBeDefined();
    expect(waiters.size).toBe(0);
  });

  it("covered by a snapshot have an unknown outcome", () => {
    const waiters = new Waiters();
    for (const index of [20, 21, 22, 23]) waiters.add(waiter(index, 5));
    waiters.add(waiter(24, 6));
    const { unknown, dropped } = waiters.settleBySnapshot(21, 6);
    expect(unknown.map(at)).toEqual(["20@5", "21@5"]);
    expect(dropped.map(at)).toEqual(["22@5", "23@5"]);
    expect(waiters.takeAll().map(at)).toEqual(["24@6"]);
  });

  it("are each resolved once, correctly and promptly, for any terms", async () => {
    const waits = fc.array(fc.tuple(fc.integer({ min: 1, max: 12 }), fc.integer({ min: 1, max: 5 })), {
      maxLength: 12,
    });
    const rises = fc.array(fc.nat(2), { minLength: 12, maxLength: 12 });
    await fc.assert(
      fc.property(waits, rises, (list, steps) => {
        const waiters = new Waiters();
        const all = [...new Map(list.map(([i, t]) => [`${i}@${t}`, waiter(i, t)])).values()];
        for (const one of all) waiters.add(one);
        const outcomes = new Map<string, string>();
        const resolve = (one: EntryWaiter, what: string): void => {
          expect(outcomes.has(at(one))).toBe(false);
          outcomes.set(at(one), what);
        };
        let term = 1;
        const log: number[] = [];
        for (const [i, rise] of steps.entries()) {
          term += rise;
          log.push(term);
          const { applied, dropped } = waiters.settle(i + 1, term);
          if (applied !== undefined) resolve(applied, "applied");
          for (const one of dropped) resolve(one, "dropped");
          for (const one of all) if (one.term < term) expect(outcomes.has(at(one))).toBe(true);
        }
        for (const one of all) {
          expect(outcomes.get(at(one))).toBe(log[one.index - 1] === one.term ? "applied" : "dropped");
        }
      }),
    );
  });
});
