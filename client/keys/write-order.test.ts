import { expect, it } from "vitest";
import type { Caller } from "../requests/caller.ts";
import { WriteEntry } from "./write-order.ts";

const newCaller = () => ({}) as Caller;
const waiting = (entries: readonly WriteEntry[]) => entries.map(({ mustWait }) => Number(mustWait)).join("");

it("R122: a write waits for the earlier ones of all its keys, except those of its kind", () => {
  const caller = newCaller();
  const entries = [["a"], ["b"], ["a", "b"], ["a"], ["a"], ["c"]].map(
    (ids, i) => new WriteEntry(caller, ids, i === 3 || i === 4 ? "increment" : undefined),
  );
  const states = entries.slice(0, 3).map(({ leave }) => {
    const before = waiting(entries);
    leave();
    return before;
  });
  expect([...states, waiting(entries)]).toEqual(["001110", "001110", "000110", "000000"]);
});

it("R122: a write that gives up lets no later one pass an earlier one", () => {
  const caller = newCaller();
  const [first, second, third] = [0, 1, 2].map(() => new WriteEntry(caller, ["a"]));
  second!.leave();
  expect(third!.mustWait).toBe(true);
  first!.leave();
  third!.leave();
  expect([third!.mustWait, new WriteEntry(caller, ["a"]).mustWait]).toEqual([false, false]);
});

it("R122: a batch ends at a write without an offer, and a later increment waits for all of it", () => {
  const caller = newCaller();
  const entries = [undefined, undefined, "increment"].map(
    (kind) => new WriteEntry<number>(caller, ["a"], kind),
  );
  for (const [write, entry] of entries.entries()) entry.offer = { write, bytes: 1 };
  entries[0]!.leave();
  const later = new WriteEntry(caller, ["a"], "increment");
  expect(entries[2]!.taken).toEqual({ batch: { writes: [1, 2] }, index: 1 });
  entries[2]!.leave();
  expect(later.mustWait).toBe(true);
  entries[1]!.leave();
  expect([later.mustWait, later.taken]).toEqual([false, undefined]);
});
