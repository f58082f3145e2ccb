import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];

function drained(): { cluster: TestCluster; membership: () => unknown; drain: () => void } {
  const cluster = new TestCluster(names, { shards: 6, replicas: 3, partition: "hash" });
  const drain = (): void => {
    expect(cluster.admin("nodes.drain", { name: "n3", for: "10m" })).toMatchObject({ kind: "ok" });
    cluster.until("n3 leads nothing", () => cluster.node("n3").shards.ledShards().length === 0);
    cluster.clock.advance(2_000);
  };
  drain();
  const membership = (): unknown =>
    [...(cluster.model?.nodes.values() ?? [])].find(({ row }) => row.name === "n3")?.row.membership;
  return { cluster, membership, drain };
}

it("a drain outlasts a restart, unless the node starts with --undrain; a later drain stays in force", () => {
  const { cluster, membership, drain } = drained();
  cluster.stop("n3");
  cluster.start("n3");
  cluster.clock.advance(5_000);
  expect(membership()).toBe("draining");
  cluster.stop("n3");
  cluster.start("n3", { undrain: true });
  cluster.until("n3 leads again", () => cluster.node("n3").shards.ledShards().length > 0);
  drain();
  cluster.clock.advance(5_000);
  expect(membership()).toBe("draining");
});

it("--undrain waits for a quorum when the drained node is the first to start", () => {
  const { cluster, membership } = drained();
  for (const name of names) cluster.crash(name);
  cluster.start("n3", { undrain: true });
  cluster.clock.advance(20_000);
  cluster.start("n1");
  cluster.until("n3 is active", () => membership() === "active");
});
