/** A node under light load rests, and still notices a failure as soon as a busy one (R143). @module */
import { expect, it } from "vitest";
import { defaultTiming } from "../config.ts";
import { HostHarness } from "../testing/harness.ts";

const nodes = [1, 2, 3];
const { tickMs, electionMinMs, electionMaxMs, leaseMs } = defaultTiming;
/** Moves an event through the interval of a resting node's heartbeats. */
const offsetsMs = [1, 60, 125, 190, 249];

/** @param skewMs - between the wall clocks of consecutive nodes */
function restingGroup(skewMs = 0) {
  const muted = new Set<number>();
  const busy = new Set<number>();
  const h = new HostHarness({
    makeClock: (node, world) => ({
      nowMs: () => world.nowMs(),
      idleMs: () => (busy.has(node) ? 0 : world.idleMs()),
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
  return { h, muted, busy, rates, leader, followers: nodes.filter((node) => node !== leader) };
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

/** Calls `run` every `periodMs`, from now on. */
function repeat(h: HostHarness, periodMs: number, run: () => void): void {
  run();
  h.clock.after(periodMs, () => repeat(h, periodMs, run));
}

it.each([0, 83])("R143: nodes with clocks %i ms apart rest under 100 calls a second", (skewMs) => {
  const { h, rates, leader } = restingGroup(skewMs);
  const term = h.host(leader).view(1)?.term;
  repeat(h, 47, () => h.host(leader).propose(1, Buffer.from("x"), () => {}));
  repeat(h, 13, () => h.host(leader).read(1, { lease: false, timeoutMs: 1_000 }, () => {}));
  for (let seconds = 0; seconds < 30; seconds++)
    expect(rates().map(([, heartbeats]) => heartbeats)).toEqual([4, 4, 4]);
  expect(h.host(leader).view(1)?.term).toBe(term);
});

it("R143, R17: `leader` reads restore the ticks that renew the lease, and the peers' heartbeats", () => {
  const { h, rates, leader } = restingGroup();
  repeat(h, tickMs, () => h.host(leader).read(1, { lease: true, timeoutMs: 1_000 }, () => {}));
  h.run(500);
  expect(rates().map(([, heartbeats]) => heartbeats)).toEqual([10, 10, 10]);
});

it("R143: a node whose event loop is busy does not rest", () => {
  const { h, rates, busy } = restingGroup();
  busy.add(1);
  h.run(500);
  expect(rates()).toEqual([
    [20, 10],
    [4, 10],
    [4, 10],
  ]);
});

it.each(offsetsMs)(
  "R143: the followers of a written group whose leader hangs after %i ms campaign at their usual timeout",
  (offsetMs) => {
    const { h, leader, followers } = restingGroup(83);
    let isWriting = true;
    // The group never quiesces, because a write is always in flight.
    repeat(h, 1, () => isWriting && h.host(leader).propose(1, Buffer.from("x"), () => {}));
    h.run(1_000 + offsetMs);
    isWriting = false;
    const term = h.host(leader).view(1)?.term ?? 0;
    const startMs = h.clock.nowMs();
    h.network.partition(
      [`n${leader}`],
      followers.map((node) => `n${node}`),
    );
    h.until("an election", () => followers.some((node) => (h.host(node).view(1)?.term ?? 0) > term));
    expect(h.clock.nowMs() - startMs).toBeGreaterThan(electionMinMs - 250);
    expect(h.clock.nowMs() - startMs).toBeLessThan(electionMaxMs + tickMs);
  },
);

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
