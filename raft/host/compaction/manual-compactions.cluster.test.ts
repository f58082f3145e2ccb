import { describe, expect, it } from "vitest";
import type { NodeId } from "#proto";
import type { Group } from "../group/group.ts";
import { type HarnessOptions, type HostHarness, withLeaders } from "../testing/harness.ts";

const three = [1, 2, 3];

function written(count: number, options: HarnessOptions = {}): HostHarness {
  const h = withLeaders(options);
  for (let i = 0; i < count; i++) expect(h.put(1, `v${i}`)).toBe("applied");
  h.run(500);
  return h;
}

function compact(h: HostHarness, node: NodeId): boolean {
  return h.wait("the result", (done) => h.host(node).compact(1, done));
}

const groupOn = (h: HostHarness, node: NodeId): Group => h.host(node).view(1) as Group;

describe("a manual compaction", () => {
  it("compacts to the applied index in slices, on every role and for any log size (R13)", () => {
    const h = written(40, { limits: { sliceRows: 7 } });
    for (const node of three) {
      expect(compact(h, node)).toBe(true);
      const { log, applied } = groupOn(h, node);
      expect(log.firstIndex()).toBe(applied + 1);
      expect(compact(h, node)).toBe(true);
    }
    expect(h.put(1, "after")).toBe("applied");
    for (const node of three) {
      h.crash(node, "all");
      h.boot(node);
    }
    h.until("again", () => h.leaderOf(1) !== undefined);
    expect(h.put(1, "later")).toBe("applied");
    h.until("all", () => three.every((node) => h.machine(node, 1).commands().length === 42));
  });

  it("does not wait for a failed follower, which then gets a snapshot (R9)", () => {
    const h = written(5);
    const leader = h.leaderOf(1) ?? 0;
    const away = three.find((node) => node !== leader) ?? 0;
    h.crash(away, "all");
    for (let i = 0; i < 20; i++) h.put(1, `w${i}`);
    h.until("suspected", () => h.host(leader).suspected(away));
    expect(compact(h, leader)).toBe(true);
    expect(groupOn(h, leader).log.firstIndex()).toBe(groupOn(h, leader).applied + 1);
    h.boot(away);
    h.until("installed", () => h.host(away).stats.snapshotsInstalled === 1, 60_000);
    h.until("caught up", () => h.machine(away, 1).commands().length === 25);
  });

  it("fails if there is no replica, or if the host stops", () => {
    const h = written(1);
    const results: boolean[] = [];
    h.host(1).compact(9, (compacted) => results.push(compacted));
    expect(results).toEqual([false]);
    h.host(1).compact(1, (compacted) => results.push(compacted));
    h.host(1).stop();
    expect(results).toEqual([false, false]);
  });
});
