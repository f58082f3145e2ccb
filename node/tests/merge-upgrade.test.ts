// @module-tag slow
import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

it("an upgraded cluster keeps merge_empty off, and pins the shards that its operator has prepared", () => {
  const cluster = new TestCluster(["n1"], { shards: 2, replicas: 1, partition: "range" }, { supports: 7 });
  cluster.admin("config.set", { changes: { split_bytes: 65_536 } });
  cluster.admin("shards.split", { id: 1, at: "m" });
  for (const key of "ab") cluster.put(key, Buffer.alloc(40_000));
  cluster.until("both splits", () => cluster.shards().length === 4);
  const pinned = () => [...cluster.model!.state.shards].flatMap(([id, row]) => (row.isPinned ? id : []));
  expect(pinned()).toEqual([]);
  cluster.stop("n1");
  cluster.start("n1");
  cluster.until("version 8", () => cluster.node("n1").clusterVersion() >= 8);
  expect(cluster.admin("config.get").body).toMatchObject({ merge_empty: false });
  expect(pinned()).toEqual([1, 2, 3]);
});
