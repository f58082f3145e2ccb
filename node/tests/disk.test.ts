import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const spec = { shards: 2, replicas: 3, partition: "hash" } as const;
const usage = { tables: 1, blobs: 2, wal: 4, journal: 8, ballast: 16, other: 32 };
const quiet = { intervalMs: 1000, writtenBytesMax: 4096, flushBytesMin: 1000, logBytesMin: 20_000 };
const disk = { measure: (done: (found: typeof usage) => void) => done(usage), quiet };

function logBytes(cluster: TestCluster, name: string): number {
  return cluster.node(name).engine.approximateSize({ family: "raft", start: noBytes }).bytes;
}

function load(cluster: TestCluster): void {
  for (let i = 0; i < 20; i++) expect(cluster.put(`k${i}`, Buffer.alloc(5000)).kind).toBe("put");
}

it("quiet nodes truncate their logs, but keep what a stopped node needs", () => {
  const cluster = new TestCluster(names, spec, { disk });
  cluster.stop("n3");
  cluster.clock.advance(3000);
  load(cluster);
  cluster.clock.advance(5000);
  expect(logBytes(cluster, "n1")).toBeGreaterThan(100_000);
  cluster.start("n3", { disk });
  cluster.until("caught up", () => cluster.isHealthy && cluster.isCaughtUp);
  cluster.until("the logs are truncated", () => names.every((name) => logBytes(cluster, name) < 20_000));
  expect(cluster.node("n3").host.stats.snapshotsInstalled).toBe(0);
  expect(cluster.get("k7")).toMatchObject({ kind: "found" });
});

it("nodes that only serve reads truncate their logs too", () => {
  const cluster = new TestCluster(names, spec, { disk });
  load(cluster);
  cluster.until("the logs are truncated", () => {
    for (let i = 0; i < 6; i++) expect(cluster.get(`k${i}`)).toMatchObject({ kind: "found" });
    return names.every((name) => logBytes(cluster, name) < 20_000);
  });
});

it("reports a node's disk, and runs one compaction for two requests", () => {
  const cluster = new TestCluster(names, spec, { disk });
  load(cluster);
  const show = () =>
    cluster.admin("nodes.get", { name: "n2" }).body as { compaction: { state: string } | null };
  expect(show()).toMatchObject({
    disk: { total_bytes: 63, wal_bytes: 4, ballast_bytes: 16 },
    compaction: null,
  });
  const { faults } = cluster.disks.get("n2") ?? expect.unreachable();
  faults.syncDelayMs = () => 50;
  const first = cluster.admin("nodes.compact", { name: "n2" });
  expect(first).toMatchObject({ status: 202, body: { state: "running", done_bytes: 0 } });
  const { started_at } = first.body as { started_at: string };
  cluster.clock.advance(10);
  expect(cluster.admin("nodes.compact", { name: "n2" }).body).toMatchObject({ started_at });
  cluster.until("compacted", () => show().compaction?.state === "done");
  expect(show().compaction).toMatchObject({
    started_at,
    done_bytes: expect.toSatisfy((bytes) => bytes > 100_000),
  });

  cluster.crash("n2");
  cluster.until("a leader", () => cluster.model !== undefined);
  expect(show()).toMatchObject({ name: "n2", disk: null, compaction: null });
  expect(cluster.admin("nodes.compact", { name: "n9" }).code).toBe("not_found");
});
