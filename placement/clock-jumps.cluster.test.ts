// @module-tag slow
import { expect, it } from "vitest";
import type { OperationRow } from "./state/records.ts";
import { PlacementHarness } from "./testing/harness.ts";

const dayMicros = 86_400_000_000;

/** Starts a merge whose source never reports its freeze, so that the step times out. */
function freezing(): { h: PlacementHarness; row: () => OperationRow | undefined } {
  const h = new PlacementHarness({ defaultKeyspace: { shards: 4, partition: "range" } });
  h.cluster();
  h.run(5_000);
  const { operation: id } = h.adminOk<{ operation: string }>("shards.merge", { id: 1, with: 2 });
  const row = (): OperationRow | undefined => h.leader()?.placement.model?.state.operations.get(Number(id));
  h.until("the freeze", () => row()?.steps[row()?.at ?? 0]?.kind === "freeze");
  return { h, row };
}

it.each([
  { what: "the leader's clock jumps back", who: "leader", days: -3 },
  { what: "the leader's clock jumps ahead", who: "leader", days: 3 },
  { what: "all clocks jump back", who: "all", days: -3 },
  { what: "all clocks jump ahead", who: "all", days: 3 },
  { what: "all clocks were ahead until now", who: "healed", days: 3 },
] as const)("a step times out neither early nor late: $what (R25)", ({ who, days }) => {
  const { h, row } = freezing();
  const leader = h.leader()?.name ?? "";
  const jumping = who === "leader" ? [leader] : [...h.nodes.keys()];
  for (const name of jumping) h.wallSkewMicros.set(name, days * dayMicros);
  h.run(1_000);
  if (who === "healed") {
    // Write an entry while the clocks are ahead, so that the log's timestamp stays ahead.
    h.adminOk("config.set", { changes: { split_qps: 5_000 } });
    for (const name of jumping) h.wallSkewMicros.delete(name);
  }
  h.run(2_500);
  expect(row()?.rollback).toBeUndefined();
  // A leader with a skewed clock steps down, and the next leader restarts the timeout.
  h.until("the rollback", () => row()?.rollback !== undefined, 10_000);
});

it("a step times out after a change to a placement leader whose clock is days behind", () => {
  const { h, row } = freezing();
  const first = h.leader()?.name ?? "";
  for (const name of h.nodes.keys()) if (name !== first) h.wallSkewMicros.set(name, -2 * dayMicros);
  h.crash(first);
  h.until("another leader", () => h.leader() !== undefined);
  h.until("the rollback", () => row()?.rollback !== undefined, 10_000);
});
