/** Pins the old meanings of `legacy/meanings.ts`. `apply.test.ts` has those of splits. @module */
import { describe, expect, it } from "vitest";
import { MachineFixture } from "../../testing/machine-fixture.ts";
import type { Command } from "../commands.ts";
import { founderReplica } from "../first-replica.ts";
import type { Step } from "../records.ts";
import type { PlacementState } from "../state.ts";
import { loadState } from "../tables.ts";
import { tierOfNode } from "../tiers.ts";

const spec = { shards: 1, replicas: 1, partition: "hash" } as const;

/** A cluster that was founded at version 1. */
class Fixture extends MachineFixture {
  constructor(version: number) {
    super(spec);
    this.raise(version);
  }

  get state(): PlacementState {
    return this.machine.state;
  }

  apply(command: Command): void {
    expect(this.one(command)).toMatchObject({ ok: true });
  }

  raise(version: number, labels = {}): void {
    this.apply({ name: "node.refresh", id: 1, http: "h:1", version: "1", labels, supports: version });
    this.apply({ name: "cluster.raise", version });
  }

  createKeyspace(shards: number, historyMs?: number): void {
    const inner = Array.from({ length: shards - 1 }, (_, i) => Uint8Array.of(1 + (i >> 8), i & 255));
    const bounds = [Uint8Array.of(), ...inner, Uint8Array.of()];
    const layout = { partition: "range", slots: 0, replicas: 1, bounds } as const;
    const placements = Array.from({ length: shards }, () => [1]);
    const history = historyMs === undefined ? {} : { historyMs };
    this.apply({ name: "keyspace.create", keyspace: "k", ...layout, ...history, placements, reason: "" });
  }
}

describe.each([
  { version: 7, isNew: false },
  { version: 8, isNew: true },
])("R11: an entry at cluster version $version", ({ version, isNew }) => {
  it(`pins the shards of a new keyspace: ${isNew}`, () => {
    const f = new Fixture(version);
    f.createKeyspace(2);
    expect(f.state.shards.get(2)?.isPinned === true).toBe(isNew);
  });

  it(`starts the age of each group's scrub: ${isNew}`, () => {
    const f = new Fixture(version);
    f.createKeyspace(1);
    expect([...f.state.scrubs.keys()]).toEqual(isNew ? [0, 1] : []);
  });

  it(`records the target that has replaced a task's: ${isNew}`, () => {
    const f = new Fixture(version);
    f.createKeyspace(1);
    const task = {
      shard: 1,
      bytes: 0,
      action: "move",
      from: 1,
      to: 2,
      reason: "",
      state: "waiting",
      attempts: 0,
    } as const;
    f.apply({
      name: "job.begin",
      job: { kind: "rebalance", reason: "", shards: [], total: 1, tasks: [task] },
    });
    const move = { from: 1, to: 3, bytes: 0 };
    const steps = [{ kind: "turn" }] as const;
    f.apply({
      name: "operation.begin",
      kind: "move_replica",
      group: 1,
      reason: "",
      steps,
      move,
      job: 1,
      task: 0,
    });
    expect(f.state.jobs.get(1)?.tasks[0]?.to).toBe(isNew ? 3 : 2);
  });

  it(`omits the decisions of a large keyspace's change of tier: ${isNew}`, () => {
    const f = new Fixture(version);
    f.createKeyspace(2_001);
    f.apply({ name: "keyspace.tier", id: 1, tier: "cold" });
    expect(f.state.decisions.get(1)?.some(({ kind }) => kind === "keyspace_changed")).toBe(!isNew);
  });
});

it.each([
  { version: 4, tier: "warm" },
  { version: 5, tier: "cold" },
])(
  "R11: a label tier=cold from version $version leaves its node $tier after a raise",
  ({ version, tier }) => {
    const f = new Fixture(version);
    f.raise(10, { tier: "cold" });
    expect(tierOfNode(f.state, 1)).toBe(tier);
    f.createKeyspace(1);
    f.apply({ name: "keyspace.tier", id: 1, tier: "warm" });
    expect(tierOfNode(f.state, 1)).toBe("cold");
  },
);

it.each([
  { version: 10, isWhole: false },
  { version: 11, isWhole: true },
])("R11: a keyspace from version $version has its whole history: $isWhole", ({ version, isWhole }) => {
  const f = new Fixture(version);
  f.createKeyspace(1, 60_000);
  expect(f.state.keyspaces.get(1)?.history?.createdMicros !== undefined).toBe(isWhole);
});

describe.each([
  { version: 11, isClean: false },
  { version: 12, isClean: true },
])("R11: the cancel of a job at cluster version $version", ({ version, isClean }) => {
  function cancelledDuring(step: Step): PlacementState {
    const f = new Fixture(version);
    f.createKeyspace(1);
    const task = { shard: 1, bytes: 0, from: 1, to: 2, reason: "", state: "waiting", attempts: 0 } as const;
    const tasks = [
      { ...task, action: "split", ways: 2 },
      { ...task, action: "move" },
    ] as const;
    f.apply({ name: "job.begin", job: { kind: "rebalance", reason: "", shards: [], total: 2, tasks } });
    f.apply({ name: "operation.begin", kind: "split", group: 1, reason: "", steps: [step], job: 1, task: 0 });
    f.apply({ name: "job.end", id: 1, state: "cancelled", detail: "" });
    return f.state;
  }
  const statesOf = ({ operations, jobs }: PlacementState) =>
    [operations.get(2), ...(jobs.get(1)?.tasks ?? [])].map((row) => row?.state);
  const failed = ["cancelled", "failed", "failed"];

  it(`fails no task: ${isClean}`, () => {
    const state = cancelledDuring({ kind: "suggest", by: "size", ways: 2 });
    expect(statesOf(state)).toEqual(isClean ? ["cancelled", "waiting", "waiting"] : failed);
  });

  it(`lets an ordered split finish: ${isClean}`, () => {
    const expected = { version: 1, confVersion: 1 };
    const state = cancelledDuring({ kind: "split", expected, boundaries: [Uint8Array.of(1)], children: [] });
    expect(statesOf(state)).toEqual(isClean ? ["running", "running", "waiting"] : failed);
  });
});

it.each([
  { supports: 7, merge_empty: false, history_disk_percent: 0 },
  { supports: 8, merge_empty: true, history_disk_percent: 0 },
  { supports: 9, merge_empty: true, history_disk_percent: 0 },
  { supports: 10, merge_empty: true, history_disk_percent: 25 },
])(
  "R64: a charter of version $supports gives the first settings of its release",
  ({ supports, ...settings }) => {
    const founders = [{ id: 1, name: "n1", nonce: "a", http: "h:1", labels: {} }];
    const charter = {
      secret: "s",
      wallMicros: 1,
      terms: { ...spec, expect: 1, version: "1", supports },
      founders,
    };
    const fixture = new MachineFixture(spec);
    fixture.write((tx) => founderReplica({ clusterId: "c", clusterName: "test" }, charter, 1)?.rows(tx));
    expect(loadState(fixture.engine).settings).toMatchObject(settings);
  },
);
