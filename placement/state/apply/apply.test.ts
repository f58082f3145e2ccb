import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { encode } from "#proto";
import { MachineFixture } from "../../testing/machine-fixture.ts";
import type { Command, CommandResult } from "../commands.ts";
import { orphanReason } from "../machine.ts";
import type { Step } from "../records.ts";
import { emptyState } from "../state.ts";
import { loadState, Tables } from "../tables.ts";
import { idempotencyRowsMax } from "./apply.ts";

class Replica extends MachineFixture {
  constructor() {
    super({ shards: 4, replicas: 3, partition: "hash" });
  }
}

function join(node: string, nonce: string, supports = 1): Command {
  return { name: "node.join", nonce, node, http: `${node}:1`, labels: {}, version: "1", supports };
}

function keyspace(placements: readonly (readonly number[])[]): Command {
  const bounds = [
    new Uint8Array(0),
    ...placements.slice(1).map((_, i) => Uint8Array.of(i + 1)),
    new Uint8Array(0),
  ];
  return {
    name: "keyspace.create",
    keyspace: "default",
    partition: "hash",
    slots: 256,
    replicas: 3,
    bounds,
    placements,
    reason: "test",
  };
}

function threeNodes(): Replica {
  const replica = new Replica();
  replica.entry([join("n2", "b"), join("n3", "c")]);
  return replica;
}

describe("joining", () => {
  it("the same nonce gets the same id, and ids are never reused", () => {
    const r = new Replica();
    expect(r.one(join("n2", "b"))).toEqual({ ok: true, value: 2 });
    expect(r.one(join("n2", "b"))).toEqual({ ok: true, value: 2 });
    expect(r.one(join("n3", "c"))).toEqual({ ok: true, value: 3 });
  });

  it("rejects a taken name for a different data directory (R1)", () => {
    const r = new Replica();
    expect(r.one(join("n1", "other"))).toMatchObject({ ok: false });
    expect(r.one(join("Bad Name", "x"))).toMatchObject({ ok: false });
    expect(r.machine.state.nodes.size).toBe(1);
  });
});

describe("creating a keyspace", () => {
  it("assigns ids, epochs and a first leader, and rejects a duplicate name", () => {
    const r = threeNodes();
    expect(
      r.one(
        keyspace([
          [2, 1, 3],
          [3, 1, 2],
        ]),
      ),
    ).toEqual({ ok: true, value: 1 });
    const [first, second] = [...r.machine.state.shards.values()];
    expect(first?.descriptor.epoch).toEqual({ version: 1, confVersion: 1 });
    expect(first?.creation?.leader).toBe(first?.descriptor.replicas[0]?.replicaId);
    expect(first?.descriptor.replicas.map((x) => x.nodeId)).toEqual([2, 1, 3]);
    const ids = [first, second].flatMap((s) => s?.descriptor.replicas.map((x) => x.replicaId) ?? []);
    expect(new Set(ids).size).toBe(6);
    expect(r.one(keyspace([[1, 2, 3]]))).toMatchObject({ ok: false });
  });

  it.each([
    { name: "a node twice", placements: [[1, 1, 2]] },
    { name: "an unknown node", placements: [[1, 2, 9]] },
    { name: "too few nodes", placements: [[1, 2]] },
    { name: "no shard at all", placements: [] },
  ])("rejects $name", ({ placements }) => {
    const r = threeNodes();
    const before = r.machine.state.counters;
    expect(r.one(keyspace(placements))).toMatchObject({ ok: false });
    expect(r.machine.state.counters).toEqual(before);
  });
});

describe("membership reports (R32)", () => {
  it("accepts only newer epochs, and never changes a range", () => {
    const r = threeNodes();
    r.one(keyspace([[1, 2, 3]]));
    const held = r.machine.state.shards.get(1)?.descriptor;
    if (held === undefined) throw new Error("no shard");
    const report = (confVersion: number, version = 1): CommandResult =>
      r.one({
        name: "shards.report",
        descriptors: [{ ...held, start: Uint8Array.of(9), epoch: { version, confVersion } }],
      });
    expect(report(1)).toEqual({ ok: true, value: 0 });
    expect(report(3)).toEqual({ ok: true, value: 1 });
    expect(report(2)).toEqual({ ok: true, value: 0 });
    expect(report(4, 2)).toEqual({ ok: true, value: 0 });
    expect(r.machine.state.shards.get(1)?.descriptor.epoch.confVersion).toBe(3);
    expect(r.machine.state.shards.get(1)?.descriptor.start).toEqual(held.start);
  });
});

describe("orphans (R34)", () => {
  it("a replica is an orphan only if a newer membership omits it or its shard is retired", () => {
    const r = threeNodes();
    r.one(keyspace([[1, 2, 3]]));
    const held = r.machine.state.shards.get(1)?.descriptor;
    if (held === undefined) throw new Error("no shard");
    const [gone, ...rest] = held.replicas;
    const id = gone?.replicaId ?? 0;
    expect(orphanReason(r.machine.state, 1, id, 1)).toBeUndefined();
    r.one({
      name: "shards.report",
      descriptors: [{ ...held, replicas: rest, epoch: { version: 1, confVersion: 3 } }],
    });
    expect(orphanReason(r.machine.state, 1, id, 1)).toMatch(/does not include replica/);
    expect(orphanReason(r.machine.state, 1, id, 3)).toMatch(/does not include replica/);
    expect(orphanReason(r.machine.state, 1, id, 4)).toBeUndefined();
    // A split's child may have been uninitialised when it was removed from the membership.
    expect(orphanReason(r.machine.state, 1, id, 0)).toMatch(/before it had data/);
    expect(orphanReason(r.machine.state, 77, 5, 1)).toBeUndefined();
    expect(orphanReason(r.machine.state, 77, 5, 0)).toBeUndefined();
    r.one({ name: "shards.retire", ids: [1], reason: "merged" });
    expect(orphanReason(r.machine.state, 1, rest[0]?.replicaId ?? 0, 9)).toMatch(/no longer exists/);
  });
});

it("an uninitialised non-member is an orphan unless an operation is adding it (R34)", () => {
  const r = threeNodes();
  r.one(keyspace([[1, 2, 3]]));
  const added = [{ replicaId: -1, nodeId: 3 }];
  const steps: Step[] = [
    { kind: "conf", changes: [{ kind: "learner", id: -1 }], joint: false, added },
    { kind: "caughtUp", replicas: [-1] },
  ];
  r.one({ name: "operation.begin", kind: "move_replica", group: 1, reason: "test", steps });
  const [first] = r.machine.state.operations.get(1)?.steps ?? [];
  const id = first?.kind === "conf" ? (first.added[0]?.replicaId ?? 0) : 0;
  const isOrphan = (replica: number): boolean => orphanReason(r.machine.state, 1, replica, 0) !== undefined;
  expect([isOrphan(id), isOrphan(99)]).toEqual([false, true]);
  r.one({ name: "operation.advance", id: 1, at: 1 });
  expect(isOrphan(id)).toBe(false);
  r.one({ name: "operation.end", id: 1, state: "failed", detail: "the node is down" });
  expect(isOrphan(id)).toBe(true);
  // Otherwise an operation that waits for its destruction would wait forever.
  const replicas = [{ replicaId: id, nodeId: 3 }];
  const gone: Step[] = [{ kind: "gone", replicas }];
  r.one({ name: "operation.begin", kind: "remove_learner", group: 1, reason: "test", steps: gone });
  expect(isOrphan(id)).toBe(true);
});

describe("operations", () => {
  const begin: Command = {
    name: "operation.begin",
    kind: "placement_voters",
    group: 0,
    reason: "test",
    steps: [
      {
        kind: "conf",
        changes: [{ kind: "learner", id: -2 }],
        joint: false,
        added: [{ replicaId: -2, nodeId: 2 }],
      },
      { kind: "caughtUp", replicas: [-2] },
      { kind: "conf", changes: [{ kind: "voter", id: -2 }], joint: true, added: [] },
    ],
  };

  it("apply assigns one id to all mentions of a new replica (R32)", () => {
    const r = threeNodes();
    expect(r.one(begin)).toEqual({ ok: true, value: 1 });
    const steps = r.machine.state.operations.get(1)?.steps;
    expect(JSON.stringify(steps)).not.toContain("-2");
    expect(steps?.[1]).toEqual({ kind: "caughtUp", replicas: [2] });
    expect(r.machine.state.counters.replica).toBe(3);
  });

  it("only a foreground operation preempts a background operation", () => {
    const r = threeNodes();
    expect(r.one({ ...begin, background: true })).toMatchObject({ ok: true });
    expect(r.one({ ...begin, background: true })).toMatchObject({ ok: false });
    expect(r.one(begin)).toMatchObject({ ok: true });
    const states = [...r.machine.state.operations.values()].map(({ state }) => state);
    expect(states).toEqual(["cancelled", "running"]);
    expect(r.one(begin)).toMatchObject({ ok: false });
  });

  it("a group runs one operation at a time, step by step", () => {
    const r = threeNodes();
    r.one(begin);
    expect(r.one(begin)).toMatchObject({ ok: false });
    expect(r.one({ name: "operation.advance", id: 1, at: 2 })).toMatchObject({ ok: false });
    for (const at of [1, 2, 3])
      expect(r.one({ name: "operation.advance", id: 1, at })).toMatchObject({ ok: true });
    expect(r.machine.state.operations.get(1)?.state).toBe("done");
    expect(r.one({ name: "operation.end", id: 1, state: "failed", detail: "late" })).toMatchObject({
      ok: false,
    });
    expect(r.one(begin)).toMatchObject({ ok: true });
  });
});

const noWork = { shards: [], total: 0, tasks: [] };

describe("jobs", () => {
  const task = { from: 1, to: 4, reason: "r", bytes: 5, state: "waiting", attempts: 0 } as const;

  function withJob(): Replica {
    const r = threeNodes();
    r.one(keyspace([[1, 2, 3]]));
    r.one(join("n4", "d"));
    const tasks = [{ ...task, action: "move", shard: 1 } as const];
    r.one({ name: "job.begin", job: { kind: "rebalance", reason: "r", shards: [], total: 1, tasks } });
    return r;
  }

  const begin: Command = {
    name: "operation.begin",
    kind: "move_replica",
    group: 1,
    reason: "r",
    steps: [{ kind: "caughtUp", replicas: [-4] }],
    move: { from: 1, to: 4, bytes: 5 },
    job: 1,
    task: 0,
  };

  const stateOf = (r: Replica): unknown => r.machine.state.jobs.get(1)?.tasks[0]?.state;

  it("a task tracks its operation and is attempted three times", () => {
    const r = withJob();
    for (const id of [2, 3, 4]) {
      expect(r.one(begin)).toEqual({ ok: true, value: id });
      expect(stateOf(r)).toBe("running");
      r.one({ name: "operation.end", id, state: "failed", detail: "x" });
    }
    expect(stateOf(r)).toBe("failed");
    expect(r.one(begin)).toMatchObject({ ok: false });
  });

  it("ending a job cancels its running operations", () => {
    const r = withJob();
    r.one(begin);
    r.one({ name: "job.end", id: 1, state: "cancelled", detail: "" });
    expect(r.machine.state.operations.get(2)?.state).toBe("cancelled");
    expect(r.one(begin)).toMatchObject({ ok: false });
  });
});

describe("memberships", () => {
  const change = (
    membership: "active" | "draining" | "decommissioning",
    kind: "drain" | "undrain" | "decommission",
  ): Command => ({
    name: "node.membership",
    id: 2,
    membership,
    job: { ...noWork, kind, reason: "r", node: 2 },
  });

  it("a newer request supersedes the running job", () => {
    const r = threeNodes();
    expect(r.one(change("draining", "drain"))).toMatchObject({ ok: true, value: 1 });
    expect(r.one(change("decommissioning", "decommission"))).toMatchObject({ ok: true, value: 2 });
    expect(r.machine.state.jobs.get(1)?.state).toBe("cancelled");
    expect(r.one(change("draining", "drain"))).toMatchObject({ ok: false });
    r.one({ name: "job.end", id: 2, state: "cancelled", detail: "" });
    expect(r.machine.state.nodes.get(2)?.membership).toBe("active");
  });

  it("a node is decommissioned only when empty and deleted only then, and its id is never reused", () => {
    const r = threeNodes();
    r.one(keyspace([[1, 2, 3]]));
    r.one(change("decommissioning", "decommission"));
    expect(r.one({ name: "job.end", id: 1, state: "done", detail: "" })).toMatchObject({ ok: false });
    expect(r.one({ name: "node.delete", id: 2, force: true, reason: "r" })).toMatchObject({
      ok: false,
      detail: expect.stringMatching(/holds (1 replica|2 replicas)$/),
    });
    r.one({ name: "shards.retire", ids: [1], reason: "r" });
    expect(r.one({ name: "job.end", id: 1, state: "done", detail: "" })).toMatchObject({ ok: true });
    expect(r.one({ name: "node.delete", id: 2, force: false, reason: "r" })).toMatchObject({ ok: true });
    expect(r.one(join("n2", "e"))).toEqual({ ok: true, value: 4 });
  });
});

describe("splits", () => {
  it("apply assigns the children's ids and updates all ranges atomically (R5)", () => {
    const r = threeNodes();
    r.one(keyspace([[1, 2, 3]]));
    const steps = [{ kind: "suggest", by: "size", ways: 3 }] as const;
    r.one({ name: "operation.begin", kind: "split", group: 1, reason: "r", steps });
    const boundaries = [Uint8Array.of(5), Uint8Array.of(9)];
    expect(r.one({ name: "operation.split", id: 1, boundaries })).toMatchObject({ ok: true });
    expect(r.one({ name: "operation.split", id: 1, boundaries })).toMatchObject({ ok: false });
    // The split of a failed operation may still be in the shard's log.
    r.one({ name: "operation.end", id: 1, state: "failed", detail: "late" });
    expect(r.one({ name: "shards.split", id: 1 })).toEqual({ ok: true, value: 2 });
    expect(r.one({ name: "shards.split", id: 1 })).toMatchObject({ ok: false });
    const shards = [...r.machine.state.shards.values()].map((row) => row.descriptor);
    expect(shards.map((s) => [s.id, [...s.start], [...s.end], s.epoch.version])).toEqual([
      [1, [], [5], 2],
      [2, [5], [9], 2],
      [3, [9], [], 2],
    ]);
    const ids = shards.flatMap((s) => s.replicas.map((x) => x.replicaId));
    expect(new Set(ids).size).toBe(9);
  });

  // Below version 6, replicas of older builds apply the same entry (R11).
  it.each([
    { version: 5, retired: [1] },
    { version: 6, retired: [1, 3, 4] },
  ])(
    "deleting a keyspace during a split retires $retired at version $version (R34)",
    ({ version, retired }) => {
      const r = threeNodes();
      for (const id of [1, 2, 3])
        r.one({ name: "node.refresh", id, http: "h:1", version: "1", labels: {}, supports: version });
      expect(r.one({ name: "cluster.raise", version })).toMatchObject({ ok: true });
      r.one(keyspace([[1, 2, 3]]));
      r.one({ ...keyspace([[1, 2, 3]]), keyspace: "kept" } as Command);
      const steps = [{ kind: "suggest", by: "size", ways: 3 }] as const;
      for (const id of [1, 2]) {
        r.one({ name: "operation.begin", kind: "split", group: id, reason: "r", steps });
        r.one({ name: "operation.split", id, boundaries: [Uint8Array.of(5), Uint8Array.of(9)] });
      }
      expect(r.one({ name: "keyspace.delete", id: 1, reason: "r", total: 3 })).toMatchObject({ ok: true });
      expect([...r.machine.state.retired]).toEqual(retired);
      expect([...r.machine.state.jobs.values()]).toMatchObject([{ shards: retired }]);
      expect(r.one({ name: "shards.split", id: 2 })).toEqual({ ok: true, value: 2 });
    },
  );

  it.each([
    { version: 9, trigger: "load", isForLoad: undefined },
    { version: 10, trigger: "load", isForLoad: true },
    { version: 10, trigger: "size", isForLoad: undefined },
  ] as const)("a split by $trigger at version $version stores isForLoad $isForLoad (R124)", (each) => {
    const { version, trigger, isForLoad } = each;
    const r = threeNodes();
    for (const id of [1, 2, 3])
      r.one({ name: "node.refresh", id, http: "h:1", version: "1", labels: {}, supports: version });
    expect(r.one({ name: "cluster.raise", version })).toMatchObject({ ok: true });
    r.one(keyspace([[1, 2, 3]]));
    const steps = [{ kind: "suggest", by: trigger, ways: 2 }] as const;
    r.one({ name: "operation.begin", kind: "split", group: 1, reason: "r", steps, trigger });
    r.one({ name: "operation.split", id: 1, boundaries: [Uint8Array.of(5)] });
    expect(r.one({ name: "shards.split", id: 1 })).toEqual({ ok: true, value: 1 });
    expect([...r.machine.state.shards.values()].map((row) => row.isForLoad)).toEqual([undefined, isForLoad]);
  });
});

describe("idempotency keys", () => {
  it("are evicted oldest first", () => {
    const r = threeNodes();
    const once = (key: string, fingerprint = "f"): CommandResult =>
      r.one({
        name: "once",
        key,
        fingerprint,
        status: 202,
        body: {},
        command: { name: "job.begin", job: { ...noWork, kind: "undrain", reason: "r" } },
      });
    expect(once("a")).toEqual({ ok: true, value: 1 });
    expect(once("a")).toEqual({ ok: true, value: 1, replayed: true });
    expect(once("a", "g")).toMatchObject({ ok: false, mismatch: true });
    for (let i = 0; i < idempotencyRowsMax; i++) once(`k${i}`);
    expect(r.machine.state.once.size).toBe(idempotencyRowsMax);
    expect(once("a", "g")).toMatchObject({ ok: true });
    expect(loadState(r.engine)).toEqual(r.machine.state);
  });
});

describe("the log", () => {
  it("an unknown command stops the replica and changes no row (R11)", () => {
    const r = new Replica();
    const before = r.rows();
    expect(() => r.raw(encode([1, 5_000, [encode(["node.explode", 1])]]))).toThrow(
      /unknown placement command/,
    );
    expect(() => r.raw(encode([9, 5_000, []]))).toThrow(/unknown format/);
    expect(r.rows()).toBe(before);
  });

  it("timestamps increase even if the leader's clock goes back", () => {
    const r = new Replica();
    r.entry([], 5_000);
    r.entry([], 3_000);
    expect(r.machine.state.clockMicros).toBe(5_001);
  });

  it("settings are checked again at apply", () => {
    const r = new Replica();
    expect(r.one({ name: "config.set", changes: { replicas: 4 } })).toMatchObject({ ok: false });
    expect(r.one({ name: "config.set", changes: { down_after_ms: 1_000 } })).toMatchObject({ ok: false });
    expect(r.one({ name: "config.set", changes: { replicas: 5 } })).toMatchObject({ ok: true });
    expect(r.machine.state.settings.replicas).toBe(5);
  });

  it("ignores the unknown settings of another build in the log and in rows (R11)", () => {
    const r = new Replica();
    const { settings } = r.machine.state;
    expect(r.one({ name: "config.set", changes: { gossip_ms: 5_000 } })).toMatchObject({ ok: true });
    expect(r.machine.state.settings).toEqual(settings);
    const held = { ...settings, gossip_ms: 5_000 };
    r.write((tx) => new Tables(emptyState(), tx).putSettings(held, 7));
    r.machine.load();
    expect(r.machine.state).toMatchObject({ settings, settingsVersion: 7 });
    expect(Object.keys(r.machine.state.settings)).not.toContain("gossip_ms");
  });
});

const command: fc.Arbitrary<Command> = fc.oneof(
  fc
    .record({ node: fc.constantFrom("n1", "n2", "n3", "n4"), nonce: fc.constantFrom("a", "b", "c", "d") })
    .map((x) => join(x.node, x.nonce)),
  fc.array(fc.shuffledSubarray([1, 2, 3, 4], { minLength: 3, maxLength: 3 }), { maxLength: 3 }).map(keyspace),
  fc
    .record({ id: fc.integer({ min: 1, max: 4 }), down: fc.boolean() })
    .map((x) => ({ name: "node.liveness" as const, ...x })),
  fc.constant<Command>({ name: "shards.born", ids: [1, 2] }),
  fc.integer({ min: 1, max: 3 }).map((id): Command => ({ name: "shards.retire", ids: [id], reason: "r" })),
  fc.constantFrom(1, 3, 5).map((n): Command => ({ name: "config.set", changes: { replicas: n } })),
  fc.tuple(fc.integer({ min: 0, max: 3 }), fc.constantFrom({}, { background: true } as const)).map(
    ([group, whose]): Command => ({
      name: "operation.begin",
      kind: "transfer_leader",
      group,
      reason: "r",
      steps: [{ kind: "transfer", to: 1 }],
      ...whose,
    }),
  ),
  fc.integer({ min: 1, max: 3 }).map((id): Command => ({ name: "operation.advance", id, at: 1 })),
  fc.constantFrom("drain" as const, "decommission" as const, "recommission" as const).map(
    (kind): Command => ({
      name: "node.membership",
      id: 2,
      membership: kind === "drain" ? "draining" : kind === "decommission" ? "decommissioning" : "active",
      job: { ...noWork, kind, reason: "r", node: 2 },
    }),
  ),
  fc.integer({ min: 1, max: 4 }).map((id): Command => ({ name: "job.end", id, state: "done", detail: "" })),
  fc.constant<Command>({ name: "node.delete", id: 2, force: true, reason: "r" }),
  fc
    .constantFrom({}, { shard: 2 })
    .map((about): Command => ({ name: "logs.compacted", count: 3, reason: "r", ...about })),
  fc.constant<Command>({ name: "keyspace.delete", id: 1, total: 3, reason: "r" }),
  fc.integer({ min: 1, max: 2 }).map(
    (group): Command => ({
      name: "operation.begin",
      kind: "split",
      group,
      reason: "r",
      steps: [
        {
          kind: "split",
          expected: { version: 1, confVersion: 1 },
          boundaries: [Uint8Array.of(1)],
          children: [],
        },
      ],
    }),
  ),
  fc.integer({ min: 1, max: 4 }).map((id): Command => ({ name: "shards.split", id })),
  fc.constantFrom("a", "b").map(
    (key): Command => ({
      name: "once",
      key,
      fingerprint: key,
      status: 202,
      body: { operation: null },
      command: { name: "node.update", id: 1, weight: 2 },
    }),
  ),
);

it("the same entries give the same rows, and a reload the same state (R38)", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.array(command, { maxLength: 3 }), fc.nat(1e6)), { maxLength: 20 }),
      (entries) => {
        const [a, b] = [new Replica(), new Replica()];
        for (const [commands, stamp] of entries) {
          expect(a.entry(commands, stamp)).toEqual(b.entry(commands, stamp));
          // The second replica reloads its state from its rows after every entry.
          b.machine.load();
        }
        expect(a.rows()).toBe(b.rows());
        expect(loadState(a.engine)).toEqual(a.machine.state);
        expect(a.events).toEqual(b.events);
      },
    ),
    { numRuns: 60 },
  );
});
