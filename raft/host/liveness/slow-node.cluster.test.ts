// @module-tag slow
import { describe, expect, it } from "vitest";
import type { NodeId } from "#proto";
import { LoadedCluster } from "../testing/loaded-cluster.ts";

const minuteMs = 60_000;
type Fault = (c: LoadedCluster) => unknown;

function untilEvicted(c: LoadedCluster, ...nodes: NodeId[]): void {
  const hasOtherLeader = (group: number, node: NodeId): boolean => (c.h.leaderOf(group) ?? node) !== node;
  const isEvicted = (node: NodeId): boolean =>
    c.slowNodes.includes(node) && c.nodes.every((group) => hasOtherLeader(group, node));
  c.h.until(`nodes ${nodes} are slow and lead nothing`, () => nodes.every(isEvicted), 30_000);
}

/** @returns the virtual time that the recovery of all nodes took, in ms */
function untilRecovered(c: LoadedCluster): number {
  const startMs = c.h.clock.nowMs();
  c.h.until("no node is slow", () => c.slowNodes.length === 0, 3 * minuteMs);
  return c.h.clock.nowMs() - startMs;
}

function expectNoneSlow(c: LoadedCluster): void {
  c.h.run(minuteMs);
  expect([...c.everSlow]).toEqual([]);
}

describe("R39: a node that is much slower than its peers", () => {
  it.each<[string, Fault]>([
    ["100 ms each way", (c) => c.delay(1, 100)],
    ["jitter", (c) => c.setLinks(1, { delayMsMax: 150 })],
    ["packet loss", (c) => c.setLinks(1, { loss: 0.3 })],
    [
      "loss of its own packets only",
      (c) => [2, 3].map((to) => c.h.network.setLink("n1", `n${to}`, { loss: 0.5 })),
    ],
    ["a pause of 300 ms every second", (c) => c.pauseRepeatedly(1, 300, 1_000)],
    ["a pause of 500 ms every 5 s", (c) => c.pauseRepeatedly(1, 500, 5_000)],
    ["a pause of 2 s every 10 s", (c) => c.pauseRepeatedly(1, 2_000, 10_000)],
  ])("leads nothing within 30 s, and for as long as it has %s", (_, fault) => {
    const c = new LoadedCluster();
    fault(c);
    untilEvicted(c, 1);
    for (let ms = 0; ms < minuteMs + 10_000; ms += 5_000) {
      c.h.host(c.h.leaderOf(1) ?? 0).transferLeader(1, 1);
      expect(c.medianWriteMs(5_000)).toBeLessThan(20);
      expect([c.slowNodes, c.leads(1)]).toEqual([[1], false]);
    }
    expect([...c.everSlow]).toEqual([1]);
  });

  it("reports what it measured, and no disk condition", () => {
    const c = new LoadedCluster();
    c.delay(1, 100);
    expect(c.medianWriteMs(5_000)).toBeGreaterThanOrEqual(200);
    untilEvicted(c, 1);
    const { slowness, ailment } = c.h.host(1);
    expect(slowness?.roundTripMs).toBeCloseTo(200, -1);
    expect(slowness?.peersRoundTripMs).toBeLessThan(5);
    expect(ailment).toBeUndefined();
  });

  it.each([
    { nodes: 5, slow: [1, 2] },
    { nodes: 7, slow: [1] },
  ])("is found as $slow among $nodes nodes", ({ nodes, slow }) => {
    const c = new LoadedCluster({ nodes });
    for (const node of slow) c.delay(node, 100);
    untilEvicted(c, ...slow);
    expect(c.medianWriteMs(10_000)).toBeLessThan(20);
    expect([...c.everSlow].sort()).toEqual(slow);
  });

  it("is found soon after delays of the whole cluster", () => {
    const c = new LoadedCluster();
    for (const node of c.nodes) c.delay(node, 100);
    c.h.run(20_000);
    c.h.network.heal();
    c.h.run(30_000);
    c.delay(1, 100);
    untilEvicted(c, 1);
  });

  it("is found beside a dead node, and among zones", () => {
    const c = new LoadedCluster({ nodes: 5 });
    c.h.network.setDefaultLink({ delayMsMin: 10, delayMsMax: 15 });
    c.h.crash(5);
    c.delay(1, 110);
    untilEvicted(c, 1);
    expect([...c.everSlow].filter((node) => node !== 1)).toEqual([]);
  });

  it("leads again after it has been healthy for a while, which is longer after a relapse", () => {
    const c = new LoadedCluster();
    const [firstMs = 0, secondMs = 0] = [1, 2].map(() => {
      c.delay(1, 100);
      untilEvicted(c, 1);
      // An honest distance must not keep it from recovering.
      c.delay(1, 40);
      const recoveryMs = untilRecovered(c);
      c.h.run(500);
      c.h.host(c.h.leaderOf(1) ?? 0).transferLeader(1, 1);
      c.h.until("it leads again", () => c.leads(1));
      return recoveryMs;
    });
    expect(firstMs).toBeGreaterThan(45_000);
    expect(secondMs).toBeGreaterThan(firstMs + 25_000);
  });

  it("stays slow while one of its two peers is dead, and recovers without that peer", () => {
    const c = new LoadedCluster();
    c.delay(1, 100);
    untilEvicted(c, 1);
    c.h.crash(3);
    c.h.run(2 * minuteMs);
    expect([c.slowNodes, c.leads(1), c.h.put(1, "x")]).toEqual([[1], false, "applied"]);
    c.h.network.heal();
    untilRecovered(c);
  });

  it("leads if the other voters are worse off", () => {
    const c = new LoadedCluster();
    c.delay(1, 100);
    untilEvicted(c, 1);
    for (const node of [2, 3]) c.h.host(node).drain();
    c.h.until("it leads", () => c.nodes.every((group) => c.h.leaderOf(group) === 1));
  });

  it("is not marked while its own work saturates its CPU", () => {
    let isCpuBound = true;
    const c = new LoadedCluster({ isCpuBound: (node) => node === 1 && isCpuBound });
    c.pauseRepeatedly(1, 300, 500);
    expectNoneSlow(c);
    expect(c.leads(1)).toBe(true);
    isCpuBound = false;
    untilEvicted(c, 1);
  });
});

describe("R39: no node is slow", () => {
  it.each<[string, Fault]>([
    ["all links are slow", (c) => c.nodes.map((node) => c.delay(node, 100))],
    ["two of three nodes are slow", (c) => [1, 2].map((node) => c.delay(node, 100))],
    ["a single link is slow", (c) => c.h.network.setLink("n1", "n2", { delayMsMin: 300, delayMsMax: 300 })],
    ["one zone is 90 ms away", (c) => c.delay(1, 45)],
    ["all nodes pause together", (c) => c.nodes.map((node) => c.pauseRepeatedly(node, 500, 7_000))],
    ["all nodes pause often", (c) => c.nodes.map((node) => c.pauseRepeatedly(node, 300, 900 + 170 * node))],
    ["one node has short pauses", (c) => c.pauseRepeatedly(1, 80, 330)],
    ["one node pauses once for 20 s", (c) => c.pause(1, 20_000)],
    ["a slow node has one live peer", (c) => [c.h.crash(3), c.delay(1, 100)]],
  ])("if %s", (_, fault) => {
    const c = new LoadedCluster();
    fault(c);
    expectNoneSlow(c);
  });

  it.each([2, 3])("if all nodes have the same rate of random pauses, with seed %i", (seed) => {
    const c = new LoadedCluster({ seed });
    for (const node of c.nodes) {
      const random = c.h.random.fork(`pauses${node}`);
      for (let atMs = 0; atMs < 4 * minuteMs; atMs += 700 + random.below(20_000))
        c.h.clock.after(atMs, () => c.pause(node, 100 + random.below(500)));
    }
    c.h.run(3 * minuteMs);
    expectNoneSlow(c);
  });

  it("if there are two nodes", () => {
    const c = new LoadedCluster({ nodes: 2 });
    c.delay(1, 100);
    expectNoneSlow(c);
  });

  it("if a cold node is slower than the warm ones", () => {
    const c = new LoadedCluster({ isCold: (node) => node === 1 });
    c.delay(1, 100);
    expectNoneSlow(c);
  });

  it("if both peers of a healthy node are saturated", () => {
    const c = new LoadedCluster({ isCpuBound: (node) => node !== 3 });
    for (const node of [1, 2]) c.pauseRepeatedly(node, 300, 400 + 70 * node);
    expectNoneSlow(c);
  });

  it("if a node stalls for the first 15 s after its start, with another clock", () => {
    const c = new LoadedCluster();
    c.h.crash(1);
    c.h.boot(1);
    c.h.clock.after(15_000, c.pauseRepeatedly(1, 400, 600));
    expectNoneSlow(c);
  });
});
