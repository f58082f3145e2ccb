// @module-tag slow
import { expect, it } from "vitest";
import { type Consistency, encodeKey, inRange } from "#proto";
import { TestCluster } from "../testing/cluster.ts";

/** Reads through n1 for 20 s, and counts the leader transfers. `split_qps` scales the threshold down. */
function transfersUnder(consistency: Consistency, shards: "all" | "led by n1"): number {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 6, replicas: 3, partition: "hash" });
  cluster.admin("config.set", { changes: { split_qps: 100 } });
  cluster.run(4_000);
  const { router, nodeId } = cluster.node("n1");
  const candidates = Array.from({ length: 100 }, (_, i) => Buffer.from(`key${i}`));
  const keys = [...cluster.model!.shards.values()]
    .filter(({ leader }) => shards === "all" || leader?.nodeId === nodeId)
    .map(
      ({ descriptor: { start, end }, keyspace }) =>
        candidates.find((key) => inRange(encodeKey(key, "hash", keyspace!.slots), start, end))!,
    );
  const transfers = (): number =>
    [...cluster.model!.state.operations.values()].filter(({ kind }) => kind === "transfer_leader").length;
  const before = transfers();
  for (let round = 0; round < 200; round++) {
    for (const key of [...keys, ...keys, ...keys, ...keys])
      router.read({ keyspace: "default", key, consistency, timeoutMs: 5_000 }, () => {});
    cluster.run(100);
  }
  return transfers() - before;
}

it("reads that a node serves from its own replicas move no leader", () => {
  expect(transfersUnder("linearizable", "all")).toBe(0);
});

it("reads that need the leader cause one exchange of leaders", () => {
  expect(transfersUnder("leader", "led by n1")).toBe(2);
});
