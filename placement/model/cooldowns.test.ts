import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { finishedOperationsMax } from "../state/apply/operations.ts";
import { RecentMoves } from "../state/recent-moves.ts";
import type { OperationRow } from "../state/records.ts";
import { MachineFixture } from "../testing/machine-fixture.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { recentOperations } from "./cooldowns.ts";
import { Eligibility, targetsFor } from "./eligibility.ts";
import type { Model } from "./model.ts";

const move = { from: 1, to: 4, bytes: 0 };

it("R39: any number of transfers leaves the cooldown of a failed move, also for a later leader", () => {
  // This member only applies the log. It has observed no report, like one that is elected afterwards.
  const fixture = new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });
  const { machine } = fixture;
  const run = (kind: OperationRow["kind"], state: "done" | "failed"): void => {
    const id = machine.state.counters.operation;
    const begin = { name: "operation.begin", kind, group: 0, reason: "", steps: [] } as const;
    fixture.entry([
      kind === "move_replica" ? { ...begin, move } : begin,
      { name: "operation.end", id, state, detail: "" },
    ]);
  };
  run("move_replica", "failed");
  for (let count = 0; count < finishedOperationsMax; count++) run("transfer_leader", "done");
  expect([...machine.state.operations.values()].filter(({ state }) => state === "failed")).toEqual([]);
  const after = (ms: number): Model => ({
    ...modelOf(4, []),
    recent: machine.recent,
    nowMs: new VirtualClock().nowMs() + ms,
  });
  expect([...targetsFor(after(59_000), "balancedReplica")]).toEqual([1, 2, 3]);
  expect(new Eligibility(after(59_000)).obstaclesTo("balancedReplica")).toMatchObject([
    { name: "n4", state: "has just failed to receive a replica" },
  ]);
  expect([...targetsFor(after(59_000), "repairedReplica")]).toEqual([1, 2, 3, 4]);
  expect([...targetsFor(after(60_000), "balancedReplica")]).toEqual([1, 2, 3, 4]);
});

it("a restarted member dates the stored rows by the log, and counts one from the future as new", () => {
  const { wallMicros } = modelOf(1, []);
  const operations = [30_000, 700_000, -1e9].map((agoMs, id) =>
    operationOf({ id, kind: "move_replica", state: "done", finishedMicros: wallMicros - 1_000 * agoMs }),
  );
  const recent = recentOperations(modelOf(1, [], { operations }), "replicas");
  expect(recent.map(({ row, ageMs }) => [row.id, ageMs])).toEqual([
    [0, 30_000],
    [2, 0],
  ]);
});

it("the record drops what has expired", () => {
  const recent = new RecentMoves(modelOf(1, []).state, new VirtualClock());
  for (const atMs of [0, 1_000, 60_500]) {
    recent.add(operationOf({ kind: "transfer_leader", state: "done" }), atMs);
    recent.addDeparture(atMs, 1, atMs);
  }
  expect(recent.operationsAfter("leaders", -1).map(({ endedMs }) => endedMs)).toEqual([1_000, 60_500]);
  expect([recent.departureMs(0, 1), recent.departureMs(1_000, 1)]).toEqual([undefined, 1_000]);
});
