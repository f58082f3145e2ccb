import { expect, it } from "vitest";
import type { Entry } from "#raft/core";
import type { Engine, OverlayBatch } from "#storage";
import { HostHarness, withLeaders } from "../testing/harness.ts";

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

it.each([
  { rows: "in memory", missShare: 0 },
  { rows: "on disk", missShare: 1 },
])("R115: a follower that is behind by many slices of small rows $rows applies few in a turn", (disk) => {
  const [slices, sliceRows] = [200, 200];
  const keyOf = (row: number) => Buffer.from(`row${String(row).padStart(6, "0")}`);
  const rangeOf = (slice: number) =>
    ({ family: "data", start: keyOf(slice * sliceRows), end: keyOf(slices * sliceRows) }) as const;
  const sliceOf = ({ data }: Entry) => Number(/slice (\d+)/.exec(Buffer.from(data).toString("latin1"))?.[1]);
  const turns = new Map<OverlayBatch, number>();
  let [follower, scannedRows] = [0, 0];
  const h = withLeaders({
    coldReads: () => ({ missShare: disk.missShare, delayMsMax: 1 }),
    onMachine: (node, _, machine) => {
      const apply = machine.apply.bind(machine);
      const prefetch = (entry: Entry, tx: OverlayBatch) => {
        if (node === follower) tx.preloadPage(rangeOf(sliceOf(entry)), { limit: sliceRows });
      };
      Object.assign(machine, { prefetch });
      machine.apply = (entry, tx) => {
        if (node !== follower) return apply(entry, tx);
        scannedRows += tx.scan(rangeOf(sliceOf(entry)), { limit: sliceRows }).rows.length / 2;
        turns.set(tx, (turns.get(tx) ?? 0) + 1);
        return apply(entry, tx);
      };
    },
  });
  follower = ((h.leaderOf(1) ?? 0) % 3) + 1;
  h.crash(follower, "all");
  for (let slice = 0; slice < slices; slice++) expect(h.put(1, `slice ${slice}`)).toBe("applied");
  h.boot(follower);
  const engine = h.engines.get(follower) as Engine;
  const batch = engine.batch();
  for (let row = 0; row < slices * sliceRows; row++) batch.put("data", keyOf(row), Buffer.from("v"));
  engine.write(batch, { sync: false }, () => {});
  const readsAtStart = { ...engine.fetches.reads };
  h.until("the follower has caught up", () => scannedRows === slices * sliceRows);
  expect(Math.max(...turns.values())).toBeGreaterThan(1);
  expect(Math.max(...turns.values()) * sliceRows).toBeLessThan(2_500);
  // A fetch for more entries than its turn applies would read their rows again.
  expect(engine.fetches.reads.background - readsAtStart.background).toBeLessThan(1.5 * slices);
  expect(engine.fetches.reads.blocking).toBe(readsAtStart.blocking);
});
