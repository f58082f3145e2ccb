import { expect, it } from "vitest";
import { defaultTiming } from "../config.ts";
import { HostHarness, withLeaders } from "../testing/harness.ts";
import { Liveness } from "./liveness.ts";

const requestWindow = 4;
const groups = Array.from({ length: 90 }, (_, at) => at + 1);

function fixture() {
  const h = withLeaders({
    groups: groups.length,
    limits: { requestWindow, readWindow: 8 },
    syncDelayMs: () => 20,
  });
  const awake = (): number => Math.max(...[...h.hosts.values()].map(({ size }) => size.awake));
  h.until("all groups are quiesced", () => awake() === 0);
  const outcomes = new Map<number, string>();
  const write = (group: number): void =>
    h.host(h.leaderOf(group) ?? 0).propose(group, Buffer.from("x"), ({ kind }) => outcomes.set(group, kind));
  return { h, awake, outcomes, write };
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
  const { h, awake } = fixture();
  const outcomes: string[] = [];
  for (const group of groups)
    h.host(1).read(group, { lease, timeoutMs: 60_000 }, ({ kind }) => outcomes.push(kind));
  h.run(10);
  expect(outcomes.length).toBeLessThanOrEqual(16);
  expect(awake()).toBeLessThanOrEqual(requestWindow);
  h.until("all reads have ended", () => outcomes.length === groups.length, 60_000);
  expect(new Set(outcomes)).toEqual(new Set(["ready"]));
});

it("tolerates a longer silence on a node with thousands of groups (R20)", () => {
  const h = new HostHarness({ nodes: 1 });
  const liveness = new Liveness(h.clock, h.transport(1), defaultTiming);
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
