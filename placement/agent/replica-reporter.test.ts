import { describe, expect, it } from "vitest";
import type { ReplicaReport } from "#proto";
import type { GroupHost, GroupView } from "#raft/host";
import { VirtualClock } from "#runtime";
import { differs } from "../model/report-changes.ts";
import { ReplicaReporter } from "./replica-reporter.ts";

const descriptor = {
  id: 1,
  keyspace: 1,
  start: new Uint8Array(0),
  end: new Uint8Array(0),
  epoch: { version: 1, confVersion: 1 },
  replicas: [
    { replicaId: 1, nodeId: 1, role: "voter" as const },
    { replicaId: 2, nodeId: 2, role: "voter" as const },
  ],
};

class FakeHost {
  readonly views = new Map<number, Partial<GroupView>>();
  viewCalls = 0;

  groups(): readonly number[] {
    return [...this.views.keys()];
  }

  readonly active = new Set<number>();

  takeRecentlyActive(): ReadonlySet<number> {
    return this.active;
  }

  view(group: number): GroupView | undefined {
    this.viewCalls += 1;
    const view = this.views.get(group);
    return view === undefined
      ? undefined
      : ({ group, replica: 1, term: 6, settled: true, ...view } as GroupView);
  }

  suspects = false;

  suspected(): boolean {
    return this.suspects;
  }
}

function setUp(shard = { descriptor, bytes: 1, keys: 1 }): {
  host: FakeHost;
  clock: VirtualClock;
  reporter: ReplicaReporter;
} {
  const host = new FakeHost();
  const clock = new VirtualClock();
  const shards = {
    descriptorOf: () => shard.descriptor,
    frozenOf: () => undefined,
    hasSizeLimit: () => false,
    cutsOf: () => undefined,
    historySerialOf: () => undefined,
    historyOf: () => undefined,
    suggestSplit: (
      _group: number,
      _request: unknown,
      done: (result: { kind: "blocked"; reason: string }) => void,
    ) => done({ kind: "blocked", reason: "" }),
    statsOf: () => ({ ...shard }),
    ratesOf: () => undefined,
  };
  const reporter = new ReplicaReporter(
    { host: () => host as unknown as GroupHost, clock, shards },
    () => shard.descriptor,
  );
  return { host, clock, reporter };
}

const follower: Partial<GroupView> = { role: "follower", leaderReplica: 2, leaderNode: 2 };
const leaderless: Partial<GroupView> = { role: "follower", leaderReplica: undefined, leaderNode: undefined };
const leading: Partial<GroupView> = {
  role: "leader",
  leaderReplica: 1,
  lastIndex: 100,
  progress: new Map([
    [
      2,
      {
        match: 90,
        next: 101,
        state: "Replicate",
        paused: false,
        isLearner: false,
        recentActive: true,
        pendingSnapshot: 0,
      },
    ],
  ]),
};

describe("replica reports (R33)", () => {
  it("lists all replicas first, then repeats each change until it is acknowledged", () => {
    const { host, reporter } = setUp();
    host.views.set(1, follower).set(2, leading);
    const full = reporter.collect(true);
    expect(full.replicas.map((r) => [r.group, r.state])).toEqual([
      [1, "follower"],
      [2, "leader"],
    ]);
    expect(full.replicas[1]?.lead?.peers).toEqual([
      { replicaId: 2, lag: 10, active: true, state: "Replicate" },
    ]);
    reporter.acknowledged(full.replicas, full.removed, true);
    expect(reporter.collect(false)).toEqual({ replicas: [], removed: [] });
    host.views.set(1, leaderless);
    reporter.touch(1);
    expect(reporter.collect(false).replicas.map((r) => r.state)).toEqual(["leaderless"]);
    expect(reporter.collect(false).replicas).toHaveLength(1);
    const previous = reporter.collect(false);
    reporter.acknowledged(previous.replicas, previous.removed, false);
    expect(reporter.collect(false).replicas).toEqual([]);
    host.views.delete(1);
    host.active.add(1);
    expect(reporter.collect(false).removed).toEqual([1]);
  });

  it.each<{ name: string; change: (host: FakeHost, isOn: boolean) => unknown }>([
    { name: "a suspicion", change: (host, isOn) => Object.assign(host, { suspects: isOn }) },
    { name: "a lag", change: (host, isOn) => host.views.set(1, { ...leading, lastIndex: isOn ? 999 : 100 }) },
    { name: "a role", change: (host, isOn) => host.views.set(1, isOn ? leaderless : leading) },
    {
      name: "a replica",
      change: (host, isOn) => (isOn ? host.views.set(2, follower) : host.views.delete(2)),
    },
  ])("corrects $name that placement may have accepted from a report without a reply", ({ change }) => {
    const { host, reporter } = setUp();
    host.views.set(1, leading);
    const first = reporter.collect(true);
    reporter.acknowledged(first.replicas, first.removed, true);
    const atPlacement = new Map(first.replicas.map((report) => [report.group, report]));
    const reportWithoutReply = () => {
      const collected = reporter.collect(false);
      for (const group of collected.removed) atPlacement.delete(group);
      for (const report of collected.replicas) atPlacement.set(report.group, report);
      return collected;
    };
    change(host, true);
    reportWithoutReply();
    expect([...atPlacement.values()]).not.toEqual(first.replicas);
    change(host, false);
    const correction = reportWithoutReply();
    expect([...atPlacement.values()]).toEqual(first.replicas);
    expect(reporter.collect(false)).toEqual(correction);
    reporter.acknowledged(correction.replicas, correction.removed, false);
    expect(reporter.collect(false)).toEqual({ replicas: [], removed: [] });
  });

  it("inspects few of thousands of idle groups, yet reports a changed or removed group and a lost node at once", () => {
    const { host, reporter } = setUp();
    for (let group = 1; group <= 3_000; group++) host.views.set(group, group % 3 === 0 ? leading : follower);
    const report = (full = false): ReturnType<ReplicaReporter["collect"]> => {
      const collected = reporter.collect(full);
      reporter.acknowledged(collected.replicas, collected.removed, full);
      return collected;
    };
    report(true);
    report();
    host.viewCalls = 0;
    expect(report()).toEqual({ replicas: [], removed: [] });
    expect(host.viewCalls).toBeLessThan(100);
    host.views.set(1, leaderless).delete(2);
    host.active.add(1).add(2);
    expect(report()).toMatchObject({ replicas: [{ group: 1, state: "leaderless" }], removed: [2] });
    host.suspects = true;
    expect(report().replicas).toHaveLength(1_000);
  });

  it("inspects thousands of used groups in turns, yet reports a change of leader at once (R13)", () => {
    const { host, reporter } = setUp();
    for (let group = 1; group <= 3_000; group++) host.views.set(group, leading);
    const report = (full = false): number[] => {
      const { replicas } = reporter.collect(full);
      reporter.acknowledged(replicas, [], full);
      host.active.clear();
      return replicas.map(({ group }) => group);
    };
    report(true);
    report();
    for (const group of host.groups()) {
      host.views.set(group, { ...leading, lastIndex: 1_000 });
      host.active.add(group);
    }
    host.views.set(2_000, leaderless);
    reporter.touch(2_000);
    host.viewCalls = 0;
    const reported = new Set(report());
    expect(host.viewCalls).toBeLessThan(400);
    expect(reported).toContain(2_000);
    // The agent spaces its reports by this number.
    expect(reporter.pending).toBeGreaterThan(2_000);
    for (let turn = 0; turn < 12; turn++) for (const group of report()) reported.add(group);
    expect(reported.size).toBe(3_000);
  });

  it("withholds a leader's membership until it is settled (R10)", () => {
    const { host, reporter } = setUp();
    host.views.set(1, { ...leading, settled: false });
    const first = reporter.collect(true);
    expect(first.replicas.map((r) => [r.state, r.lead])).toEqual([["leader", undefined]]);
    reporter.acknowledged(first.replicas, first.removed, true);
    expect(reporter.collect(false).replicas).toEqual([]);
    host.views.set(1, leading);
    const settled = reporter.collect(false);
    expect(settled.replicas[0]?.lead?.descriptor).toBe(descriptor);
    reporter.acknowledged(settled.replicas, settled.removed, false);
    host.views.set(1, { ...leading, settled: false, lastIndex: 1_000 });
    expect(reporter.collect(false).replicas).toEqual([]);
  });

  it("reports the new size immediately after a split", () => {
    const shard = { descriptor, bytes: 1_000, keys: 1 };
    const { host, reporter } = setUp(shard);
    host.views.set(1, leading);
    reporter.collect(true);
    Object.assign(shard, {
      descriptor: { ...descriptor, epoch: { version: 2, confVersion: 1 } },
      bytes: 500,
    });
    expect(reporter.collect(true).replicas[0]?.lead?.bytes).toBe(500);
  });

  it("expires a blocked split hint, so that the next attempt gets a new one", () => {
    const { host, clock, reporter } = setUp();
    host.views.set(1, leading);
    reporter.suggest(1, { by: "load", ways: 2, partition: "range", slots: 0 });
    expect(reporter.collect(true).replicas[0]?.lead?.splitHint).toMatchObject({ boundaries: [] });
    clock.advance(60_000);
    expect(reporter.collect(true).replicas[0]?.lead?.splitHint).toBeUndefined();
  });

  it("finds a change without a notification in its rotation", () => {
    const { host, reporter } = setUp();
    for (let group = 1; group <= 300; group++) host.views.set(group, follower);
    const full = reporter.collect(true);
    reporter.acknowledged(full.replicas, full.removed, true);
    reporter.collect(false);
    host.views.set(7, leaderless);
    const reports = Array.from({ length: 5 }, () => reporter.collect(false));
    expect(reports.at(-1)?.replicas.map((r) => r.group)).toEqual([7]);
  });
});

const led = (parts: Partial<NonNullable<ReplicaReport["lead"]>>): ReplicaReport => ({
  group: 1,
  replicaId: 1,
  term: 6,
  state: "leader",
  confVersion: 1,
  lead: {
    descriptor,
    peers: [],
    bytes: 0,
    keys: 0,
    writesPerSecond: 0,
    readsPerSecond: 0,
    rooted: true,
    ...parts,
  },
});
const peer = (lag: number): Partial<NonNullable<ReplicaReport["lead"]>> => ({
  peers: [{ replicaId: 2, lag, active: true, state: "Replicate" }],
});

describe("significant changes", () => {
  it.each([
    { name: "nothing", a: led({}), b: led({}), want: false },
    { name: "a few bytes", a: led({ bytes: 1e6 }), b: led({ bytes: 1e6 + 100 }), want: false },
    { name: "the first bytes", a: led({}), b: led({ bytes: 5_000, keys: 1 }), want: true },
    { name: "the first key", a: led({}), b: led({ bytes: 1, keys: 1 }), want: true },
    { name: "many bytes", a: led({ bytes: 1e6 }), b: led({ bytes: 2e6 }), want: true },
    { name: "a replica has caught up", a: led(peer(120)), b: led(peer(30)), want: true },
    { name: "a little lag", a: led(peer(3)), b: led(peer(9)), want: false },
    { name: "having caught up", a: led(peer(3)), b: led(peer(0)), want: true },
    { name: "another peer", a: led({}), b: led(peer(0)), want: true },
    { name: "another term", a: led({}), b: { ...led({}), term: 7 }, want: true },
  ])("$name: $want", ({ a, b, want }) => {
    expect(differs(a, b)).toBe(want);
  });
});
