import { describe, expect, it } from "vitest";
import { Inflights } from "./inflights.ts";
import { Progress } from "./progress.ts";
import { Cluster, confOf, led } from "./testing/cluster.ts";
import { entryBytes, type ProgressStatus } from "./types.ts";

function progressOf(cluster: Cluster, id: number): ProgressStatus {
  const progress = cluster.core(1).status().progress.get(id);
  expect(progress).toBeDefined();
  return progress as ProgressStatus;
}

/** The number of non-empty appends in flight to `to`. */
function appendsTo(cluster: Cluster, to: number): number {
  return cluster.pool.filter(
    ({ kind, to: of, entries }) => kind === "append" && of === to && (entries?.length ?? 0) > 0,
  ).length;
}

describe("the in-flight window", () => {
  it.each([
    { name: "by count", limit: 3, bytes: 0, sizes: [1, 1, 1], full: true },
    { name: "below the count limit", limit: 4, bytes: 0, sizes: [1, 1, 1], full: false },
    { name: "by bytes", limit: 9, bytes: 30, sizes: [10, 10, 10], full: true },
    { name: "below the byte limit", limit: 9, bytes: 31, sizes: [10, 10, 10], full: false },
    { name: "with one oversized append", limit: 9, bytes: 5, sizes: [100], full: true },
  ])("is full $name: $full", ({ limit, bytes, sizes, full }) => {
    const window = new Inflights(limit, bytes);
    for (const [at, size] of sizes.entries()) window.add(at + 1, size);
    expect(window.full).toBe(full);
  });

  it("an acknowledgement frees all appends up to its index; a full window accepts no more", () => {
    const window = new Inflights(3, 0);
    for (const index of [2, 5, 9]) window.add(index, 1);
    expect(() => window.add(10, 1)).toThrow("full in-flight window");
    window.freeThrough(1);
    expect(window.count).toBe(3);
    window.freeThrough(5);
    expect(window.count).toBe(1);
    window.freeThrough(99);
    expect(window.count).toBe(0);
  });
});

describe("progress of a follower", () => {
  it.each([
    {
      name: "replicating, stale",
      state: "Replicate",
      match: 5,
      next: 10,
      rejected: 5,
      hint: 5,
      want: false,
      after: 10,
    },
    {
      name: "replicating: back to the match index",
      state: "Replicate",
      match: 5,
      next: 10,
      rejected: 9,
      hint: 8,
      want: true,
      after: 6,
    },
    {
      name: "probing, stale",
      state: "Probe",
      match: 0,
      next: 10,
      rejected: 7,
      hint: 5,
      want: false,
      after: 10,
    },
    {
      name: "probing: to the hint",
      state: "Probe",
      match: 0,
      next: 10,
      rejected: 9,
      hint: 2,
      want: true,
      after: 3,
    },
    {
      name: "probing: at most one back",
      state: "Probe",
      match: 0,
      next: 10,
      rejected: 9,
      hint: 99,
      want: true,
      after: 9,
    },
    {
      name: "probing: never below the match index",
      state: "Probe",
      match: 4,
      next: 6,
      rejected: 5,
      hint: 0,
      want: true,
      after: 5,
    },
  ] as const)("a rejection, $name", ({ state, match, next, rejected, hint, want, after }) => {
    const progress = new Progress(2, next, false, 8, 0);
    progress.match = match;
    progress.state = state;
    expect(progress.rejectedAt(rejected, hint)).toBe(want);
    expect(progress.next).toBe(after);
  });

  it("probes after a sent snapshot, but not after a failed one", () => {
    for (const [pending, next] of [
      [20, 21],
      [0, 6],
    ] as const) {
      const progress = new Progress(2, 10, false, 8, 0);
      progress.match = 5;
      progress.becomeSnapshot(20);
      expect(progress.paused).toBe(true);
      progress.pendingSnapshot = pending;
      progress.becomeProbe();
      expect(progress.next).toBe(next);
    }
  });
});

describe("sending", () => {
  it("repeats only the appends that the host could not send, after the next acknowledgement (R103)", () => {
    const cluster = led();
    for (const text of ["a", "b", "c"]) cluster.propose(1, text);
    cluster.process(1);
    const sent = progressOf(cluster, 2).match + 1;
    cluster.lose(({ to, index = 0 }) => to === 2 && index >= sent);
    cluster.lose();
    for (const index of [sent, sent + 1]) cluster.step(1, { kind: "reportUnsent", id: 2, index });
    expect(progressOf(cluster, 2)).toMatchObject({ state: "Replicate", next: sent + 1, paused: true });
    cluster.settle();
    expect(cluster.texts(2)).toEqual(["a", "b", "c"]);
  });

  it("probes with one append at a time; a heartbeat response allows the next", () => {
    const cluster = led();
    cluster.step(1, { kind: "reportUnreachable", id: 2 });
    expect(progressOf(cluster, 2).state).toBe("Probe");
    for (const text of ["a", "b", "c"]) cluster.propose(1, text);
    cluster.process(1);
    expect(appendsTo(cluster, 2)).toBe(1);
    expect(progressOf(cluster, 2).paused).toBe(true);
    cluster.lose(({ to, kind }) => to === 2 && kind === "append");
    cluster.lose();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.texts(2)).toEqual(["a", "b", "c"]);
    expect(progressOf(cluster, 2)).toMatchObject({ state: "Replicate", match: 4, paused: false });
  });

  it("pipelines appends while replicating, up to the window", () => {
    const cluster = led({ config: { maxInflightMessages: 4 } });
    cluster.lose(({ kind, from }) => from === 2 && kind === "appendResponse");
    for (let i = 0; i < 10; i++) cluster.propose(1, `${i}`);
    cluster.process(1);
    expect(appendsTo(cluster, 2)).toBe(4);
    expect(progressOf(cluster, 2)).toMatchObject({ next: 6, paused: true });
  });

  it("a held member gets only heartbeats until it is released, from a new leader too (R39)", () => {
    const cluster = led();
    cluster.step(1, { kind: "hold", id: 3, held: true });
    cluster.propose(1, "a");
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    expect([2, 3].map((id) => cluster.texts(id))).toEqual([["a"], []]);
    cluster.step(1, { kind: "hold", id: 3, held: false });
    cluster.settle();
    expect(cluster.texts(3)).toEqual(["a"]);
    for (const id of [1, 2]) cluster.step(id, { kind: "hold", id: 3, held: true });
    cluster.propose(1, "b");
    cluster.settle();
    cluster.elect(2);
    cluster.propose(2, "c");
    cluster.settle();
    expect([1, 3].map((id) => cluster.texts(id))).toEqual([["a", "b", "c"], ["a"]]);
  });

  it("a heartbeat recovers from the loss of a whole window", () => {
    const cluster = led({ config: { maxInflightMessages: 2 } });
    cluster.isolate(2);
    for (let i = 0; i < 5; i++) cluster.propose(1, `${i}`);
    cluster.settle();
    cluster.lose();
    expect(progressOf(cluster, 2).paused).toBe(true);
    cluster.tick(1);
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.texts(2)).toEqual(["0", "1", "2", "3", "4"]);
  });

  it("the window is limited by bytes, too", () => {
    const cluster = new Cluster({
      voters: [1, 2, 3],
      config: { maxInflightBytes: 30, maxEntriesBytesPerMessage: 20 },
    });
    cluster.elect(1);
    for (let i = 0; i < 10; i++) cluster.propose(1, "0123456789");
    cluster.process(1);
    expect(appendsTo(cluster, 2)).toBe(3);
    cluster.settle();
    expect(cluster.texts(2)).toHaveLength(10);
  });

  it("a message carries the entries that fit, and at least one", () => {
    const limit = 3 * entryBytes({ index: 1, term: 1, kind: "normal", data: new Uint8Array(1) });
    const cluster = led({ voters: [1, 2], config: { maxEntriesBytesPerMessage: limit } });
    cluster.isolate(2);
    for (const text of ["a", "b", "c", "d", "0123456789".repeat(20), "e"]) cluster.propose(1, text);
    cluster.settle();
    cluster.lose();
    const before = cluster.sent.length;
    cluster.tick(1);
    cluster.settle();
    const sizes = cluster.sent
      .slice(before)
      .filter(({ kind, entries }) => kind === "append" && (entries?.length ?? 0) > 0)
      .map(({ entries }) => entries?.length);
    expect(Math.max(...sizes.map((size) => size ?? 0))).toBe(3);
    expect(cluster.texts(2)).toHaveLength(6);
  });

  it("R13: a lagging follower gets a limited number of entries for each response", () => {
    const cluster = led({ config: { maxEntriesPerMessage: 4 } });
    cluster.isolate(2);
    for (let i = 0; i < 30; i++) cluster.propose(1, "x");
    cluster.settle();
    cluster.lose();
    cluster.tick(1);
    const entriesPerRound: number[] = [];
    for (let round = 0; round < 20; round++) {
      cluster.process(1);
      const appends = cluster.pool.filter(({ kind, to }) => kind === "append" && to === 2);
      entriesPerRound.push(appends.flatMap(({ entries }) => entries ?? []).length);
      cluster.deliver(2);
      cluster.process(2);
      cluster.deliver(1);
    }
    expect(entriesPerRound.filter((count) => count > 0)).toEqual([4, 4, 4, 4, 4, 4, 4, 2]);
    expect(cluster.texts(2)).toHaveLength(30);
  });

  it("the commit index is sent only to followers that can use it", () => {
    const cluster = led();
    cluster.settle();
    const before = cluster.sentOf("append").length;
    cluster.propose(1, "x");
    cluster.settle();
    // One with the entry and one with the commit index for each follower.
    expect(cluster.sentOf("append").length - before).toBe(4);
    expect(cluster.core(2).commit).toBe(cluster.core(1).commit);
  });

  it("an acknowledgement past the end of the leader's log is ignored", () => {
    const cluster = new Cluster({ voters: [1, 2, 3] });
    const leader = cluster.elect(1);
    cluster.receive(1, { kind: "appendResponse", from: 2, term: 1, index: 99 });
    expect(leader.commit).toBe(1);
    expect(progressOf(cluster, 2).match).toBe(1);
  });
});

describe("snapshots to lagging followers (section 7)", () => {
  function lagging(): Cluster {
    const cluster = led();
    cluster.isolate(3);
    for (let i = 0; i < 5; i++) cluster.propose(1, `${i}`);
    cluster.settle();
    const { core, log } = cluster.member(1);
    log.makeSnapshot(core.applied, core.conf);
    log.compact(core.applied - 1);
    cluster.lose();
    return cluster;
  }

  it("replication waits for the snapshot and resumes after it", () => {
    const cluster = lagging();
    cluster.lose(({ kind }) => kind === "snapshot");
    cluster.tick(1);
    cluster.settle();
    expect(progressOf(cluster, 3)).toMatchObject({ state: "Snapshot", pendingSnapshot: 6, paused: true });
    const appends = cluster.sentOf("append").length;
    cluster.propose(1, "more");
    cluster.settle();
    expect(
      cluster
        .sentOf("append")
        .slice(appends)
        .filter(({ to }) => to === 3),
    ).toEqual([]);
    const snapshot = cluster.sentOf("snapshot").at(-1);
    expect(snapshot?.snapshot).toMatchObject({ index: 6, conf: confOf([1, 2, 3]) });
    cluster.lose();
    if (snapshot !== undefined) cluster.pool.push(snapshot);
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    expect(progressOf(cluster, 3)).toMatchObject({ state: "Replicate", match: 7 });
    expect(cluster.texts(3)).toEqual(["more"]);
    expect(cluster.core(3).status()).toMatchObject({ firstIndex: 7, applied: 7 });
  });

  it.each([
    { ok: true, next: 7 },
    { ok: false, next: 1 },
  ])("reported ok $ok: probes from $next after a heartbeat", ({ ok, next }) => {
    const cluster = lagging();
    cluster.lose(({ kind }) => kind === "snapshot");
    cluster.tick(1);
    cluster.settle();
    const { match } = progressOf(cluster, 3);
    cluster.step(1, { kind: "reportSnapshot", id: 3, ok });
    expect(progressOf(cluster, 3)).toMatchObject({
      state: "Probe",
      next: Math.max(match + 1, next),
      paused: true,
    });
    cluster.lose();
    cluster.tick(1);
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    cluster.step(1, { kind: "reportSnapshot", id: 3, ok: true });
    cluster.tick(1);
    cluster.settle();
    expect(progressOf(cluster, 3)).toMatchObject({ state: "Replicate", match: 6 });
  });

  it("an unresponsive follower gets no snapshot", () => {
    const cluster = led();
    for (let i = 0; i < 3; i++) cluster.propose(1, `${i}`);
    cluster.settle();
    for (const id of [1, 2]) {
      const { core, log } = cluster.member(id);
      log.makeSnapshot(core.applied, core.conf);
      log.compact(core.applied);
    }
    cluster.isolate(3);
    cluster.elect(2);
    cluster.propose(2, "x");
    cluster.settle();
    expect(cluster.sentOf("snapshot")).toEqual([]);
  });

  it("no snapshot is sent while the log has the missing entries", () => {
    const cluster = lagging();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.sentOf("snapshot").filter(({ to }) => to === 2)).toEqual([]);
  });
});

describe("uncommitted proposals", () => {
  const config = { maxUncommittedBytes: 10 };

  it("are rejected above the limit, and accepted again once some are applied", () => {
    const cluster = led({ config });
    cluster.isolate(2, 3);
    expect(cluster.propose(1, "01234")).toBe("ok");
    expect(cluster.propose(1, "56789")).toBe("ok");
    const { lastIndex } = cluster.core(1);
    expect(cluster.propose(1, "x")).toBe("uncommitted_limit");
    expect(cluster.core(1).lastIndex).toBe(lastIndex);
    cluster.lose();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.propose(1, "x")).toBe("ok");
  });

  it("an oversized proposal passes if none is pending; empty ones always pass", () => {
    const cluster = led({ config });
    cluster.isolate(2, 3);
    expect(cluster.propose(1, "0123456789 and more")).toBe("ok");
    expect(cluster.propose(1, "x")).toBe("uncommitted_limit");
    expect(cluster.propose(1, "")).toBe("ok");
  });

  it("all entries of a proposal count toward the limit", () => {
    const cluster = led({ config });
    cluster.isolate(2, 3);
    cluster.propose(1, "0");
    expect(cluster.propose(1, "01234", "56789")).toBe("uncommitted_limit");
    expect(cluster.propose(1, "0123", "5678")).toBe("ok");
  });

  it("a rejected configuration change is not left pending", () => {
    const cluster = led({ config });
    cluster.isolate(2, 3);
    cluster.propose(1, "0123456789");
    const change = {
      transition: "auto",
      changes: [{ kind: "learner", id: 4 }],
      context: new Uint8Array(0),
    } as const;
    expect(cluster.step(1, { kind: "proposeConfChange", change })).toBe("uncommitted_limit");
    cluster.lose();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.step(1, { kind: "proposeConfChange", change })).toBe("ok");
  });
});

describe("proposal handling", () => {
  it("a follower forwards them unless forwarding is off; without a leader they are rejected", () => {
    const forwarding = new Cluster({ voters: [1, 2, 3] });
    expect(forwarding.propose(2, "x")).toBe("no_leader");
    forwarding.elect(1);
    expect(forwarding.propose(2, "x")).toBe("ok");
    forwarding.settle();
    expect(forwarding.texts(1)).toEqual(["x"]);
    const rejecting = new Cluster({ voters: [1, 2, 3], config: { forwardProposals: false } });
    rejecting.elect(1);
    expect(rejecting.propose(2, "x")).toBe("not_leader");
    rejecting.campaign(2);
    expect(rejecting.propose(2, "x")).toBe("no_leader");
  });

  it("after ok the leader's last index and term are the proposal's", () => {
    const cluster = new Cluster({ voters: [1, 2, 3] });
    const leader = cluster.elect(1);
    cluster.propose(1, "a", "b");
    const { lastIndex, term } = leader;
    cluster.settle();
    expect(cluster.member(1).applied.at(-1)).toMatchObject({ index: lastIndex, term });
    expect(cluster.texts(1)).toEqual(["a", "b"]);
  });

  it("an empty proposal is ignored", () => {
    const cluster = led({ voters: [1] });
    expect(cluster.step(1, { kind: "propose", data: [] })).toBe("ignored");
  });
});
