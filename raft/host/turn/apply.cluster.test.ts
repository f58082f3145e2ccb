import { expect, it } from "vitest";
import type { OverlayBatch } from "#storage";
import { HostHarness } from "../testing/harness.ts";

it("R115: a turn ends after it has read its share, and the groups that it has passed over go first", () => {
  /** The groups that each turn has applied an entry of. A turn has one batch. */
  const turns = new Map<OverlayBatch, number[]>();
  const row = Buffer.from("large");
  const value = Buffer.alloc(16 * 2 ** 20);
  const h = new HostHarness({
    nodes: 1,
    onMachine: (_, group, machine) => {
      const apply = machine.apply.bind(machine);
      machine.apply = (entry, tx) => {
        turns.set(tx, [...(turns.get(tx) ?? []), group]);
        tx.put("data", row, value);
        tx.get("data", row);
        tx.delete("data", row);
        return apply(entry, tx);
      };
    },
  });
  const groups = [1, 2, 3, 4, 5];
  for (const group of groups) h.create(group, [1]);
  h.until("all have leaders", () => groups.every((group) => h.leaderOf(group) === 1));
  let applied = 0;
  const propose = (group: number, times: number): void =>
    h.host(1).propose(group, Buffer.from("x"), () => {
      applied += 1;
      if (times > 1) propose(group, times - 1);
    });
  for (const group of groups) propose(group, 3);
  h.until("all are applied", () => applied === 15);
  const order = [...turns.values()];
  expect(Math.max(...order.map(({ length }) => length))).toBe(2);
  expect(order.flat().slice(0, 5).sort()).toEqual(groups);
});
