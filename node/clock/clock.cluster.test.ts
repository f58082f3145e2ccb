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
  readonly #membership;

  constructor(nodes: number, clusterVersion = 9) {
    this.#membership = { nodes, clusterVersion, skewMsMax: 500 };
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
    });
    clock.follow(() => this.#membership);
    this.clocks.push(clock);
    world.clock.advance(1_000);
  }

  /** @returns the hours by which the clocks are off, at once and after the polls */
  step(...hours: number[]): readonly (readonly number[])[] {
    this.#hours.splice(0, hours.length, ...hours);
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
    { what: "one node among nodes of 0.8.0", nodes: 3, version: 8, step: [8], after: [8] },
    { what: "one of two upgraded nodes", nodes: 3, version: 8, step: [8, 0], after: [0, 0] },
  ])("after a step of $what is $after", ({ nodes, version, step, after }) => {
    const clocks = new Clocks(nodes, version);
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
