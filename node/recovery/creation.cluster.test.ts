import { expect, it } from "vitest";
import { Cluster } from "../testing/recovery.ts";

it("R5, R43: a survivor gets its missing initial replicas of a large keyspace", { tags: ["slow"] }, () => {
  const left = ["n1", "n2", "n3"];
  const c = new Cluster(left, { shards: 1, replicas: 3, partition: "hash" });
  const held = (name: string) => c.node(name).host.groups().length;
  const all = held("n1") + 512;
  const parameters = { name: "large", shards: 512, slots: 512, replicas: 3 };
  c.node("n1").router.admin({ operation: "keyspaces.create", parameters }, 5_000, () => {});
  c.crash("n3");
  c.until("the others have their replicas", () => held("n1") === all && held("n2") === all, 60_000);
  c.start("n4");
  c.until("n4 has joined", () => c.nodes.get("n4")?.ready() === true);
  c.clock.advance(500);
  for (const name of [...c.nodes.keys()]) c.crash(name);

  const plan = c.plan(...left);
  expect(plan.shards.filter(({ fate }) => fate !== "whole")).toEqual([]);
  c.recover(plan, ...left);
  for (const name of left) c.start(name);
  c.until("all shards are healthy", () => c.isHealthy, 30_000);
  c.until("placement has grown again", () => c.node("n3").host.view(0) !== undefined);
  expect(held("n3")).toBe(all);
});
