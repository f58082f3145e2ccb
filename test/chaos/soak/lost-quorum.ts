/** The fault in which two nodes are down, and the shards that both hold have no quorum. @module */
import { setTimeout as delay } from "node:timers/promises";
import { type Kvorum, KvorumError } from "#client";
import type { ApiType } from "#proto";
import { until } from "../../support/wait.ts";
import { say } from "../drill.ts";
import type { SoakCluster } from "./cluster.ts";

type Shard = ApiType<"Shard">;

const outageMs = 30_000;

/** @returns the first two hosts whose loss takes the quorum of some shards, but not of all or of placement */
export async function firstPair(
  cluster: SoakCluster,
  targets: readonly number[],
): Promise<readonly number[] | undefined> {
  const { admin } = cluster.operator;
  const { members } = (await admin.getCluster()).placement;
  const shards = await admin.listShards({ keyspace: "default" });
  const pairs = targets.flatMap((first, at) => targets.slice(at + 1).map((second) => [first, second]));
  return pairs.find((pair) => {
    const names = pair.map((host) => cluster.nodeOf(host).name);
    const failing = shards.filter((shard) => isOnAll(shard, names));
    const placementLeft = members.filter((name) => !names.includes(name));
    return failing.length > 0 && failing.length < shards.length && 2 * placementLeft.length > members.length;
  });
}

/** R111: a shard without a quorum rejects reads, while each other shard continues to serve them. */
export async function loseQuorum(cluster: SoakCluster, pair: readonly number[]): Promise<void> {
  const kv = cluster.operator;
  const members = pair.map((host) => cluster.nodeOf(host));
  const names = members.map(({ name }) => name);
  // A move could change which shards fail.
  await kv.admin.changeSettings({ rebalance_enabled: false });
  const shards = await until("no replica moves", async () => {
    const listed = await kv.admin.listShards({ keyspace: "default" });
    return listed.every(({ replicas }) => replicas.length === 3) && listed;
  });
  await Promise.all(members.map((member) => member.kill()));
  await delay(outageMs / 2);
  const [areServing] = await Promise.all([
    Promise.all(shards.map((shard) => servesReads(kv, shard))),
    delay(outageMs / 2),
  ]);
  for (const member of members) member.start();
  await kv.admin.changeSettings({ rebalance_enabled: true });
  for (const [at, shard] of shards.entries()) {
    if (areServing[at] !== isOnAll(shard, names)) continue;
    const problem = areServing[at] ? "serves a read without a quorum" : "has a quorum, but serves no read";
    throw new Error(`shard ${shard.id} ${problem}`);
  }
  say(`${areServing.filter((isServing) => !isServing).length} of ${shards.length} shards had no quorum`);
}

function isOnAll({ replicas }: Shard, names: readonly string[]): boolean {
  return names.every((name) => replicas.some(({ node }) => node === name));
}

async function servesReads(kv: Kvorum, shard: Shard): Promise<boolean> {
  try {
    await kv.get(firstKeyOf(shard), { timeout: outageMs / 2 });
    return true;
  } catch (error) {
    if (KvorumError.is(error) && error.retryable) return false;
    throw error;
  }
}

/** A key is never empty, so the first shard begins with a zero byte. */
function firstKeyOf({ start }: Shard): Uint8Array {
  return Buffer.from(start || "00", "hex");
}
