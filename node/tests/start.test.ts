// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { defaultLimits, defaultTiming } from "#raft/host";
import type { BootstrapSpec } from "../assembly/options.ts";
import { TestCluster } from "../testing/cluster.ts";

const spec: BootstrapSpec = { shards: 16, replicas: 3, partition: "hash" };
const names = ["n1", "n2", "n3"];

/** The virtual time from the first member of a new cluster until all its nodes are ready. */
function formationMs(cluster: TestCluster, nodes: number): number {
  cluster.until("a member", () => cluster.nodes.size > 0);
  const startMs = cluster.clock.nowMs();
  const all = () => [...cluster.nodes.values()];
  cluster.until("ready", () => all().length === nodes && all().every((node) => node.isSettled));
  return cluster.clock.nowMs() - startMs;
}

const ledBy = (cluster: TestCluster, name: string): number => cluster.node(name).shards.ledShards().length;

describe("a new cluster", () => {
  it("R17, R31: serves on all nodes that waited for it, within an election timeout", () => {
    const cluster = new TestCluster();
    const five = [...names, "n4", "n5"];
    for (const name of five) cluster.start(name, name === "n1" ? { bootstrap: spec } : {});
    expect(formationMs(cluster, five.length)).toBeLessThan(defaultTiming.electionMinMs);
    for (const name of five) expect(cluster.node(name).host.groups().length).toBeGreaterThan(5);
    expect(cluster.node("n1").host.view(0)?.conf).toMatchObject({ voters: { length: 3 }, outgoing: [] });
  });

  it("R64: serves as soon after its founders' decision", () => {
    const cluster = new TestCluster();
    for (const name of names) cluster.start(name, { founding: { ...spec, expect: 3 } });
    expect(formationMs(cluster, names.length)).toBeLessThan(defaultTiming.electionMinMs);
  });
});

describe("a restarted node", () => {
  it("R17: does not vote within an election timeout, although a node's first process does", () => {
    const cluster = new TestCluster(names, spec);
    for (const name of names) cluster.crash(name);
    for (const name of names) cluster.start(name);
    const nodes = names.map((name) => cluster.node(name));
    for (let waitedMs = 0; waitedMs < 500; waitedMs += 50) {
      for (const { host } of nodes) for (const group of host.groups()) host.campaign(group);
      cluster.clock.advance(50);
    }
    expect(names.map((name) => ledBy(cluster, name))).toEqual([0, 0, 0]);
  });

  it("gets its share of the leaders gradually", () => {
    const cluster = new TestCluster(names, spec);
    cluster.stop("n3");
    cluster.start("n3");
    const reachedMs = new Map<number, number>();
    let writes = 0;
    cluster.until("n3 has its share", () => {
      cluster.write(`k${writes++}`, "v", () => {});
      const count = ledBy(cluster, "n3");
      if (!reachedMs.has(count)) reachedMs.set(count, cluster.clock.nowMs());
      return count === 5;
    });
    // A leader becomes due about every second, so passes that are further apart transfer two.
    expect(reachedMs.size).toBeGreaterThanOrEqual(4);
    expect(reachedMs.get(5)! - reachedMs.get(1)!).toBeGreaterThan(3_000);
  });

  it.each(names)(
    "R35: gets leaders again within seconds, although it kept reporting during its stop: %s",
    (name) => {
      const cluster = new TestCluster(names, spec);
      cluster.clock.advance(10_000);
      cluster.wait<void>("the hand-over", (done) => cluster.node(name).handOver(done));
      cluster.clock.advance(1_000);
      cluster.stop(name);
      cluster.clock.advance(3_000);
      cluster.start(name);
      cluster.until("it has its share", () => ledBy(cluster, name) === 5, 15_000);
      const operations = [...(cluster.model?.state.operations.values() ?? [])];
      expect(operations.filter(({ state }) => state === "failed")).toEqual([]);
    },
  );
});

it("R13: a leader reads the log that a returning follower has missed in slices", () => {
  const cluster = new TestCluster(names, { shards: 1, replicas: 3, partition: "range" });
  cluster.stop("n3");
  const { maxEntriesPerMessage } = defaultLimits;
  for (let i = 0; i < 3 * maxEntriesPerMessage; i++) {
    cluster.write(`k${i}`, "v", () => {});
    cluster.clock.advance(2);
  }
  // A quiesced group releases its cached entries.
  cluster.clock.advance(3_000);
  const scans = ["n1", "n2"].map((name) => vi.spyOn(cluster.node(name).engine, "scan"));
  cluster.start("n3");
  cluster.until("n3 has caught up", () => cluster.nodes.size === 3 && cluster.isCaughtUp);
  const logReads = scans.flatMap(({ mock }) => mock.calls).filter(([{ family }]) => family === "raft");
  expect(Math.max(...logReads.map(([, { limit }]) => limit))).toBe(maxEntriesPerMessage);
});

it("R18, R35: no read waits for a retry while a stopping node transfers its leaders", () => {
  const cluster = new TestCluster(names, spec);
  const { clock } = cluster;
  const latenciesMs: number[] = [];
  const read = (name: string, key: string): void => {
    const startMs = clock.nowMs();
    const request = { keyspace: "default", key: Buffer.from(key), timeoutMs: 5_000 };
    cluster.node(name).router.read({ ...request, consistency: "linearizable" }, ({ kind }) => {
      latenciesMs.push(kind === "absent" ? clock.nowMs() - startMs : Number.POSITIVE_INFINITY);
    });
  };
  for (let step = 0; step < 100; step++) {
    if (step === 20) cluster.node("n1").handOver(() => {});
    for (const name of names) for (let i = 0; i < 8; i++) read(name, `${name}/${step}/${i}`);
    clock.advance(0.1);
  }
  cluster.until("all responses", () => latenciesMs.length === 2_400);
  expect(ledBy(cluster, "n1")).toBe(0);
  expect(Math.max(...latenciesMs)).toBeLessThan(100);
});
