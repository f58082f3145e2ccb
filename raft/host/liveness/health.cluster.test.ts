// @module-tag slow

import { describe, expect, it } from "vitest";
import type { NodeId } from "#proto";
import type { Transport } from "#transport";
import { type HostHarness, withLeaders } from "../testing/harness.ts";
import { heartbeatCodec } from "./heartbeat-payload.ts";

const three = [1, 2, 3];

function started(): HostHarness {
  const h = withLeaders();
  h.put(1, "first");
  return h;
}

const leaderOf = (h: HostHarness): NodeId => h.leaderOf(1) ?? 0;

/** Generates write load for `ms`. */
function busy(h: HostHarness, ms: number): void {
  for (const endMs = h.clock.nowMs() + ms; h.clock.nowMs() < endMs; h.run(20)) {
    h.host(leaderOf(h)).propose(1, Buffer.from("load"), () => {});
  }
}

const setSyncMs = (h: HostHarness, node: NodeId, ms: number): void => {
  h.disk(node).faults.syncDelayMs = () => ms;
};
const leaveFree = (h: HostHarness, node: NodeId, bytes: number): void => {
  h.disk(node).faults.occupiedBytes = h.disk(node).totalBytes - bytes;
};

describe("a node with slow syncs (R39)", () => {
  it("transfers its leaderships and gets none until it recovers", () => {
    const h = started();
    const unhealthy = leaderOf(h);
    for (const node of three) setSyncMs(h, node, node === unhealthy ? 500 : 2);
    busy(h, 6_000);
    expect(h.host(unhealthy).ailment).toBe("slow_disk");
    const next = leaderOf(h);
    expect(next).not.toBe(unhealthy);
    h.host(next).transferLeader(1, unhealthy);
    busy(h, 3_000);
    expect(leaderOf(h)).toBe(next);
    // The node tracks its disk's condition even without writes.
    h.run(70_000);
    expect(h.host(unhealthy).ailment).toBe("slow_disk");
    setSyncMs(h, unhealthy, 2);
    h.run(35_000);
    expect(h.host(unhealthy).ailment).toBeUndefined();
    h.host(next).transferLeader(1, unhealthy);
    h.until("it leads again", () => leaderOf(h) === unhealthy);
  });

  it("keeps leading if all nodes are equally slow", () => {
    const h = started();
    const leader = leaderOf(h);
    for (const node of three) setSyncMs(h, node, 500);
    busy(h, 10_000);
    expect([leaderOf(h), h.host(leader).ailment]).toEqual([leader, undefined]);
  });

  it("keeps leading if no other node can", () => {
    const h = started();
    const unhealthy = leaderOf(h);
    setSyncMs(h, unhealthy, 300);
    for (const node of three) if (node !== unhealthy) leaveFree(h, node, 2 ** 30);
    busy(h, 6_000);
    expect([leaderOf(h), h.host(unhealthy).ailment]).toEqual([unhealthy, "slow_disk"]);
  });
});

describe("a node whose disk fills (R36, R39)", () => {
  it("transfers its leaderships at once", () => {
    const h = started();
    const unhealthy = leaderOf(h);
    leaveFree(h, unhealthy, 2 ** 30);
    h.until("another leads", () => leaderOf(h) !== unhealthy, 1_000);
    expect(h.host(unhealthy).ailment).toBe("low_space");
    expect(h.put(1, "there")).toBe("applied");
  });

  it("gets no entries while the others form a quorum, and catches up once it has space", () => {
    const h = started();
    const full = three.find((node) => node !== leaderOf(h)) ?? 0;
    leaveFree(h, full, 2_000);
    h.run(500);
    for (let i = 0; i < 20; i++) expect(h.put(1, `${i}`.repeat(500))).toBe("applied");
    expect(h.machine(full, 1).commands()).toEqual(["first"]);
    let refused: unknown;
    h.host(full).read(1, { lease: false, timeoutMs: 1_000 }, (outcome) => {
      refused = outcome;
    });
    expect(refused).toEqual({ kind: "refused", reason: "not_leader", leaderNode: leaderOf(h) });
    leaveFree(h, full, 2 ** 33);
    h.until("it has all", () => h.machine(full, 1).commands().length === 21);
  });

  it("gets a new replica's snapshot once it has space, even if it shared no group with the leader meanwhile", () => {
    const h = withLeaders({ nodes: 4 });
    expect(h.put(1, "first")).toBe("applied");
    const leader = leaderOf(h);
    h.create(2, [leader, 4]);
    leaveFree(h, 4, 2_000);
    h.run(1_000);
    h.host(4).destroy(2, () => {});
    h.run(1_000);
    leaveFree(h, 4, 2 ** 33);
    // Longer than a tick, so that the leader checks the new member's disk space before it learns what the
    // member lacks.
    h.network.setDefaultLink({ delayMsMin: 60, delayMsMax: 60 });
    const changes = [{ kind: "learner", id: 4 }] as const;
    h.host(leader).proposeConfChange(
      1,
      { transition: "auto", changes, context: new Uint8Array(0) },
      () => {},
    );
    h.until("it has all", () => h.host(4).view(1)?.applied === h.host(leader).view(1)?.applied);
    h.until("it is live", () => !h.host(leader).suspected(4));
  });

  it("gets entries if the quorum needs it, and its leader reports that there is no space", () => {
    const h = started();
    const leader = leaderOf(h);
    const [full, dead] = three.filter((node) => node !== leader) as [number, number];
    expect(h.host(leader).spaceStatus(1)).toBe("enough");
    leaveFree(h, full, 2 ** 20);
    h.run(500);
    expect(h.host(leader).spaceStatus(1)).toBe("enough");
    h.crash(dead);
    h.until("the failed node is suspected", () => h.host(leader).suspected(dead));
    expect(h.host(leader).spaceStatus(1)).toBe("none");
    expect(h.put(1, "a delete")).toBe("applied");
  });
});

describe("a follower with compaction debt (R102)", () => {
  it("gets no entries while it is stalled, and catches up afterwards", () => {
    const h = started();
    const stalled = three.find((node) => node !== leaderOf(h)) ?? 0;
    h.disk(stalled).faults.slowTables = { bytesPerS: 0, debtBytesMax: 1 };
    h.put(1, "second");
    h.run(500);
    expect(h.put(1, "third")).toBe("applied");
    h.run(500);
    expect(h.machine(stalled, 1).commands()).toEqual(["first", "second"]);
    h.disk(stalled).faults.slowTables = undefined;
    h.until("it has all", () => h.machine(stalled, 1).commands().length === 3);
  });

  it.each([
    { cold: false, ailment: "slow_disk" },
    { cold: true, ailment: undefined },
  ])(
    "is compared only within its tier, and reports $ailment if its peers are cold: $cold",
    ({ cold, ailment }) => {
      const tap = (_node: NodeId, transport: Transport): Transport => {
        const listen = transport.onHeartbeat.bind(transport);
        transport.onHeartbeat = (handler) =>
          listen((sender, body) =>
            handler(sender, heartbeatCodec.encode({ ...heartbeatCodec.decode(body), cold })),
          );
        return transport;
      };
      const h = withLeaders({ tap });
      h.disk(1).faults.slowTables = { bytesPerS: 0, debtBytesMax: 100_000 };
      h.put(1, "x".repeat(45_000));
      h.run(4_000);
      expect(h.host(1).ailment).toBe(ailment);
    },
  );

  it("gets the entries that were held back a few at a time", () => {
    const h = withLeaders({ limits: { maxEntriesBytesPerMessage: 8000 } });
    const stalled = three.find((node) => node !== leaderOf(h)) ?? 0;
    h.disk(stalled).faults.slowTables = { bytesPerS: 0, debtBytesMax: 1 };
    h.put(1, "first");
    h.run(500);
    for (let i = 0; i < 20; i++) h.put(1, `${i}`.padEnd(900));
    const { stats } = h.host(stalled);
    const before = stats.entriesAppended;
    setSyncMs(h, stalled, 50);
    h.disk(stalled).faults.slowTables = undefined;
    h.until("it resumes", () => stats.entriesAppended > before);
    h.run(70);
    expect(stats.entriesAppended - before).toBeLessThanOrEqual(4);
    h.until("it has all", () => h.machine(stalled, 1).commands().length === 21);
  });

  it("receives and installs a snapshot at its own rate", () => {
    const h = withLeaders({
      limits: { compactLogBytes: 4096, snapshotChunkBytes: 1000, snapshotBytesPerS: 50_000 },
    });
    const slow = three.find((node) => node !== leaderOf(h)) ?? 0;
    h.crash(slow);
    h.run(2000);
    for (let i = 0; i < 100; i++) h.put(1, `${i}`.padEnd(1000));
    h.disk(slow).faults.slowTables = { bytesPerS: 5000, debtBytesMax: 20_000 };
    h.boot(slow);
    const { stats } = h.host(slow);
    h.until("the stream starts", () => stats.snapshotBytesReceived > 0);
    h.run(5000);
    expect(stats.snapshotBytesReceived).toBeLessThan(60_000);
    h.until(
      "it has all",
      () => stats.snapshotsInstalled > 0 && h.machine(slow, 1).commands().length === 100,
      90_000,
    );
    expect(stats.snapshotBytesReceived).toBeLessThan(120_000);
  });
});
