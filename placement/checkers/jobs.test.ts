import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import type { Task } from "../state/records.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { checkJobs, newTask } from "./jobs.ts";

const task: Task = { ...newTask, action: "transfer_leader", shard: 1, from: 1, to: 4, reason: "", bytes: 0 };

/** Shard 1 on these nodes, and a rebalance job that transfers its leader to node 4. */
function rebalancing(on: readonly number[]): Model {
  const model = modelOf(4, [{ id: 1, on }]);
  model.state.jobs.set(7, {
    id: 7,
    kind: "rebalance",
    reason: "",
    shards: [],
    total: 1,
    tasks: [task],
    state: "running",
    startedMicros: 0,
  });
  return model;
}

/** Adds a running move from node 3 to node 4. */
function moving(model: Model): Model {
  const operation = operationOf({
    id: 6,
    kind: "move_replica",
    steps: [{ kind: "caughtUp", replicas: [14] }],
    move: { from: 3, to: 4, bytes: 0 },
  });
  const shard = model.shards.get(1);
  if (shard !== undefined) Object.assign(shard, { operation });
  return model;
}

/** A job that moves shard 1 from node 3 to node 4. */
function toMove(on: readonly number[]): Model {
  const model = rebalancing(on);
  const job = model.state.jobs.get(7);
  if (job !== undefined) model.state.jobs.set(7, { ...job, tasks: [{ ...task, action: "move", from: 3 }] });
  return model;
}

describe("a task whose move another operation has started", () => {
  it.each([
    { phase: "the new replica does not exist yet", on: [1, 2, 3] },
    { phase: "both replicas exist", on: [1, 2, 3, 4] },
    { phase: "the old replica has left the membership, and is being destroyed", on: [1, 2, 4] },
  ])("waits while $phase", ({ on }) => {
    expect(checkJobs(moving(toMove(on)))).toEqual([]);
  });

  it("is done after that move has succeeded", () => {
    expect(checkJobs(toMove([1, 2, 4]))).toMatchObject([{ name: "job.task", state: "done" }]);
  });

  it.each([
    { on: [1, 2], detail: "n3 no longer has a replica of the shard" },
    { on: [1, 3, 4], detail: "n4 already has a replica of the shard" },
  ])("fails when the shard is on $on", ({ on, detail }) => {
    expect(checkJobs(toMove(on))).toMatchObject([{ name: "job.task", state: "failed", detail }]);
  });
});

it("a failed rebalance reports the reason", () => {
  const model = toMove([1, 2, 3]);
  const job = model.state.jobs.get(7);
  const failed = { ...task, state: "failed", detail: "n3 is down" } as const;
  if (job !== undefined) model.state.jobs.set(7, { ...job, tasks: [failed] });
  expect(checkJobs(model)).toEqual([
    {
      name: "job.end",
      id: 7,
      state: "failed",
      detail: "1 of 1 step failed, for example shard 1: n3 is down",
    },
  ]);
});

describe("a leader transfer to a node whose replica is also planned", () => {
  it("waits while the replica is being moved", () => {
    expect(checkJobs(moving(rebalancing([1, 2, 3])))).toEqual([]);
  });

  it("starts after the replica has arrived", () => {
    expect(checkJobs(rebalancing([1, 2, 4]))).toMatchObject([
      { name: "operation.begin", kind: "transfer_leader", group: 1, job: 7 },
    ]);
  });

  it("fails if the replica never arrived", () => {
    expect(checkJobs(rebalancing([1, 2, 3]))).toMatchObject([{ name: "job.task", id: 7, state: "failed" }]);
  });
});
