// @module-tag slow
import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { Cluster } from "../testing/recovery.ts";

it("R4, R43: a shard that is recreated empty has no rows of an interrupted snapshot", () => {
  const names = ["n1", "n2", "n3"];
  const c = new Cluster(names, { shards: 1, replicas: 1, partition: "range" });
  const keys = Array.from({ length: 40 }, (_, i) => `key-${i}`);
  for (const key of keys) c.put(key, "v".repeat(66_000));
  const from = names.find((name) => c.node(name).host.view(1) !== undefined);
  const to = names.find((name) => name !== from) ?? "";
  c.any.router.admin({ operation: "shards.move", parameters: { id: 1, from, to } }, 5_000, () => {});
  const hasRows = () =>
    c.node(to).engine.scan({ family: "data", start: noBytes }, { limit: 1 }).rows.length > 0;
  for (let steps = 0; steps < 20_000 && !hasRows(); steps++) c.clock.step();
  expect(hasRows()).toBe(true);
  c.node(to).kill();
  c.nodes.delete(to);
  c.disks.get(to)?.crash(c.random, { keep: "all" });
  for (const name of [...c.nodes.keys()]) c.crash(name);

  const plan = c.plan(to);
  expect(plan.shards).toMatchObject([{ fate: "empty" }]);
  c.recover(plan, to);
  c.start(to);
  c.until(`${to} serves`, () => c.node(to).ready());
  expect(keys.filter((key) => c.get(key).kind !== "absent")).toEqual([]);
});
