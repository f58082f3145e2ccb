import { describe, expect, it } from "vitest";
import type { ApiType } from "#proto";
import { SlowLog } from "#router/http";
import { type Clock, silentLogger, VirtualClock } from "#runtime";
import { localView } from "../assembly/local-view.ts";
import { createMonitor } from "../server/monitor.ts";
import { TestCluster } from "../testing/cluster.ts";
import { idleSample } from "../testing/samples.ts";
import { keeperCandidates } from "./charts.ts";
import { KeptSamples } from "./kept-samples.ts";
import type { Monitor } from "./monitor.ts";
import { ResourceMeter } from "./resources.ts";

class Fixture extends TestCluster {
  readonly running = new Map<string, { monitor: Monitor; slowLog: SlowLog; stop: () => void }>();

  constructor() {
    super(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "hash" });
    for (const name of this.nodes.keys()) this.watch(name);
  }

  watch(name: string): void {
    const [{ clock }, service] = [this, this.node(name)];
    const parts = { clock, logger: silentLogger, nodeName: String, endedCall: () => undefined };
    const slowLog = new SlowLog({ ...parts, thresholdMs: 500 });
    const view = () => localView(service, name, clock);
    const monitor = createMonitor({ name, service, clock, slowLog, localView: view });
    this.running.set(name, { monitor, slowLog, stop: monitor.start(() => []) });
  }

  kill(name: string): void {
    this.running.get(name)!.stop();
    this.crash(name);
  }

  restart(name: string): void {
    this.start(name);
    this.watch(name);
    this.clock.advance(10_000);
  }

  activity(through: string, only?: string): ApiType<"Activity"> | undefined {
    const { monitor } = this.running.get(through)!;
    return this.wait<[ApiType<"Activity"> | undefined]>("activity", (done) =>
      monitor.activity({ afterMs: 0, only }, (activity) => done([activity])),
    )[0];
  }

  writes(through: string, only?: string): number {
    const { samples } = this.activity(through, only)!;
    return Math.round(samples.reduce((sum, sample) => sum + sample.writes_per_s * 5, 0));
  }

  slow(through: string): ApiType<"SlowRequests"> {
    return this.wait("slow requests", (done) => this.running.get(through)!.monitor.slowRequests(done));
  }
}

describe("the charts", () => {
  it("count a node's past once: while it runs, after its death, and after its restart", {
    tags: ["slow"],
  }, () => {
    const f = new Fixture();
    f.clock.advance(8_000);
    for (let i = 0; i < 20; i++) f.put(`k${i}`, "v", f.node("n3"));
    f.clock.advance(6_000);
    expect([f.writes("n1"), f.writes("n1", "n3"), f.writes("n1", "n2")]).toEqual([20, 20, 0]);
    expect(f.activity("n1")!.samples[0]).not.toHaveProperty("resources");

    // A keeper that restarts gets all samples again, and is then the only one.
    f.kill("n2");
    f.restart("n2");
    f.kill("n3");
    f.kill("n1");
    const dead = f.activity("n2", "n3")!;
    expect([dead.missing, f.writes("n2", "n3"), f.writes("n2")]).toEqual([["n3"], 20, 20]);
    expect(dead.samples[0]!.resources!.resident_bytes).toBeGreaterThan(2 ** 20);
    f.restart("n3");
    expect([f.writes("n3"), f.writes("n2", "n3")]).toEqual([20, 20]);
    expect(f.activity("n2", "n9")).toBeUndefined();
  });

  it("prefer keepers on other hosts", () => {
    const nodes = [1, 2, 3, 4].map((id) => ({
      id,
      name: `n${id}`,
      http: `${id === 2 ? "b" : "a"}:740${id}`,
    }));
    expect(keeperCandidates(nodes, 1).map(({ name }) => name)).toEqual(["n2", "n3", "n4"]);
    expect(keeperCandidates([], undefined)).toEqual([]);
  });

  it("keep copies of a limited number of processes, for a limited time", () => {
    const clock = new VirtualClock();
    const kept = new KeptSamples(clock);
    const sample = idleSample(1);
    const count = (): number => kept.select({ kind: "kept", afterMs: 0, known: [] }).length;
    for (let i = 0; i < 300; i++) kept.keep({ name: `router ${i}`, samples: [sample] }, 0);
    expect(count()).toBe(256);
    clock.advance(15 * 60_000);
    kept.keep({ name: "n1", samples: [sample] }, 0);
    expect(count()).toBe(1);
  });
});

it("a stall of the event loop shows in the sample that covers it, and in no other", () => {
  const timers = new VirtualClock();
  let [stalledMs, cpuMs] = [0, 0];
  const clock: Clock = {
    nowMs: () => timers.nowMs() + stalledMs,
    idleMs: () => timers.nowMs(),
    wallMicros: () => 0,
    after: (ms, run) => timers.after(ms, run),
    soon: () => {},
  };
  const meter = new ResourceMeter(clock, () => ({ cpuMs, residentBytes: 1, heapBytes: 1 }));
  [stalledMs, cpuMs] = [1_000, 2_500];
  timers.advance(4_000);
  expect(meter.take()).toMatchObject({ cpu: 0.5, loopBusy: expect.closeTo(0.2), loopDelayMaxMs: 1_000 });
  timers.advance(5_000);
  expect(meter.take()).toMatchObject({ cpu: 0, loopBusy: 0, loopDelayMaxMs: 0 });
});

it("lists the slow requests of all nodes, newest first, and says which node is without NATS", () => {
  const f = new Fixture();
  for (const name of ["n2", "n1", "n3"]) {
    f.clock.advance(10);
    f.running
      .get(name)!
      .slowLog.add(f.clock.nowMs() - 700, () => ({ resource: "key", by: `app of ${name}` }));
  }
  f.network.disconnect("n3");
  const { items, missing } = f.slow("n1");
  expect([items.map(({ server, by, total_ms: ms }) => [server, by, ms]), missing]).toEqual([
    [
      ["n1", "app of n1", 700],
      ["n2", "app of n2", 700],
    ],
    ["n3"],
  ]);
  f.network.stopServer();
  f.clock.advance(100);
  const views = f.wait<ApiType<"Views">>("views", (done) => f.running.get("n3")!.monitor.views(done));
  expect([views.nats_connected, localView(f.node("n3"), "n3", f.clock).nats_connected]).toEqual([
    false,
    false,
  ]);
});
