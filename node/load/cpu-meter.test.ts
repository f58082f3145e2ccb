import { describe, expect, it } from "vitest";
import type { RouterStats } from "#router/routing";
import { VirtualClock } from "#runtime";
import { CpuMeter } from "./cpu-meter.ts";

/** Runs a process for twelve seconds. All arguments are shares of the time, or rates per second. */
function meterOf({
  used = 0,
  loop = used,
  quotaCores = Infinity,
  spareCores = 1,
  reads = 0,
  routed = 0,
  workUs = 0,
}: Partial<Record<"used" | "loop" | "quotaCores" | "spareCores" | "reads" | "routed" | "workUs", number>>) {
  const clock = new VirtualClock();
  const startMs = clock.nowMs();
  const ms = () => clock.nowMs() - startMs;
  const shards = { workUs: 0 };
  const stats = { reads: 0, writes: 0, scans: 0 } as RouterStats;
  const load = { isSaturated: false, routedOperations: 0 };
  const source = () => ({ usedMs: used * ms(), loopBusyMs: loop * ms(), quotaCores, spareCores });
  const meter = new CpuMeter({ clock, source, shards, router: { stats, load } });
  for (; ms() <= 12_000; clock.advance(500)) {
    shards.workUs += workUs / 2;
    stats.reads += reads / 2;
    load.routedOperations += routed / 2;
    meter.sample();
  }
  return meter;
}

describe("a node's load is relative to the CPU that it can get (R124)", () => {
  it.each([
    { name: "idle", process: { used: 0.02 }, busy: 0.02, isSaturated: false, isCpuBound: false },
    {
      name: "other threads",
      process: { used: 1.5, loop: 0.5 },
      busy: 0.5,
      isSaturated: false,
      isCpuBound: true,
    },
    {
      name: "a quota",
      process: { used: 0.24, loop: 0.5, quotaCores: 0.25 },
      busy: 0.96,
      isSaturated: true,
      isCpuBound: true,
    },
    {
      name: "a large quota",
      process: { used: 2, loop: 0.5, quotaCores: 2 },
      busy: 1,
      isSaturated: true,
      isCpuBound: true,
    },
    {
      name: "starved",
      process: { used: 0.1, loop: 1, spareCores: 0 },
      busy: 1,
      isSaturated: false,
      isCpuBound: false,
    },
    {
      name: "at its limit on a full machine",
      process: { used: 1, loop: 1, spareCores: 0.1 },
      busy: 1,
      isSaturated: false,
      isCpuBound: true,
    },
    {
      name: "a full machine",
      process: { used: 0.1, spareCores: 0.1 },
      busy: 0.1,
      isSaturated: false,
      isCpuBound: false,
    },
  ])("$name", ({ process, busy, isSaturated, isCpuBound }) => {
    expect(meterOf(process)).toMatchObject({ busyShare: expect.closeTo(busy), isSaturated, isCpuBound });
  });

  it("only a machine without idle time makes it contended", () => {
    expect(meterOf({ used: 1, spareCores: 0.1 }).average.isContended).toBe(true);
    expect(meterOf({ used: 0.2, quotaCores: 0.2, spareCores: 0.1 }).average.isContended).toBeUndefined();
  });
});

describe("the measured time is divided among the replicas", () => {
  // 10,000 local reads a second, which are all the node's work.
  const work = { leaderUs: 0, applyUs: 0, remoteReadUs: 0, localReadUs: 40_000, routerUs: 380_000 };
  const process = { used: 0.85, reads: 10_000, workUs: 120_000 };

  it("all of it moves with the leader if the clients follow that", () => {
    const meter = meterOf({ ...process, routed: 10_000 });
    expect(meter.attribute(work, true)).toEqual({
      leaderCores: expect.closeTo(0.85),
      applyCores: 0,
      readCores: 0,
    });
    expect(meter.attribute(work, false)).toEqual({
      leaderCores: 0,
      applyCores: 0,
      readCores: expect.closeTo(0.85),
    });
  });

  it("the router's part stays if the clients have one address", () => {
    expect(meterOf(process).attribute(work, true)).toEqual({
      leaderCores: 0,
      applyCores: 0,
      readCores: expect.closeTo(0.08),
    });
  });

  it("a few requests are not blamed for a busy node", () => {
    const few = { ...work, leaderUs: 1_000, localReadUs: 0, routerUs: 0 };
    expect(meterOf({ used: 1, workUs: 1_000 }).attribute(few, true).leaderCores).toBeLessThan(0.02);
  });
});
