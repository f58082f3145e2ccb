import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import type { OperationRow, Step } from "../state/records.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { checkOperations, orderOf } from "./progress.ts";

/** Shard 1 on nodes 1 to 3, with a transfer from node 1 to node 2 that started `ageMs` ago. */
function transferring(ageMs: number, liveness: "up" | "suspect" | "down"): [Model, OperationRow] {
  const startedMicros = 1e12 - ageMs * 1_000;
  const row = operationOf({
    kind: "transfer_leader",
    steps: [{ kind: "transfer", to: 12 }],
    stepStartedMicros: startedMicros,
    startedMicros,
  });
  const model = modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
  const target = model.nodes.get(2);
  if (target !== undefined) Object.assign(target, { liveness, usable: liveness === "up" });
  return [model, row];
}

describe("a leader transfer to a node", () => {
  it.each([
    { name: "that is up is ordered", ageMs: 0, liveness: "up", ordered: true, fails: false },
    { name: "that is briefly silent waits", ageMs: 500, liveness: "suspect", ordered: false, fails: false },
    { name: "that stays silent fails", ageMs: 2_000, liveness: "suspect", ordered: false, fails: true },
    { name: "that is down fails at once", ageMs: 0, liveness: "down", ordered: false, fails: true },
  ] as const)("$name", ({ ageMs, liveness, ordered, fails }) => {
    const [model, row] = transferring(ageMs, liveness);
    expect(orderOf(model, row) !== undefined).toBe(ordered);
    const ended = fails ? [{ name: "operation.end", id: 5, state: "failed", detail: "n2 is not up" }] : [];
    expect(checkOperations(model)).toEqual(ended);
  });
});

it("a leader that is being removed waits for a successor, unless all others are unhealthy or down (R10, R39)", () => {
  const row = operationOf({
    kind: "move_replica",
    steps: [{ kind: "handOver", from: [11] }],
    stepStartedMicros: 1e12,
    startedMicros: 1e12,
  });
  const model = modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
  Object.assign(model.nodes.get(2) ?? {}, { reported: { ailment: "slow_disk" } });
  expect(checkOperations(model)).toEqual([]);
  Object.assign(model.nodes.get(3) ?? {}, { liveness: "down" });
  expect(checkOperations(model)).toEqual([{ name: "operation.advance", id: 5, at: 1 }]);
});

it("a transfer to a node that has begun to stop is cancelled, not failed (R35)", () => {
  const [model] = transferring(0, "up");
  Object.assign(model.nodes.get(2) ?? {}, { reported: { isStopping: true } });
  expect(checkOperations(model)).toMatchObject([{ name: "operation.end", state: "cancelled" }]);
});

it.each([
  { versionBytes: 0, fails: true },
  { versionBytes: 512 * 2 ** 20, fails: false },
])(
  "R142: after 100 s, a split with $versionBytes bytes of history fails: $fails",
  ({ versionBytes, fails }) => {
    const startedMicros = 1e12 - 100e6;
    const shards = [{ id: 1, on: [1, 2, 3] }];
    const expected = modelOf(3, shards).shards.get(1)!.descriptor.epoch;
    const steps: Step[] = [{ kind: "split", expected, boundaries: [Uint8Array.of(1)], children: [] }];
    const row = operationOf({ kind: "split", steps, stepStartedMicros: startedMicros, startedMicros });
    const model = modelOf(3, shards, { operations: [row] });
    Object.assign(model.shards.get(1)!.lead!, { versionBytes });
    expect(checkOperations(model)).toMatchObject(fails ? [{ state: "failed" }] : []);
  },
);

describe("a shard whose split's child has not committed an entry (R93)", () => {
  const swap = { kind: "conf", changes: [{ kind: "remove", id: 13 }], joint: true, added: [] } as const;
  const learner = { kind: "conf", changes: [{ kind: "learner", id: 14 }], joint: false, added: [] } as const;

  /** Shard 2 on `childNodes` has no leader. Shard 3 is the target of a merge. */
  function afterSplit(step: Step, childNodes: readonly number[], ageMs = 0): [Model, OperationRow] {
    const startedMicros = 1e12 - ageMs * 1_000;
    const times = { startedMicros, stepStartedMicros: startedMicros };
    const row = operationOf({ kind: "repair", steps: [step], target: 3, ...times });
    const specs = [
      { id: 1, on: [1, 2, 3] },
      { id: 2, on: childNodes },
      { id: 3, on: [1, 2, 3] },
    ];
    const model = modelOf(4, specs, { operations: [row] });
    for (const { descriptor } of model.shards.values()) Object.assign(descriptor.epoch, { version: 2 });
    Object.assign(model.shards.get(2) ?? {}, { lead: undefined, leader: undefined });
    return [model, row];
  }

  it.each([
    { name: "keeps its voters", step: swap, isOrdered: false },
    { name: "is not merged away", step: { kind: "freeze" } as const, isOrdered: false },
    { name: "may add a learner", step: learner, isOrdered: true },
  ])("$name", ({ step, isOrdered }) => {
    expect(orderOf(...afterSplit(step, [2, 1, 3])) !== undefined).toBe(isOrdered);
    // A leaderless shard on other nodes must not block a repair.
    expect(orderOf(...afterSplit(step, [2, 1, 4]))).toBeDefined();
  });

  it.each([
    { deleted: 3, working: [], isOrdered: true },
    // The child has its data, and will elect a leader.
    { deleted: 3, working: [21, 22], isOrdered: false },
    // The replica that leaves is on a node that may have the child's only rows.
    { deleted: 2, working: [], isOrdered: false },
  ])(
    "replaces a voter despite a lost child only if its node is deleted: %o",
    ({ deleted, working, isOrdered }) => {
      const [model, row] = afterSplit(swap, [1, 2, 3]);
      Object.assign(model.shards.get(2) ?? {}, { working: new Set(working) });
      const nodes = new Map([...model.nodes].filter(([id]) => id !== deleted));
      expect(orderOf({ ...model, nodes }, row) !== undefined).toBe(isOrdered);
    },
  );

  it("keeps a deleted node's voter while a node that is down may return with the child's data", () => {
    const [model, row] = afterSplit(swap, [1, 2, 3]);
    Object.assign(model.shards.get(2) ?? {}, { working: new Set() });
    Object.assign(model.nodes.get(2) ?? {}, { liveness: "down" });
    const nodes = new Map([...model.nodes].filter(([id]) => id !== 3));
    expect(orderOf({ ...model, nodes }, row)).toBeUndefined();
  });

  it("keeps its voters while the split is not recorded", () => {
    const model = modelOf(4, [{ id: 1, on: [1, 2, 3] }]);
    const lead = model.shards.get(1)?.lead;
    const descriptor = { ...lead?.descriptor, epoch: { version: 2, confVersion: 1 } };
    Object.assign(lead ?? {}, { descriptor });
    expect(orderOf(model, operationOf({ kind: "repair", steps: [swap] }))).toBeUndefined();
  });

  it("names the child when the step times out", () => {
    const [model] = afterSplit(swap, [1, 2, 3], 31_000);
    expect(checkOperations(model)).toMatchObject([
      { detail: expect.stringContaining("shard 2 has no leader") },
    ]);
  });
});

/** Shard 1 on nodes 1 to 3, with a move that has just started to wait for a replica to catch up. */
function copying(replicaId: number): Model {
  const nowMicros = 1e12;
  const row = operationOf({
    kind: "move_replica",
    steps: [{ kind: "caughtUp", replicas: [replicaId] }],
    stepStartedMicros: nowMicros,
    startedMicros: nowMicros,
  });
  return modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
}

it("a copy fails at once if the target's disk is full (R39)", () => {
  const model = copying(12);
  const shard = model.shards.get(1);
  Object.assign(shard?.descriptor.replicas[1] ?? {}, { role: "learner" });
  const behind = { replicaId: 12, lag: 9, active: true, state: "Snapshot" };
  if (shard?.lead !== undefined) Object.assign(shard.lead, { peers: [behind] });
  expect(checkOperations(model)).toEqual([]);
  Object.assign(model.nodes.get(2) ?? {}, { reported: { ailment: "no_space" } });
  const detail = "n2 has no disk space left";
  expect(checkOperations(model)).toEqual([{ name: "operation.end", id: 5, state: "failed", detail }]);
});

it("a copy fails at once if the target has another replica of the shard", () => {
  const model = copying(99);
  const descriptor = model.shards.get(1)?.descriptor;
  const replicas = [...(descriptor?.replicas ?? []), { replicaId: 99, nodeId: 2, role: "learner" }];
  Object.assign(descriptor ?? {}, { replicas });
  const detail = "n2 has another replica of the shard";
  expect(checkOperations(model)).toEqual([{ name: "operation.end", id: 5, state: "failed", detail }]);
});

it("no learner is ordered onto a node that has another replica of the shard", () => {
  const added = [{ replicaId: 99, nodeId: 2 }];
  const row = operationOf({
    kind: "repair",
    steps: [{ kind: "conf", changes: [{ kind: "learner", id: 99 }], joint: false, added }],
  });
  const model = modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
  expect(orderOf(model, row)).toBeUndefined();
  expect(checkOperations(model)).toMatchObject([{ detail: "n2 has another replica of the shard" }]);
});

it("R10: the removal of a learner ends at once if a cancelled move has promoted it", () => {
  const row = operationOf({
    kind: "remove_learner",
    steps: [{ kind: "conf", changes: [{ kind: "remove", id: 12 }], joint: false, added: [] }],
  });
  const model = modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
  Object.assign(model.shards.get(1)!.descriptor.replicas[1]!, { role: "incoming" });
  expect(orderOf(model, row)).toBeUndefined();
  expect(checkOperations(model)).toMatchObject([{ detail: "an earlier operation has changed the voters" }]);
});

describe("a move to n4 whose nodes fall silent (R107)", () => {
  const steps: readonly Step[] = [
    { kind: "turn" },
    { kind: "caughtUp", replicas: [14] },
    { kind: "handOver", from: [11] },
    { kind: "conf", changes: [{ kind: "voter", id: 14 }], joint: true, added: [] },
  ];

  function silent(nodes: readonly number[], silentMs: number, at: number): [Model, OperationRow] {
    const move = { from: 1, to: 4, bytes: 0 };
    const row = operationOf({ kind: "move_replica", steps, at, move, stepStartedMicros: 1e12 });
    const model = modelOf(4, [{ id: 1, on: [1, 2, 3] }], { operations: [row] });
    const { descriptor } = model.shards.get(1)!;
    const learner = { replicaId: 14, nodeId: 4, role: "learner" };
    Object.assign(descriptor, { replicas: [...descriptor.replicas, learner] });
    const reported = { lastSeenMs: model.nowMs - silentMs };
    for (const id of nodes) Object.assign(model.nodes.get(id)!, { liveness: "suspect", reported });
    return [model, row];
  }

  it.each([0, 1, 2, 3])("outlasts a restart of the target at step %i, but no longer silence", (at) => {
    const failure = [{ state: "failed", detail: "n4 has stopped reporting" }];
    expect(checkOperations(silent([4], 19_000, at)[0])).not.toMatchObject(failure);
    expect(checkOperations(silent([4], 20_000, at)[0])).toMatchObject(failure);
  });

  it("promotes no silent learner", () => {
    expect(orderOf(...silent([], 0, 3))).toBeDefined();
    expect(orderOf(...silent([4], 3_000, 3))).toBeUndefined();
  });

  it.each([
    { name: "continues without its source", nodes: [1], want: [] },
    { name: "fails without a quorum", nodes: [1, 2], want: [{ state: "failed" }] },
  ])("$name", ({ nodes, want }) => {
    const [model] = silent(nodes, 20_000, 1);
    Object.assign(model.shards.get(1)!, { leader: undefined, lead: undefined });
    expect(checkOperations(model)).toMatchObject(want);
  });
});

describe("a slow copy", () => {
  const gibibyte = 2 ** 30;
  // 1 GiB at 1 MiB/s takes 1,024 s, or 8 times as long when the copy yields to user traffic.
  const fullRateS = 1_024;
  it.each([
    { name: "may yield to user traffic", ageS: 8 * fullRateS, fails: false },
    { name: "may also share its rate with another copy", ageS: 16 * fullRateS, fails: false },
    { name: "times out eventually", ageS: 40 * fullRateS, fails: true },
  ])("$name", ({ ageS, fails }) => {
    const startedMicros = 1e12 - ageS * 1e6;
    const row = operationOf({
      kind: "move_replica",
      steps: [{ kind: "caughtUp", replicas: [12] }],
      move: { from: 3, to: 2, bytes: gibibyte },
      stepStartedMicros: startedMicros,
      startedMicros,
    });
    const settings = { move_bytes_per_s: 2 ** 20 };
    const model = modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations: [row], settings });
    const behind = { replicaId: 12, lag: 9, active: true, state: "Snapshot" };
    const shard = model.shards.get(1);
    if (shard?.lead !== undefined) Object.assign(shard.lead, { peers: [behind] });
    expect(checkOperations(model)).toMatchObject(fails ? [{ name: "operation.end", state: "failed" }] : []);
  });
});
