// @module-tag slow
import { expect, it } from "vitest";
import { defaultTiming } from "../config.ts";
import { readMessages } from "../io/wire.ts";
import { HostHarness, withLeaders } from "../testing/harness.ts";
import { Liveness } from "./liveness.ts";

const requestWindow = 4;
const readWindow = 8;
const groups = Array.from({ length: 45 }, (_, at) => at + 1);

function fixture(syncMs = 20) {
  /** The Raft messages since all groups quiesced. Those of a muted node are lost, but not its heartbeats. */
  const network = { sent: [] as string[], muted: 0 };
  const disk = { syncMs: 1 };
  const h = withLeaders({
    groups: groups.length,
    limits: { requestWindow, readWindow },
    syncDelayMs: () => disk.syncMs,
    tap: (node, transport) => {
      const send = transport.send.bind(transport);
      transport.send = (to, channel, body, priority) => {
        for (const { message, quiesce } of readMessages(body))
          network.sent.push(quiesce === "ask" ? quiesce : message.kind);
        return network.muted === node ? "queued" : send(to, channel, body, priority);
      };
      return transport;
    },
  });
  const awake = (): number => Math.max(...[...h.hosts.values()].map(({ size }) => size.awake));
  h.until("all groups are quiesced", () => awake() === 0);
  network.sent = [];
  disk.syncMs = syncMs;
  const count = (kind: string): number => network.sent.filter((sent) => sent === kind).length;
  const outcomes = new Map<number, string>();
  const write = (group: number): void =>
    h.host(h.leaderOf(group) ?? 0).propose(group, Buffer.from("x"), ({ kind }) => outcomes.set(group, kind));
  return { h, awake, outcomes, write, network, count };
}

it("wakes the groups of a burst of writes a window at a time, and applies all (R20)", () => {
  const { h, awake, outcomes, write } = fixture();
  for (const group of groups) write(group);
  let most = 0;
  h.until("all writes have ended", () => {
    most = Math.max(most, awake());
    return outcomes.size === groups.length;
  });
  expect(new Set(outcomes.values())).toEqual(new Set(["applied"]));
  // A node also follows the groups that the other two have woken.
  expect(most).toBeLessThanOrEqual(6 * requestWindow);
  h.until("all groups are quiesced again", () => awake() === 0, 1_000);
});

it("does not let a read start the writes that wait for the window (R20)", () => {
  const { h, outcomes, write } = fixture();
  const led = groups.filter((group) => h.leaderOf(group) === 1);
  for (const group of led) write(group);
  const last = led.at(-1) ?? 0;
  const lastIndex = h.host(1).view(last)?.lastIndex;
  expect(h.read(1, last).outcome).toBe("ready");
  expect(h.host(1).view(last)?.lastIndex).toBe(lastIndex);
  h.until("all writes have ended", () => outcomes.size === led.length);
});

it("does not make writes wait for groups that `leader` reads keep active (R20)", () => {
  const { h, outcomes, write } = fixture();
  const [last = 0, ...others] = groups.filter((group) => h.leaderOf(group) === 1);
  const read = others.slice(0, requestWindow);
  const writeWhileReading = (written: readonly number[]): void => {
    for (const group of written) write(group);
    while (!written.every((group) => outcomes.has(group))) {
      for (const group of read) h.host(1).read(group, { lease: true, timeoutMs: 1_000 }, () => {});
      h.run(10);
    }
  };
  writeWhileReading(read);
  const startMs = h.clock.nowMs();
  writeWhileReading([last]);
  expect(h.clock.nowMs() - startMs).toBeLessThan(200);
});

it("does not let groups that clients keep active starve the others (R20)", () => {
  const { h, outcomes, write } = fixture();
  const led = groups.filter((group) => h.leaderOf(group) === 1).slice(0, 2 * requestWindow);
  for (let round = 0; round < 200; round++) {
    for (const group of led) write(group);
    h.run(10);
  }
  expect(outcomes.size).toBe(2 * requestWindow);
});

it.each([false, true])("confirms a burst of reads a window at a time, with lease: %s (R20)", (lease) => {
  const { h, awake, network } = fixture();
  const outcomes: string[] = [];
  const startMs = h.clock.nowMs();
  for (const group of groups)
    h.host(1).read(group, { lease, timeoutMs: 60_000 }, ({ kind }) => outcomes.push(kind));
  h.until("the first requests are sent", () => network.sent.length > 0);
  expect(network.sent.length).toBeLessThanOrEqual(2 * readWindow);
  h.until("all reads have ended", () => outcomes.length === groups.length);
  expect(new Set(outcomes)).toEqual(new Set(["ready"]));
  expect(awake()).toBeLessThanOrEqual(3 * requestWindow);
  // A place passes on with the response, and not at the next tick.
  expect(h.clock.nowMs() - startMs).toBeLessThan(defaultTiming.tickMs);
});

it("admits the next write as soon as all replicas have the previous one (R20)", () => {
  const { h, outcomes, write } = fixture(1);
  const startMs = h.clock.nowMs();
  for (const group of groups) write(group);
  h.until("all writes have ended", () => outcomes.size === groups.length);
  expect(h.clock.nowMs() - startMs).toBeLessThan(2 * defaultTiming.tickMs);
});

it("quiesces a group after a slow write, with one round of heartbeats (R20)", () => {
  const { h, awake, outcomes, write, count } = fixture(600);
  write(1);
  h.until("the write has ended", () => outcomes.has(1));
  h.run(2 * defaultTiming.tickMs);
  expect(awake()).toBe(0);
  // The acknowledgements of the repeated appends arrive after that.
  h.run(1_000);
  expect([count("heartbeat"), count("ask")]).toEqual([2, 2]);
});

it("quiesces a written group although no response is prompt, and ignores late copies (R20)", () => {
  const { h, awake, outcomes, write, count } = fixture(600);
  h.network.setDefaultLink({ delayMsMin: 130, delayMsMax: 130 });
  write(1);
  h.until("the write has ended", () => outcomes.has(1));
  h.until("the group is quiesced", () => awake() === 0, 500);
  h.run(2_000);
  expect([count("appendResponse") > 2, count("ask"), awake()]).toEqual([true, 2, 0]);
});

it("starts no election in a written group whose leader's node stalls briefly (R20)", () => {
  const { h, awake, outcomes, write, network, count } = fixture();
  write(1);
  h.until("the write has ended", () => outcomes.has(1));
  network.muted = h.leaderOf(1) ?? 0;
  h.run(defaultTiming.electionMaxMs + 200);
  expect(count("preVote")).toBe(0);
  // The followers have missed the quiesce request, and must not wait forever.
  network.muted = 0;
  h.until("all groups are quiesced", () => awake() === 0, 5_000);
});

it("deposes a partitioned leader that a write has woken without the threefold timeout (R20)", () => {
  const { h, write } = fixture();
  const leader = h.leaderOf(1) ?? 0;
  h.network.isolate(`n${leader}`);
  write(1);
  const startMs = h.clock.nowMs();
  h.until("the leader steps down", () => h.host(leader).view(1)?.role !== "leader", 10_000);
  expect(h.clock.nowMs() - startMs).toBeLessThan(3 * defaultTiming.electionMinMs);
});

it("tolerates a longer silence on a node with thousands of groups (R20)", () => {
  const h = new HostHarness({ nodes: 1 });
  const liveness = new Liveness(1, h.clock, h.transport(1), defaultTiming);
  liveness.setPeers(new Set([2]), () => undefined);
  h.run(defaultTiming.electionMinMs + 1);
  expect(liveness.check(10_000).lost).toEqual([]);
  expect(liveness.check(1_000).lost).toEqual([2]);
});

it("does not make a write wait behind a burst of `leader` reads (R20)", () => {
  const { h, outcomes, write } = fixture();
  const [last = 0, ...others] = groups.filter((group) => h.leaderOf(group) === 1);
  for (const group of others) h.host(1).read(group, { lease: true, timeoutMs: 60_000 }, () => {});
  const startMs = h.clock.nowMs();
  write(last);
  h.until("the write has ended", () => outcomes.has(last));
  expect(h.clock.nowMs() - startMs).toBeLessThan(200);
});
