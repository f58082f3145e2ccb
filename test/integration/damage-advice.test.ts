// @module-tag slow
/**
 * Follows each piece of advice that a damaged node gives, as docs/guides/damage.md describes it.
 * `node/damage/release.cluster.test.ts` has the shard without a quorum, and `damage.test.ts` the only node.
 */
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { flipAt, rocksFiles } from "#storage/testing/stopped-files";
import { moveRowsToTables } from "../chaos/damage-drill.ts";
import { Cluster, type ClusterOptions, type Member } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = testScope();
const keys = Array.from({ length: 200 }, (_, at) => [`k${at}`, randomBytes(1_000)] as const);
/** A block of 4 KiB holds at most this many of them. */
const keysPerBlock = 5;
const timeoutMs = 600_000;

async function fixture(options: Partial<ClusterOptions> = {}) {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({
    folder,
    shards: 1,
    defer: (end) => scope.defer(end),
    ...options,
  });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "1m" });
  await kv.putMany(keys);
  if (cluster.members.length === 3) await untilWhole(kv);
  const run = async (args: readonly string[], input?: string): Promise<string> => {
    const result = await kvorum(args, folder, input);
    expect(result, `kvorum ${args.join(" ")}`).toMatchObject({ code: 0 });
    return result.out;
  };
  const fileOf = ({ name }: Member, file = ""): string => join(folder, name, file);
  return {
    cluster,
    kv,
    run,
    fileOf,
    /** Flips a bit in the first block of the node's keys, and has a scrub find it. */
    async damageBlock(member: Member): Promise<void> {
      await moveRowsToTables(kv, member.name);
      await member.terminate();
      // A table's properties name its column family.
      const path = rocksFiles(fileOf(member), ".sst").find((one) => readFileSync(one).includes("namedata"));
      flipAt({ path: path ?? "", offset: 0 }, 10);
      member.expectsDamage = true;
      member.start();
      await until("the damage is found", async () => {
        await kv.admin.startScrub({}, { timeout: "2s" }).catch(() => {});
        return readFileSync(fileOf(member, "damaged"), "utf8");
      });
    },
    /** Stops the node, and records damage as a read that has found some does. */
    async recordDamage(member: Member): Promise<void> {
      await member.kill();
      writeFileSync(fileOf(member, "damaged"), "Corruption: block checksum mismatch\n");
    },
    async recover(survivors: readonly Member[]): Promise<void> {
      const names = survivors.map(({ name }) => name);
      const { plan } = JSON.parse(await run(["recover", ...names, "--json"]));
      await run(["recover", ...names, "--plan", plan]);
      for (const member of survivors) member.start();
      for (const member of survivors) await member.untilReady();
    },
    async startEmpty(member: Member, flags: readonly string[] = []): Promise<void> {
      rmSync(fileOf(member), { recursive: true });
      const successor = cluster.node(member.name, flags);
      successor.expectsDamage = member.expectsDamage;
      cluster.members.splice(cluster.members.indexOf(member), 1, successor);
      member.client.close();
      successor.start();
      await successor.untilReady();
    },
  };
}

function untilWhole(kv: Kvorum): Promise<true> {
  return until(
    "three nodes are up, and all groups have their replicas",
    async () => {
      const { shards, nodes, placement } = await kv.admin.getCluster();
      return nodes.up === 3 && shards.healthy === shards.total && placement.members.length === 3;
    },
    { limitMs: 180_000 },
  );
}

function untilItSays(member: Member, text: string): Promise<true> {
  return until(`${member.name} says "${text}"`, async () => {
    const { body } = await member.client.call("GET", "/readyz");
    if (!body.includes(text)) throw new Error(`${body}`);
    return true as const;
  });
}

async function holderOf(cluster: Cluster, kv: Kvorum, keyspace: string): Promise<Member> {
  const [shard] = (await kv.admin.listShards()).filter((one) => one.keyspace === keyspace);
  return cluster.member(shard?.leader ?? "");
}

const stopAll = ({ members }: Cluster) => Promise.all(members.map((member) => member.terminate()));

it.each(["default", "_system"])(
  "R118: the advice for the only replica of a shard of %s restores the cluster",
  async (keyspace) => {
    const { cluster, kv, run, damageBlock, recover, startEmpty } = await fixture({ replicas: 1 });
    await using granted = await kv.lease({ ttl: "1h" });
    const ofDefault = await holderOf(cluster, kv, "default");
    // Listings omit the internal keyspace.
    const ofSystem = await until("a node has the internal shard", async () => {
      const { replicas } = await kv.admin.getShard(2);
      return cluster.member(replicas[0]?.node ?? "");
    });
    expect(ofSystem).not.toBe(ofDefault);
    const damaged = keyspace === "default" ? ofDefault : ofSystem;
    const others = cluster.members.filter((member) => member !== damaged);
    const url = ["--url", others[0]!.client.url];
    await damageBlock(damaged);
    const advice =
      "stop all nodes, save this node's keys with kvorum salvage, run kvorum recover on the other";
    await untilItSays(damaged, advice);
    expect(readFileSync(damaged.logPath, "utf8")).toContain(advice);
    expect((await kvorum(["doctor", ...url], cluster.folder)).out).toContain(advice);

    await stopAll(cluster);
    const { out } = await kvorum(["salvage", damaged.name], cluster.folder);
    await recover(others);
    if (keyspace === "default") await run(["import", ...url], out);
    await startEmpty(damaged);

    await untilWhole(kv);
    const lost = keys.length - (await kv.count({ prefix: "k" }));
    expect(lost).toBeLessThanOrEqual(keyspace === "default" ? keysPerBlock : 0);
    const old = await others[0]!.client.call("GET", `/v1/leases/${granted.id}`);
    expect(old.status).toBe(keyspace === "default" ? 200 : 404);
    await using lease = await kv.lease({ ttl: "1m" });
    await kv.put("leased", "value", { lease });
  },
  timeoutMs,
);

it(
  "R118: the advice for the only replica of a shard of another keyspace lets the repair continue",
  async () => {
    const { cluster, kv, run, recordDamage } = await fixture();
    const create = () => kv.admin.createKeyspace({ name: "single", shards: 1, replicas: 1 });
    await create();
    await kv.keyspace("single").putMany(keys);
    const damaged = await holderOf(cluster, kv, "single");
    const url = ["--url", cluster.members.find((member) => member !== damaged)!.client.url];
    await damaged.terminate();
    await recordDamage(damaged);
    damaged.start();
    await untilItSays(damaged, "save its keyspace with kvorum salvage, and then delete it");

    await damaged.terminate();
    const saved = await run(["salvage", damaged.name, "--keyspace", "single"]);
    damaged.start();
    await run(["keyspaces", "rm", "single", "--yes", ...url]);
    await damaged.untilReady();
    await untilWhole(kv);
    await create();
    await run(["import", "--keyspace", "single", ...url], saved);
    expect(await kv.keyspace("single").count({})).toBe(keys.length);
  },
  timeoutMs,
);

it(
  "R118: the advice for absent peers, for two damaged nodes and for a lost identity restores the cluster",
  async () => {
    const { cluster, kv, run, fileOf, recordDamage, recover, startEmpty } = await fixture();
    const [n1, n2, n3] = cluster.members as [Member, Member, Member];
    const expectRepaired = async (member: Member): Promise<void> => {
      await member.untilReady();
      expect(await member.metric("kvorum_storage_resets_total")).toBe(1);
      await untilWhole(kv);
    };

    await Promise.all([recordDamage(n1), n2.kill(), n3.kill()]);
    n1.start();
    await untilItSays(n1, "no other node of its cluster responds: start them");
    n2.start();
    await untilItSays(n1, "placement has no leader: start the other nodes");
    n3.start();
    await expectRepaired(n1);

    await Promise.all([recordDamage(n2), recordDamage(n3)]);
    n2.start();
    await untilItSays(n2, "if most are damaged or lost");
    rmSync(fileOf(n3, "damaged"));
    n3.start();
    await expectRepaired(n2);

    await recordDamage(n3);
    rmSync(fileOf(n3, "identity"));
    await n3.start().exited;
    expect(n3.process.logTail).toContain("replace the node, on an empty directory");
    await run(["config", "set", "down_after_ms=5s", "--url", n1.client.url]);
    await until("n3 is down, and is removed", () =>
      run(["nodes", "rm", "n3", "--force", "--url", n1.client.url]),
    );
    await startEmpty(n3);
    await untilWhole(kv);

    await Promise.all([recordDamage(n1), recordDamage(n2)]);
    n1.start();
    await untilItSays(n1, "use kvorum recover");
    await Promise.all([n1.terminate(), cluster.member("n3").terminate()]);
    await recover([cluster.member("n3")]);
    for (const member of [n1, n2]) await startEmpty(member);
    await untilWhole(kv);
    expect(await kv.count({ prefix: "k" })).toBe(keys.length);
  },
  timeoutMs,
);

it(
  "R118: the advice for the only replica of placement saves the keys of all nodes",
  async () => {
    const { cluster, kv, run, recordDamage, startEmpty } = await fixture({
      nodes: 2,
      replicas: 1,
      shards: 2,
    });
    const [n1, n2] = cluster.members as [Member, Member];
    const shard = await until("n2 has a shard", async () =>
      (await kv.admin.listShards()).find(({ leader, replicas }) => leader === "n2" && replicas.length === 1),
    );
    await n1.terminate();
    await recordDamage(n1);
    n1.start();
    await untilItSays(n1, "if no sound node has placement, use kvorum salvage");
    await stopAll(cluster);
    const first = await run(["salvage", "n1"]);
    const second = await run(["salvage", "n2", "--shard", `${shard.id}`, "--partition", "hash"]);
    await startEmpty(n1, ["--bootstrap", "--shards", "2", "--replicas", "1"]);
    await startEmpty(n2);
    await run(["import", "--url", n1.client.url], first + second);
    expect(await kv.count({ prefix: "k" })).toBe(keys.length);
  },
  timeoutMs,
);
