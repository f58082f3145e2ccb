import { describe, expect, it } from "vitest";
import { checkJobs, newTask } from "../checkers/jobs.ts";
import { checkRepair } from "../checkers/repair.ts";
import { plan } from "../leader/schedule.ts";
import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { balanceReplicas } from "../schedulers/balance-replicas.ts";
import { planDecommission } from "../schedulers/plans.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow, Step } from "../state/records.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { MoveLimiter } from "./move-limiter.ts";

const steps: readonly Step[] = [
  { kind: "conf", changes: [{ kind: "learner", id: 99 }], joint: false, added: [] },
  { kind: "caughtUp", replicas: [99] },
  { kind: "handOver", from: [] },
];
/** Node 9 is in no model, and so counts as deleted. */
const degraded = [1, 2, 9];
const whole = [1, 2, 3];

/** The first shard is copying its replica from n2 to n4. Each node may run one move. */
function copying(shards: readonly number[][], parts: Partial<OperationRow> = {}, zones?: string): Model {
  const move = { from: 2, to: 4, bytes: 0 };
  const operation = operationOf({
    kind: "move_replica",
    steps,
    at: 1,
    move,
    stepStartedMicros: 1e12,
    ...parts,
  });
  const model = modelOf(
    zones?.length ?? 4,
    shards.map((on, at) => ({ id: at + 1, on })),
    {
      operations: [operation],
      settings: { max_concurrent_moves: 1 },
      labels: (node) => (zones === undefined ? {} : { zone: zones.charAt(node - 1) }),
      voters: whole,
    },
  );
  for (const node of model.nodes.values())
    Object.assign(node, { reported: { info: node.row, diskFreeBytes: 1e12, replicas: new Map() } });
  const { descriptor } = Object.assign(model.shards.get(1)!, { operation });
  Object.assign(descriptor, {
    replicas: [...descriptor.replicas, { replicaId: 99, nodeId: 4, role: "learner" }],
  });
  return model;
}

function passOf(model: Model): readonly Command[] {
  const pass = plan(model);
  for (let step = pass.next(); ; step = pass.next()) if (step.done === true) return step.value;
}

describe("the limit of moves (R107)", () => {
  const sources = { balancing: 2, decommission: 3, repair: 9 };
  it.each([
    { running: "balancing", at: 1, admitted: ["decommission", "repair"] },
    { running: "decommission", at: 1, admitted: ["repair"] },
    { running: "repair", at: 1, admitted: [] },
    { running: "repair", at: 2, admitted: ["balancing", "decommission", "repair"] },
  ] as const)("admits $admitted beside $running at step $at", ({ running, at, admitted }) => {
    const model = copying([whole], { at, move: { from: sources[running], to: 4, bytes: 0 } });
    Object.assign(model.nodes.get(3)!.row, { membership: "decommissioning" });
    const found = Object.entries(sources).filter(([, from]) =>
      new MoveLimiter(model).has({ from, to: 4, bytes: 0 }),
    );
    expect(found.map(([name]) => name)).toEqual(admitted);
  });
});

describe("a repair (R107)", () => {
  const cancel = { name: "operation.end", id: 5, state: "cancelled" };

  it("takes over the learner of the shard's move", () => {
    const commands = complete(checkRepair(copying([degraded])));
    expect(commands).toMatchObject([cancel, { kind: "repair", move: { from: 9, to: 4 } }]);
    expect(commands[1]).toHaveProperty("steps.0", { kind: "caughtUp", replicas: [99] });
  });

  it("cancels the move if its learner is in the wrong zone", () => {
    expect(complete(checkRepair(copying([degraded], {}, "abcb")))).toMatchObject([cancel]);
  });

  it.each([undefined, "abcb"])("does not fail the rebalance whose move it cancels (zones %s)", (zones) => {
    const model = copying([degraded], {}, zones);
    const { detail } = complete(checkRepair(model))[0] as { detail: string };
    const task = { ...newTask, state: "failed", shard: 1, from: 2, to: 4, reason: "", bytes: 0 } as const;
    const endWithFailedTransfer = (shard: number) => {
      const tasks = [
        { ...task, action: "move", detail },
        { ...task, action: "transfer_leader", shard },
      ] as const;
      const job = { id: 7, reason: "", shards: [], total: 2, tasks, startedMicros: 0 };
      model.state.jobs.set(7, { ...job, kind: "rebalance", state: "running" });
      return checkJobs(model);
    };
    expect(endWithFailedTransfer(1)).toMatchObject([
      { state: "done", detail: "2 of 2 steps skipped for more urgent moves" },
    ]);
    expect(endWithFailedTransfer(2)).toMatchObject([{ state: "failed", detail: "1 of 2 steps failed" }]);
  });

  it.each([0, 2])("leaves the move alone at step %i, when the members may be changing", (at) => {
    expect(complete(checkRepair(copying([degraded], { at })))).toEqual([]);
  });

  it("starts in the pass that advances another operation, unless its own shard has changed", () => {
    const model = copying([whole, degraded], { at: 2 });
    expect(passOf(model)).toMatchObject([{ name: "operation.advance" }, { kind: "repair", group: 2 }]);
    const lead = model.shards.get(2)!.lead!;
    Object.assign(lead, { descriptor: { ...lead.descriptor, epoch: { version: 1, confVersion: 2 } } });
    expect(passOf(model)).toMatchObject([{ name: "shards.report" }, { name: "operation.advance" }]);
  });

  it("pauses balancing", () => {
    const shards = Array.from({ length: 8 }, () => whole);
    expect(complete(balanceReplicas(copying(shards, { at: 2 })))).not.toEqual([]);
    expect(complete(balanceReplicas(copying(shards, { at: 2, kind: "repair" })))).toEqual([]);
  });
});

it("a decommission redirects a background move, but plans for the end of a requested one (R107)", () => {
  expect(planDecommission(copying([whole]), 3).steps).toMatchObject([{ from: 3, to: 4 }]);
  const requested = copying([whole], { steps: [{ kind: "turn" }, ...steps], at: 2 });
  expect(planDecommission(requested, 3).steps).toMatchObject([{ from: 3, to: 2 }]);
});
