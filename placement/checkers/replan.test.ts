import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import { evacuateFullDisks } from "../schedulers/balance-replicas.ts";
import type { JobRow, Task } from "../state/records.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { checkJobs, newTask } from "./jobs.ts";

const task: Task = { ...newTask, action: "move", shard: 1, from: 3, to: 4, reason: "", bytes: 0 };
const disk = { diskFreeBytes: 5e11, diskTotalBytes: 1e12, replicas: new Map() };

/** Four shards on n1 to n3, and a job that moves one from n3 to n4. Each letter is the zone of a node. */
function planned(kind: JobRow["kind"], zones = "abcde", parts: Parameters<typeof modelOf>[2] = {}): Model {
  const shards = [1, 2, 3, 4].map((id) => ({ id, on: [1, 2, 3] }));
  const model = modelOf(zones.length, shards, { ...parts, labels: (id) => ({ zone: zones.charAt(id - 1) }) });
  for (const node of model.nodes.values()) Object.assign(node, { reported: disk });
  for (const { id, descriptor } of model.shards.values()) model.state.shards.set(id, { descriptor });
  const job = { id: 7, node: 3, plan: "p", reason: "", shards: [], total: 1, startedMicros: 0 };
  model.state.jobs.set(7, { ...job, kind, tasks: [task], state: "running" });
  return model;
}

const silentFor = (ms: number) => ({
  usable: false,
  liveness: "suspect",
  reported: { ...disk, lastSeenMs: 1e6 - ms },
});
const faults = {
  "low on space": { reported: { ...disk, ailment: "low_space" } },
  "nearly full": { reported: { ...disk, diskFreeBytes: 12e10 } },
  slow: { reported: { ...disk, ailment: "slow_disk" } },
  silent: silentFor(20_000),
  skewed: { usable: false, clockBad: true },
  damaged: { usable: false, damage: "a table is corrupt" },
  draining: { usable: false, row: { membership: "draining" } },
  leaving: { usable: false, row: { membership: "decommissioning" } },
  "in another replica's zone": { row: { labels: { zone: "a" } } },
};

function withFault(model: Model, fault: object, id = 4): Model {
  const node = model.nodes.get(id)!;
  Object.assign(node, fault, { row: { ...node.row, ...Reflect.get(fault, "row") } });
  return model;
}

describe.each(["decommission", "rebalance", "scatter"] as const)("a %s (R107)", (kind) => {
  it.each(Object.entries(faults))("replaces a target that is %s", (_, fault) => {
    const begun = { move: { from: 3, to: 5 }, job: 7, task: 0 };
    expect(checkJobs(withFault(planned(kind), fault))).toMatchObject([begun]);
  });

  it("waits for a target that may be restarting", () => {
    // Only the shards that have no task yet go elsewhere.
    const others = { name: "job.extend", tasks: [2, 3, 4].map((shard) => ({ shard, to: 5 })) };
    const commands = checkJobs(withFault(planned(kind), silentFor(19_000)));
    expect(commands).toMatchObject(kind === "decommission" ? [others] : []);
  });

  it("keeps its plan if all nodes share one full disk", () => {
    const model = planned(kind);
    for (const id of model.nodes.keys()) withFault(model, { reported: { ...disk, diskFreeBytes: 8e10 } }, id);
    withFault(model, { row: { weight: 2 } }, 5);
    expect(checkJobs(model)).toMatchObject([{ move: { to: 4 } }]);
  });

  it.each([
    { idleMs: 19_000, want: [] },
    { idleMs: 20_000, want: [{ state: "failed", detail: "n4 has an unhealthy disk (slow_disk)" }] },
  ])("gives up a task without any target only after 20 s: $idleMs ms", ({ idleMs, want }) => {
    const finishedMicros = 1e12 - idleMs * 1_000;
    const operations = [operationOf({ kind: "move_replica", job: 7, state: "done", finishedMicros })];
    expect(checkJobs(withFault(planned(kind, "abcd", { operations }), faults.slow))).toMatchObject(want);
  });

  it("gives up a shard without a quorum", () => {
    const model = planned(kind);
    for (const id of [1, 2]) withFault(model, faults.silent, id);
    Object.assign(model.shards.get(1)!, { leader: undefined });
    expect(checkJobs(model)).toMatchObject([{ detail: expect.stringContaining("no quorum") }]);
  });

  it("does not keep a full disk from being relieved (R39)", () => {
    const model = withFault(planned(kind), faults["low on space"], 2);
    expect(evacuateFullDisks(model)).toMatchObject([{ move: { from: 2 } }]);
  });
});

it("a decommission gives up a zone only when its target there is down", () => {
  const model = withFault(planned("decommission", "abcca"), faults.silent);
  expect(checkJobs(model)).toEqual([]);
  expect(checkJobs(withFault(model, { liveness: "down" }))).toMatchObject([{ move: { to: 5 } }]);
});

it("a rebalance takes no target that balancing would empty again", () => {
  const model = withFault(planned("rebalance"), { row: { weight: 0.1 } }, 5);
  expect(checkJobs(withFault(model, faults.silent))).toMatchObject([{ name: "job.task", state: "failed" }]);
});

it("a job skips the tasks of shards that no longer exist, a few in each pass", () => {
  const model = planned("rebalance");
  const tasks = Array.from({ length: 10_000 }, (_, i) => ({ ...task, shard: 100 + i }));
  Object.assign(model.state.jobs.get(7)!, { tasks });
  expect(checkJobs(model)).toMatchObject(new Array(64).fill({ name: "job.task", state: "done" }));
});
