import { describe, expect, it } from "vitest";
import { nodeReportCodec, type ReplicaReport } from "#proto";
import { canLose } from "../admin/views/can-lose.ts";
import { modelOf, reportOf } from "../testing/model-fixture.ts";
import { GroupModels } from "./group-models.ts";
import { livenessOf } from "./liveness.ts";
import { canHaveLeader } from "./model.ts";
import { clockOffset, isClockSkewed, ReportStore } from "./reports.ts";

const info = {
  name: "n2",
  http: "h:1",
  labels: { zone: "a" },
  pid: 7,
  version: "1",
  startedAtMs: 5,
  supports: 1,
};

function replica(group: number, state: ReplicaReport["state"] = "follower"): ReplicaReport {
  return { group, replicaId: group * 10, term: 6, state, confVersion: 1 };
}

const term = 9;
const gapMs = 2_000;

describe("reports (R33)", () => {
  it("applies deltas on top of a full report", () => {
    const reports = new ReportStore(term);
    reports.take(2, "b", reportOf({ info, replicas: [replica(1), replica(2)] }), 0, gapMs);
    const delta = reportOf({
      sequence: 2,
      baseTerm: term,
      baseSequence: 1,
      replicas: [replica(3)],
      removed: [1],
    });
    expect(reports.take(2, "b", delta, 500, gapMs)).toEqual({ wantFull: false, changed: true });
    expect([...(reports.get(2)?.replicas.keys() ?? [])].sort()).toEqual([2, 3]);
    const quiet = reportOf({ sequence: 3, baseTerm: term, baseSequence: 2 });
    expect(reports.take(2, "b", quiet, 1_000, gapMs)).toEqual({ wantFull: false, changed: false });
  });

  it("tells a change of rates alone from one that placement must act on at once", () => {
    const reports = new ReportStore(term);
    reports.take(2, "b", reportOf({ info, replicas: [replica(1), replica(2)] }), 0, gapMs);
    const take = (sequence: number, ...replicas: ReplicaReport[]) =>
      reports.take(2, "b", reportOf({ sequence, baseTerm: term, baseSequence: 1, replicas }), 0, gapMs);
    const load = { version: 1, writesPerSecond: 0, readsPerSecond: 50, sustainedPerSecond: 0 };
    expect(take(2, { ...replica(1), load }).isOnlyTraffic).toBe(true);
    expect(take(3, replica(1), replica(2, "leaderless"))).toEqual({ wantFull: false, changed: true });
    expect(take(4, replica(3))).toEqual({ wantFull: false, changed: true });
  });

  it("accepts a node's reports again after a forged sequence number has aged (R40)", () => {
    const reports = new ReportStore(term);
    const first = reportOf({ sequence: Number.MAX_SAFE_INTEGER, info, replicas: [replica(1)] });
    reports.take(2, "b", first, 0, gapMs);
    const delta = reportOf({ sequence: 2, baseTerm: term, baseSequence: 1 });
    expect(reports.take(2, "b", delta, gapMs, gapMs)).toEqual({ wantFull: false, changed: false });
    expect(reports.take(2, "b", delta, gapMs + 1, gapMs)).toEqual({ wantFull: true, changed: false });
    reports.take(2, "b", reportOf({ sequence: 3, info, replicas: [replica(2)] }), gapMs + 2, gapMs);
    expect([...(reports.get(2)?.replicas.keys() ?? [])]).toEqual([2]);
  });

  it.each([
    { name: "of another term", boot: "b", delta: { baseTerm: term - 1, baseSequence: 1 } },
    { name: "with an unknown base", boot: "b", delta: { baseTerm: term, baseSequence: 5 } },
    { name: "of another process", boot: "c", delta: { baseTerm: term, baseSequence: 1 } },
  ])("a delta $name triggers a full report", ({ boot, delta }) => {
    const reports = new ReportStore(term);
    reports.take(2, "b", reportOf({ info, replicas: [replica(1)] }), 0, gapMs);
    const late = reportOf({ sequence: 7, replicas: [replica(4)], ...delta });
    expect(reports.take(2, boot, late, 500, gapMs)).toEqual({ wantFull: true, changed: false });
    expect(reports.get(2)?.replicas.has(4)).toBe(false);
  });

  it("ignores a report that arrives out of order", () => {
    const reports = new ReportStore(term);
    reports.take(2, "b", reportOf({ sequence: 4, info, replicas: [replica(1)] }), 0, gapMs);
    reports.take(2, "b", reportOf({ sequence: 3, info }), 10, gapMs);
    expect(reports.get(2)?.replicas.has(1)).toBe(true);
  });

  it("tracks since when a node has reported without a gap", () => {
    const reports = new ReportStore(term);
    const at = (sequence: number, nowMs: number): void =>
      void reports.take(2, "b", reportOf({ sequence, info }), nowMs, gapMs);
    at(1, 100);
    at(2, 1_000);
    expect(reports.get(2)?.sinceMs).toBe(100);
    at(3, 9_000);
    expect(reports.get(2)?.sinceMs).toBe(9_000);
  });

  it("survive encoding and decoding", () => {
    const lead = {
      descriptor: {
        id: 3,
        keyspace: 1,
        start: Uint8Array.of(1),
        end: new Uint8Array(0),
        epoch: { version: 1, confVersion: 2 },
        replicas: [{ replicaId: 1, nodeId: 2, role: "voter" as const }],
      },
      peers: [{ replicaId: 2, lag: 5, active: true, state: "Probe" as const }],
      bytes: 10,
      keys: 2,
      writesPerSecond: 1.5,
      readsPerSecond: 0,
      rooted: true,
    };
    const load = { version: 1, writesPerSecond: 1.5, readsPerSecond: 0, sustainedPerSecond: 0.5 };
    const sent = reportOf({
      info,
      absent: [3],
      removed: [8],
      replicas: [{ ...replica(3, "leader"), lead, load }],
    });
    const got = nodeReportCodec.decode(nodeReportCodec.encode(sent));
    expect(got).toEqual(sent);
  });
});

it.each([
  { confVersions: [0, 1], canElect: true },
  { confVersions: [0, 0], canElect: false },
])("R5: two of three voters at $confVersions can elect a leader: $canElect", ({ confVersions, canElect }) => {
  const fixture = modelOf(3, [{ id: 2, on: [1, 2, 3] }], { voters: [2] });
  const { state, placement, shards } = fixture;
  const { descriptor } = shards.get(2)!;
  state.own = placement.descriptor;
  state.shards.set(2, { descriptor });
  const reports = new ReportStore(term);
  for (const [i, { nodeId, replicaId }] of descriptor.replicas.slice(1).entries()) {
    const own = { ...replica(0), replicaId: state.own.replicas[0]!.replicaId };
    const shard = { ...replica(2, "leaderless"), replicaId, confVersion: confVersions[i]! };
    reports.take(nodeId, "b", reportOf({ info, replicas: [own, shard] }), 1e6, gapMs);
  }
  const now = { sinceMs: 0, orEarlier: true };
  const model = { ...fixture, ...new GroupModels(reports).update(state, new Set([2, 3]), now, 9) };
  expect(canHaveLeader(model, model.shards.get(2)!)).toBe(canElect);
  expect(/shard 2 .* has lost its quorum/.test(canLose(model).reason)).toBe(!canElect);
});

describe("clocks (R25)", () => {
  it.each([
    { name: "all agree", offsets: [0, 100, -100], off: [] },
    { name: "one of three ahead", offsets: [0, 100, 900_000], off: [3] },
    { name: "two nodes disagree: each is half of the cluster", offsets: [0, 900_000], off: [] },
    { name: "alone", offsets: [5], off: [] },
    { name: "all three disagree", offsets: [0, 900_000, 1_800_000], off: [1, 2, 3] },
    { name: "two against two", offsets: [0, 0, 900_000, 900_000], off: [] },
    { name: "two against three", offsets: [0, 0, 0, 900_000, 900_000], off: [4, 5] },
    { name: "a host has one vote", offsets: [0, 0, 0, 900_000, 900_000], hosts: "aaabc", off: [1, 2, 3] },
  ])("$name", ({ offsets, hosts = "", off }) => {
    const nodes = new Map([...hosts].map((host, i) => [i + 1, { labels: { host } }]));
    const map = new Map(offsets.map((offset, i) => [i + 1, offset]));
    expect([...map.keys()].filter((node) => isClockSkewed(node, map, nodes, 500))).toEqual(off);
  });

  it("one delayed report does not make a clock look slow", () => {
    const reports = new ReportStore(term);
    reports.take(2, "b", reportOf({ info, wallMicros: 1_000_000 }), 1_000, gapMs);
    reports.take(2, "b", reportOf({ sequence: 2, info, wallMicros: 1_500_000 }), 9_000, gapMs);
    const reported = reports.get(2);
    expect(reported === undefined ? undefined : clockOffset(reported)).toBe(0);
  });
});

describe("liveness (R32)", () => {
  const facts = {
    ageMs: 400_000,
    linkLost: true,
    loggedDown: false,
    witnesses: 2,
    missedBy: 2,
    suspectAfterMs: 2_000,
    downAfterMs: 300_000,
  };
  it.each([
    { name: "silent for long, unreachable from all witnesses", change: {}, want: "down" },
    {
      name: "silent for long, reachable from half of the witnesses",
      change: { missedBy: 1 },
      want: "suspect",
    },
    {
      name: "silent for long, without witnesses",
      change: { witnesses: 0, missedBy: 0 },
      want: "down",
    },
    { name: "joined late in the term", change: { silentMs: 10 }, want: "suspect" },
    { name: "briefly silent", change: { ageMs: 5_000 }, want: "suspect" },
    { name: "link lost a moment ago", change: { ageMs: 100 }, want: "suspect" },
    { name: "reporting", change: { ageMs: 100, linkLost: false }, want: "up" },
    { name: "recorded as down", change: { ageMs: 0, linkLost: false, loggedDown: true }, want: "down" },
  ])("$name: $want", ({ change, want }) => {
    expect(livenessOf({ ...facts, silentMs: change.ageMs ?? facts.ageMs, ...change })).toBe(want);
  });
});
