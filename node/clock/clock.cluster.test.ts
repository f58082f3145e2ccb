import { describe, expect, it } from "vitest";
import { type Clock, silentLogger, VirtualClock } from "#runtime";
import { MemoryDisk, openMemory } from "#storage/testing";
import { TestCluster } from "../testing/cluster.ts";
import { ClusterClock } from "./cluster-clock.ts";
import { ClockSteps } from "./steps.ts";

const hourMs = 3_600_000;

/** Cluster clocks on a simulated network, whose system clocks are off by whole hours. */
class Clocks {
  readonly world = new TestCluster();
  readonly clocks: ClusterClock[] = [];
  readonly #hours: number[] = [];
  readonly membership;

  readonly #hosts: string;

  /** @param hosts - one letter for each node */
  constructor(nodes: number, hosts = "") {
    this.#hosts = hosts;
    this.membership = { nodes, hosts: new Set(hosts).size, skewMsMax: 500 };
  }

  start(hours: number, storedMicros?: number): void {
    const { world } = this;
    const at = this.#hours.push(hours) - 1;
    const clock = new ClusterClock({
      cluster: "test",
      self: `${at + 1}`,
      wire: world.network.wire(`n${at + 1}`),
      clock: world.skewedClock(() => (this.#hours[at] ?? 0) * hourMs * 1_000),
      random: world.random,
      logger: silentLogger,
      storedMicros,
      labels: at < this.#hosts.length ? { host: this.#hosts.charAt(at) } : {},
    });
    clock.follow(() => this.membership);
    this.clocks.push(clock);
    world.clock.advance(1_000);
  }

  setHours(hours: readonly number[]): void {
    this.#hours.splice(0, hours.length, ...hours);
  }

  /** @returns the hours by which the clocks are off, at once and after the polls */
  step(...hours: number[]): readonly (readonly number[])[] {
    this.setHours(hours);
    const atOnce = this.hours;
    this.world.clock.advance(2_000);
    return [atOnce, this.hours];
  }

  get hours(): readonly number[] {
    const trueMicros = this.world.clock.wallMicros();
    return this.clocks.map((clock) => Math.round((clock.wallMicros() - trueMicros) / 1_000 / hourMs) + 0);
  }
}

describe("R112: the time of the nodes", () => {
  it.each([
    { what: "a single node", nodes: 1, step: [8], after: [8] },
    { what: "one of two nodes", nodes: 2, step: [8, 0], after: [0, 0] },
    { what: "both of two nodes", nodes: 2, step: [8, 8], after: [8, 8] },
    { what: "two of three nodes", nodes: 3, step: [-8, -8, 0], after: [-8, -8, -8] },
    { what: "two of three nodes, by different times", nodes: 3, step: [8, 4, 0], after: [0, 0, 0] },
    { what: "two of five nodes that reach one more", nodes: 5, step: [8, 8, 0], after: [0, 0, 0] },
    {
      what: "a host with most nodes",
      nodes: 5,
      hosts: "aaabc",
      step: [8, 8, 8, 0, 0],
      after: [0, 0, 0, 0, 0],
    },
    { what: "most hosts", nodes: 5, hosts: "aaabc", step: [0, 0, 0, 8, 8], after: [8, 8, 8, 8, 8] },
    {
      what: "two hosts, most of whose nodes are dead",
      nodes: 7,
      hosts: "abaabbc",
      step: [8, 8],
      after: [8, 8],
    },
    { what: "three nodes to times 0.7 s apart", nodes: 3, step: [8, 8.0002, 8.0004], after: [8, 8, 8] },
    { what: "the only host", nodes: 3, hosts: "aaa", step: [8, 8, 8], after: [8, 8, 8] },
  ])("after a step of $what is $after", ({ nodes, hosts, step, after }) => {
    const clocks = new Clocks(nodes, hosts);
    for (const _ of step) clocks.start(0);
    expect(clocks.step(...step)).toEqual([step.map(() => 0), after]);
  });

  it.each([
    { first: 8, isStored: false, time: 0 },
    { first: -8, isStored: false, time: -8 },
    { first: -8, isStored: true, time: 0 },
  ])("is the earliest plausible one if two of three start and disagree: %j", ({ first, isStored, time }) => {
    const clocks = new Clocks(3);
    const storedMicros = isStored ? clocks.world.clock.wallMicros() : undefined;
    clocks.start(first, storedMicros);
    expect(clocks.clocks[0]?.isCompared).toBe(false);
    clocks.start(0, storedMicros);
    expect(clocks.hours).toEqual([time, time]);
    clocks.start(0, storedMicros);
    expect(clocks.hours).toEqual([0, 0, 0]);
  });

  it("is that of most hosts, if the largest one starts wrong", () => {
    const clocks = new Clocks(5, "aaabc");
    for (const hours of [8, 8, 8]) clocks.start(hours);
    expect(clocks.clocks.map(({ isCompared }) => isCompared)).toEqual([false, false, false]);
    for (const hours of [0, 0]) clocks.start(hours);
    expect(clocks.hours).toEqual([0, 0, 0, 0, 0]);
  });

  it.each([
    { what: "most hosts confirm it", nodes: 3, step: [8, 8, 8], ms: 100 },
    { what: "most hosts reject it", nodes: 3, step: [8, 0, 0], ms: 100 },
    { what: "it cannot get a majority", nodes: 2, step: [8, 0], ms: 100 },
    { what: "too few hosts have responded for 10 s", nodes: 5, step: [8, 8, 0], ms: 10_000 },
  ])("is in doubt after a step, until $what", ({ nodes, step, ms }) => {
    const clocks = new Clocks(nodes);
    for (const _ of step) clocks.start(0);
    clocks.setHours(step);
    const [first] = clocks.clocks;
    expect(first!.isInDoubt()).toBe(true);
    if (ms > 100) clocks.world.clock.advance(ms - 100);
    expect(first!.isInDoubt()).toBe(true);
    clocks.world.clock.advance(ms > 100 ? 700 : 100);
    expect(first!.isInDoubt()).toBe(false);
  });

  it("stays in doubt while no other host responds, for a minute", () => {
    const clocks = new Clocks(3);
    for (const hours of [0, 0, 0]) clocks.start(hours);
    const [first, ...others] = clocks.clocks;
    for (const other of others) other.close();
    clocks.step(8);
    clocks.world.clock.advance(55_000);
    expect(first!.isInDoubt()).toBe(true);
    clocks.world.clock.advance(5_000);
    expect([first!.isInDoubt(), clocks.hours[0]]).toEqual([false, 0]);
  });

  it("is compared within one host if the other is dead, after a wait", () => {
    const clocks = new Clocks(3, "aab");
    for (const hours of [0, 0]) clocks.start(hours);
    clocks.world.clock.advance(3_000);
    expect(clocks.clocks.map(({ isCompared }) => isCompared)).toEqual([true, true]);
  });

  it("follows most hosts although no node that responds knows their number", () => {
    const clocks = new Clocks(9, "aabbccabc");
    clocks.membership.hosts = 0;
    for (let node = 0; node < 9; node++) clocks.start(0);
    for (const member of clocks.clocks.splice(7)) member.close();
    expect(clocks.step(8, 8, 8, 8, 8, 8, 8)[1]).toEqual([8, 8, 8, 8, 8, 8, 8]);
  });

  it("does not follow the first host by a number of hosts that precedes the joining of others", () => {
    const clocks = new Clocks(3, "aaabc");
    clocks.membership.hosts = 1;
    for (const hours of [0, 0, 0]) clocks.start(hours);
    Object.assign(clocks.membership, { nodes: 5, hosts: 0 });
    for (const hours of [0, 0]) clocks.start(hours);
    expect(clocks.step(8, 8, 8, 0, 0)[1]).toEqual([0, 0, 0, 0, 0]);
  });

  it("founds a cluster, although the coordinator's clock is ahead", () => {
    const cluster = new TestCluster();
    const founding = { expect: 3, shards: 1, replicas: 3, partition: "hash" } as const;
    cluster.start("n1", { founding, clock: cluster.skewedClock(() => 8 * hourMs * 1_000) });
    for (const name of ["n2", "n3"]) cluster.start(name, { founding });
    cluster.until("placement has a leader", () => cluster.model !== undefined);
    expect(cluster.model?.state.clockMicros).toBeLessThan(cluster.clock.wallMicros() + 1_000_000);
  });
});

it("R113: a step counts for its retention time, also across a restart, and so does a downtime", () => {
  const world = new VirtualClock();
  const engine = openMemory(new MemoryDisk());
  let aheadMs = 0;
  const clock: Clock = Object.create(world, {
    nowMs: { value: () => world.nowMs() },
    after: { value: world.after.bind(world) },
    wallMicros: { value: () => world.wallMicros() + aheadMs * 1_000 },
  });
  const first = new ClockSteps(engine, clock);
  aheadMs = -hourMs;
  expect(first.steppedMs(hourMs)).toBe(0);
  aheadMs = 7 * hourMs;
  expect(first.steppedMs(hourMs)).toBe(8 * hourMs);
  world.advance(hourMs / 2);
  first.close();
  world.advance(2 * hourMs);
  const second = new ClockSteps(engine, clock);
  expect(second.steppedMs(hourMs)).toBe(10 * hourMs);
  world.advance(hourMs / 2);
  expect(second.steppedMs(hourMs)).toBe(2 * hourMs);
  world.advance(hourMs / 2);
  expect(second.steppedMs(hourMs)).toBe(0);
});
