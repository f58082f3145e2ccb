// @module-tag slow
import { describe, expect, it } from "vitest";
import type { NodeId } from "#proto";
import { HostHarness } from "../testing/harness.ts";

const nodes = [1, 2, 3];
const wakeWindow = 8;
const groups = Array.from({ length: 120 }, (_, at) => at + 1);

/** Far more quiesced groups than the window admits. */
function cluster() {
  const faults = { withoutHeartbeats: 0 };
  const h = new HostHarness({
    limits: { wakeWindow },
    syncDelayMs: () => 20,
    tap: (node, transport) => {
      const heartbeat = transport.heartbeat.bind(transport);
      transport.heartbeat = (peers, body) =>
        heartbeat(peers, () => (faults.withoutHeartbeats === node ? undefined : body()));
      return transport;
    },
  });
  const isSettled = (): boolean =>
    [...h.hosts.values()].every(
      (host) => host.size.awake === 0 && groups.every((id) => h.hosts.has(host.view(id)?.leaderNode ?? 0)),
    );
  /** Runs until all replicas quiesce under a live leader. @returns the most groups awake on one node */
  const settle = (): number => {
    let most = 0;
    for (let step = 0; !isSettled(); step++) {
      if (step === 3_000) throw new Error("the groups do not settle");
      h.run(20);
      most = Math.max(most, ...[...h.hosts.values()].map(({ size }) => size.awake));
    }
    return most;
  };
  for (const group of groups) h.create(group, nodes);
  settle();
  const terms = (node: NodeId): number[] => groups.map((id) => h.host(node).view(id)?.term ?? 0);
  const ledBy = (node: NodeId): number[] => groups.filter((id) => h.leaderOf(id) === node);
  return { h, faults, settle, terms, ledBy };
}

describe("many more groups than the wake window (R20)", () => {
  it("elects the dead node's successors a window at a time, in one term each, and takes the node back likewise", () => {
    const { h, settle, terms, ledBy } = cluster();
    const [led, before] = [ledBy(1), terms(2)];
    expect(led.length).toBeGreaterThan(4 * wakeWindow);
    h.crash(1, "all");
    // Each survivor also takes part in the other's elections.
    expect(settle()).toBeLessThanOrEqual(3 * wakeWindow);
    const after = groups.map((id, at) => (before[at] ?? 0) + Number(led.includes(id)));
    expect(terms(2)).toEqual(after);
    h.boot(1);
    h.run(100);
    expect(settle()).toBeLessThanOrEqual(6 * wakeWindow);
    expect(terms(1)).toEqual(after);
  });

  it("cancels the waiting campaigns when a silent node returns", () => {
    const { h, faults, settle, ledBy } = cluster();
    const led = ledBy(1);
    faults.withoutHeartbeats = 1;
    h.until("node 1 is suspected", () => h.host(2).suspected(1) && h.host(3).suspected(1));
    faults.withoutHeartbeats = 0;
    h.run(200);
    settle();
    expect(ledBy(1).length).toBeGreaterThanOrEqual(led.length - 4 * wakeWindow);
  });

  it("keeps few groups awake on a node that restarts without a quorum, and elects all when the quorum is back", () => {
    const { h, settle } = cluster();
    for (const node of nodes) h.crash(node, "all");
    h.boot(1);
    h.run(10_000);
    expect(h.host(1).size.awake).toBeLessThanOrEqual(3 * wakeWindow);
    h.boot(2);
    h.run(100);
    expect(settle()).toBeLessThanOrEqual(6 * wakeWindow);
    expect(h.put(groups.length, "x")).toBe("applied");
  });

  it("transfers all leaderships of a draining node a window at a time", () => {
    const { h, settle, ledBy } = cluster();
    h.host(1).drain();
    expect(h.host(1).size.awake).toBe(wakeWindow);
    h.until("no leader is left", () => h.host(1).leadersToTransfer === 0);
    settle();
    expect(ledBy(1)).toEqual([]);
  });
});

it("lets an active group campaign at once when a node that was silent turns out to be gone (R21)", () => {
  const { h, faults, ledBy } = cluster();
  const [group = 0] = ledBy(1);
  faults.withoutHeartbeats = 1;
  h.until("node 1 is suspected", () => {
    h.host(2).read(group, { lease: false, timeoutMs: 100 }, () => {});
    h.host(3).read(group, { lease: false, timeoutMs: 100 }, () => {});
    h.run(50);
    return h.host(2).suspected(1) && h.host(3).suspected(1);
  });
  h.crash(1, "all");
  // Less than the shortest election timeout.
  h.run(400);
  for (const node of [2, 3]) expect(h.host(node).view(group)?.leaderNode).not.toBe(1);
});
