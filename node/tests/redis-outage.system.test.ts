// @module-tag slow
/** A pipeline over several shards, one of which has no quorum (R111, R133). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { TenantCluster } from "../testing/tenants.ts";
import { bytes } from "../testing/txn-cluster.ts";

// Each shard has one replica.
const cluster = new TenantCluster("hash", 6, 1);

beforeAll(() => cluster.open());
afterAll(() => cluster.close());

it("R133: the commands before the first that needs a dead shard succeed, and no write passes that", async () => {
  const shardOf = (key: string): number => cluster.front.router.shardOf("default", bytes(key)) ?? 0;
  const keyByShard = new Map(Array.from({ length: 64 }, (_, i) => [shardOf(`k${i}`), `k${i}`]));
  const groupsOf = (name: string): readonly number[] => cluster.node(name).host.groups();
  const victim = "n3";
  const keys = [...keyByShard.values()];
  const dead = keys.find((key) => groupsOf(victim).includes(shardOf(key)));
  const [a, b, c] = keys.filter((key) => !groupsOf(victim).includes(shardOf(key)));
  await cluster.redis(...Array.from({ length: 8 }, () => `GET ${a}`));
  cluster.crash(victim);
  const kindsOf = async (...commands: string[]) =>
    (await cluster.redis(...commands)).map((line) => line.split(" ")[0]);
  const failed = expect.stringMatching(/^-(CLUSTERDOWN|TRYAGAIN)$/);
  // The router learns of the outage during the first pipeline.
  for (const count of [":1", ":2"]) {
    const writes = [a, b, dead, c].map((key) => `INCR ${key}`);
    expect(await kindsOf(...writes, `EXISTS ${c}`)).toEqual([count, count, failed, "-CLUSTERDOWN", ":0"]);
  }
  const gets = [a, dead, b, dead, c].map((key) => `EXISTS ${key}`);
  expect(await kindsOf(...gets)).toEqual([":1", "-CLUSTERDOWN", ":1", "-CLUSTERDOWN", ":0"]);
});
