import { expect, it } from "vitest";
import { type ApiType, supportedClusterVersion } from "#proto";
import { balancingHoldMs } from "./model/balancing-hold.ts";
import { PlacementHarness } from "./testing/harness.ts";

type Operation = ApiType<"Operation">;

/** Cancels the rebalance that fills a fourth node, while automatic balancing is on. */
function cancelledAfter(runMs: number): { h: PlacementHarness; cancelled: Operation } {
  const h = new PlacementHarness({ defaultKeyspace: { shards: 8 }, version: supportedClusterVersion });
  h.cluster();
  h.adminOk("config.set", { changes: { rebalance_enabled: false, max_concurrent_moves: 1 } });
  h.join("n4");
  h.poll("a plan fills n4", () =>
    h.adminOk<ApiType<"Plan">>("rebalance", { dry_run: true }).steps.some(({ to }) => to === "n4"),
  );
  const { operation: id } = h.adminOk<ApiType<"Begun">>("rebalance");
  h.adminOk("config.set", { changes: { rebalance_enabled: true } });
  h.run(runMs);
  return { h, cancelled: h.adminOk<Operation>("operations.cancel", { id }) };
}

const heldUntil = (h: PlacementHarness): string | undefined =>
  h.adminOk<ApiType<"Cluster">>("cluster.get").balancing_held_until;
const balancingSince = (h: PlacementHarness, { id }: Operation): Operation[] =>
  h
    .adminOk<{ items: Operation[] }>("operations.list")
    .items.filter((one) => Number(one.id) > Number(id) && one.part_of === undefined)
    .filter(({ kind }) => ["move_replica", "transfer_leader", "rebalance"].includes(kind));

it("a cancel holds automatic balancing for the stated time, also under another leader of placement", {
  tags: ["slow"],
}, () => {
  const { h, cancelled } = cancelledAfter(0);
  const { finished_at: finishedAt = "", balancing_held_until: until = "" } = cancelled;
  expect(Date.parse(until) - Date.parse(finishedAt)).toBe(balancingHoldMs);
  h.run(10_000);
  const { name } = h.leader()!;
  h.crash(name);
  h.start(name);
  h.run(balancingHoldMs - 20_000);
  expect([heldUntil(h), balancingSince(h, cancelled)]).toEqual([expect.any(String), []]);
  h.poll("balancing resumes", () => balancingSince(h, cancelled).length > 0);
  expect(heldUntil(h)).toBeUndefined();
});

it("a new rebalance ends the hold", () => {
  const { h } = cancelledAfter(0);
  h.poll("a stable cluster", () => h.isStable);
  expect(heldUntil(h)).toBeDefined();
  expect(h.operation("rebalance")).toMatchObject({ state: "done" });
  expect(heldUntil(h)).toBeUndefined();
});

it.each([0, 100, 200])("after a cancel at %i ms, a move is done if and only if it took effect", (runMs) => {
  const { h, cancelled } = cancelledAfter(runMs);
  h.run(20_000);
  const { steps = [] } = h.adminOk<Operation>("operations.get", { id: cancelled.id });
  const moves = steps.filter(({ action }) => action === "move");
  expect(moves.map(({ state }) => state)).toEqual(
    moves.map(({ shard, to }) => (h.on(shard).includes(to) ? "done" : "cancelled")),
  );
});
