import { describe, expect, it } from "vitest";
import type { NodeId } from "#proto";
import { Pace } from "#runtime";
import { lowSpaceThresholdBytes } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import { withLeaders } from "../testing/harness.ts";

const entryBytes = 1_000;
const scaled = {
  compactLogBytes: 8 * entryBytes,
  compactCapBytes: 16 * entryBytes,
  retainedLogBytes: 400 * entryBytes,
  pacedLagBytes: 32 * entryBytes,
  pacedBytesPerSMin: 4 * entryBytes,
  snapshotChunkBytes: entryBytes,
  maxEntriesBytesPerMessage: entryBytes,
  maxInflightMessages: 2,
};
const slow = { tags: ["slow"] };

/** One group on three of four nodes, and `sources` writers that each offer 50 entries per second. */
function fixture(limits: Partial<HostLimits> = {}, sources = 1) {
  const h = withLeaders({ nodes: 4, limits: { ...scaled, ...limits } });
  const leader = h.leaderOf(1) ?? 0;
  const [follower = 0, other = 0] = [1, 2, 3].filter((node) => node !== leader);
  const groupOn = (node: NodeId) => h.host(node).view(1) as Group;
  const limit = () => h.host(leader).writeLimit(1);
  const paces = Array.from({ length: sources }, () => new Pace(h.clock));
  const load = { isOn: true };
  const write = (): void => {
    for (const pace of paces) {
      if (!pace.isOpen(limit()?.bytesPerS ?? Number.POSITIVE_INFINITY)) continue;
      pace.spend(entryBytes);
      h.host(leader).propose(1, Buffer.alloc(entryBytes), () => {});
    }
    if (load.isOn) h.clock.after(20, write);
  };
  write();
  const lagOf = (node: NodeId) =>
    groupOn(leader).commit - (groupOn(leader).core.acknowledgedBy(node)?.match ?? 0);
  return {
    ...{ h, leader, follower, other, groupOn, limit, load, lagOf },
    /** With the default delay, the node takes 20 entries per second. */
    slowDown(node: NodeId, delayMs = 100): void {
      h.network.setLink(`n${leader}`, `n${node}`, { delayMsMin: delayMs, delayMsMax: delayMs });
    },
    restartBehindLog(): void {
      h.crash(follower, "all");
      h.run(1_000);
      h.boot(follower);
    },
    leaveSpare(node: NodeId, bytes: number): void {
      const disk = h.disk(node);
      disk.faults.occupiedBytes = disk.freeBytes - lowSpaceThresholdBytes(disk.totalBytes) - bytes;
    },
    untilCaughtUp: (node: NodeId) => h.until("it has caught up", () => lagOf(node) <= 3, 120_000),
  };
}

describe("the log for a lagging follower (R9)", () => {
  it("lasts through its snapshot on every replica, and shrinks afterwards without further writes", () => {
    const f = fixture({ snapshotBytesPerS: 30 * entryBytes });
    const { h, follower } = f;
    const sizes = () => [f.leader, f.other].map((node) => f.groupOn(node).log.bytes);
    f.restartBehindLog();
    h.until("the install", () => h.host(follower).stats.snapshotsInstalled > 0);
    expect(Math.min(...sizes())).toBeGreaterThan(3 * scaled.compactCapBytes);
    f.untilCaughtUp(follower);
    expect(h.host(follower).stats.snapshotsInstalled).toBe(1);
    f.load.isOn = false;
    h.until("the logs are short", () => Math.max(...sizes()) < scaled.compactLogBytes);
  });

  it("outlasts a short suspicion, but not a long one", () => {
    const { h, leader, follower, groupOn, load, lagOf } = fixture();
    h.run(500);
    h.crash(follower, "all");
    h.until("it lags", () => lagOf(follower) >= 12);
    load.isOn = false;
    h.run(2_000);
    expect(groupOn(leader).log.bytes).toBeGreaterThan(12 * entryBytes);
    h.until("the log is short", () => groupOn(leader).log.bytes < scaled.compactLogBytes, 40_000);
  });

  it("ends its snapshot before it makes the disk low on space", slow, () => {
    const f = fixture({ snapshotBytesPerS: entryBytes / 4, pacedBytesPerSMin: 40 * entryBytes });
    f.restartBehindLog();
    f.leaveSpare(f.leader, 300 * entryBytes);
    const host = f.h.host(f.leader);
    f.h.until("the snapshot fails", () => host.stats.snapshotsFailed > 0);
    expect(host.ailment).toBeUndefined();
    f.h.until("the log is short", () => f.groupOn(f.leader).log.bytes < scaled.compactCapBytes, 200);
  });
});

describe("writers (R103)", () => {
  it.each([1, 2])(
    "from %i sources keep to what a slow follower sustains, until it has caught up",
    (sources) => {
      const { h, follower, limit, slowDown, untilCaughtUp } = fixture({}, sources);
      slowDown(follower);
      h.until("they are paced", () => limit() !== undefined);
      expect(limit()).toEqual({ node: follower, bytesPerS: expect.closeTo(15 * sources * entryBytes, -4) });
      untilCaughtUp(follower);
      h.until("the limit is lifted", () => limit() === undefined);
      expect(h.host(follower).stats.snapshotsInstalled).toBe(0);
    },
  );

  it("slow down during a snapshot that would outlast the log", slow, () => {
    const f = fixture({ snapshotBytesPerS: 8 * entryBytes });
    f.restartBehindLog();
    f.leaveSpare(f.leader, 1_000 * entryBytes);
    f.h.until("they are paced", () => f.limit() !== undefined);
    expect(f.groupOn(f.leader).outgoing.any).toBe(true);
    f.untilCaughtUp(f.follower);
    expect(f.h.host(f.leader).stats.snapshotsFailed).toBe(0);
  });

  it("wait for a learner's lag, but not for its debt", slow, () => {
    const { h, leader, limit, slowDown, untilCaughtUp } = fixture();
    const change = {
      transition: "auto",
      changes: [{ kind: "learner", id: 4 }],
      context: new Uint8Array(0),
    } as const;
    h.run(100);
    h.host(leader).proposeConfChange(1, change, () => {});
    h.until("the install", () => h.host(4).stats.snapshotsInstalled > 0);
    h.disk(4).faults.slowTables = { bytesPerS: 0, debtBytesMax: 400 * entryBytes };
    h.until("it has debt", () => (h.engines.get(4)?.maintenance.pressure?.().debtShare ?? 0) > 0.1);
    h.run(300);
    expect(limit()).toBeUndefined();
    h.disk(4).faults.slowTables = undefined;
    slowDown(4);
    h.until("they are paced", () => limit()?.node === 4);
    untilCaughtUp(4);
    expect(h.host(4).stats.snapshotsInstalled).toBe(1);
  });

  it.each(["dead", "unhealthy", "stuck", "too slow"])(
    "do not wait for a follower that is %s",
    slow,
    (fault) => {
      const { h, leader, follower, groupOn, limit, slowDown, leaveSpare, lagOf } = fixture({
        pacedBytesPerSMin: 10 * entryBytes,
      });
      slowDown(follower);
      h.until("they are paced", () => limit() !== undefined);
      if (fault === "dead") h.crash(follower);
      if (fault === "unhealthy") leaveSpare(follower, -1);
      if (fault === "stuck") groupOn(follower).backlog.admits = () => false;
      if (fault === "too slow") slowDown(follower, 400);
      h.until("the limit is lifted", () => limit() === undefined, 5_000);
      const { commit } = groupOn(leader);
      h.run(2_000);
      expect(groupOn(leader).commit - commit).toBeGreaterThan(95);
      expect(lagOf(follower)).toBeGreaterThan(32);
    },
  );
});
