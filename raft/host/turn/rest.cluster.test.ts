/** A node without work rests, and still notices a failure as soon as a busy one (R143). @module */
import { expect, it } from "vitest";
import { defaultTiming } from "../config.ts";
import { HostHarness } from "../testing/harness.ts";

const nodes = [1, 2, 3];
const { tickMs, electionMinMs, leaseMs } = defaultTiming;
/** Moves an event through the interval of a resting node's heartbeats. */
const offsetsMs = [1, 60, 125, 190, 249];

/** @param skewMs - between the wall clocks of consecutive nodes */
function restingGroup(skewMs = 0) {
  const muted = new Set<number>();
  const h = new HostHarness({
    makeClock: (node, world) => ({
      nowMs: () => world.nowMs(),
      idleMs: () => world.idleMs(),
      wallMicros: () => world.wallMicros() + 1_000 * skewMs * node,
      after: (delayMs, run) => world.after(delayMs, run),
      soon: (run) => world.soon(run),
    }),
    tap: (node, transport) => {
      const heartbeat = transport.heartbeat.bind(transport);
      transport.heartbeat = (peers, body) => heartbeat(peers, () => (muted.has(node) ? undefined : body()));
      return transport;
    },
  });
  h.create(1, nodes);
  h.until("all quiesce", () => nodes.every((node) => h.host(node).view(1)?.quiesced));
  h.run(3_000);
  const leader = h.leaderOf(1) ?? 0;
  /** The turns and the heartbeats to one peer that each node has within a second. */
  const rates = () => {
    const totals = () =>
      nodes.map((node) => [h.host(node).stats.turns, h.transport(node).stats.heartbeatsSent / 2]);
    const before = totals();
    h.run(1_000);
    return totals().map((counts, at) => counts.map((count, i) => count - before[at]![i]!));
  };
  return { h, muted, rates, leader, followers: nodes.filter((node) => node !== leader) };
}

const resting = nodes.map(() => [4, 4]);

it.each([0, 83])(
  "R143: idle nodes with clocks %i ms apart rest, and keep their leader for an hour",
  (skewMs) => {
    const { h, rates, leader } = restingGroup(skewMs);
    const term = h.host(leader).view(1)?.term;
    expect(rates()).toEqual(resting);
    h.run(3_600_000);
    expect(rates()).toEqual(resting);
    for (const node of nodes)
      expect([h.host(node).view(1)?.term, h.host(node).slowness]).toEqual([term, undefined]);
  },
);

it("R143: a write restores ticks and heartbeats, until the nodes have been idle for two seconds", () => {
  const { h, rates } = restingGroup();
  h.put(1, "x");
  h.run(2 * tickMs);
  for (const node of nodes) expect(h.machine(node, 1).commands()).toEqual(["x"]);
  expect(rates()).toEqual(nodes.map(() => [20, 10]));
  h.run(1_500);
  expect(rates()).toEqual(resting);
});

it("R143: the peers of a busy node send it all heartbeats, although they rest", () => {
  const { h, rates } = restingGroup();
  h.create(2, [1]);
  const write = (): void => {
    h.host(1).propose(2, Buffer.from("x"), () => {});
    h.clock.after(tickMs, write);
  };
  write();
  h.run(500);
  expect(rates().slice(1)).toEqual([
    [4, 10],
    [4, 10],
  ]);
});

it.each(offsetsMs)(
  "R143: a node that hangs after %i ms is suspected within an election timeout",
  (offsetMs) => {
    const { h, muted, leader, followers } = restingGroup(83);
    h.run(offsetMs);
    muted.add(leader);
    const lastMs = followers.map((node) => h.transport(node).lastSeenMs(`${leader}`)!);
    const suspects = () => followers.map((node) => h.host(node).suspected(leader));
    h.run(Math.min(...lastMs) + electionMinMs - h.clock.nowMs() - 1);
    expect(suspects()).toEqual([false, false]);
    h.run(tickMs + 5);
    expect(suspects()).toEqual([true, true]);
  },
);

it.each(offsetsMs)(
  "R143, R21: a request for a node that died after %i ms makes all its peers find it",
  (offsetMs) => {
    const { h, leader, followers } = restingGroup(83);
    h.run(offsetMs);
    h.crash(leader);
    h.transport(followers[0]!).send(`${leader}`, "request", Buffer.from("x"));
    h.run(1.125 * leaseMs + 10);
    expect(followers.map((node) => h.host(node).suspected(leader))).toEqual([true, true]);
  },
);

it("R143, R39: a resting node notices that another program has filled its disk", () => {
  const { h, leader } = restingGroup();
  const disk = h.disk(leader);
  disk.faults.occupiedBytes = disk.freeBytes - 1_000_000;
  h.run(251);
  expect(h.host(leader).ailment).toBe("no_space");
});
