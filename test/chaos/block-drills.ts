/**
 * Damages blocks of chosen shards on three real nodes, under a running bank (R117).
 * @module
 */
import { randomBytes } from "node:crypto";
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Kvorum } from "#client";
import { underLoad } from "../support/client/admin.ts";
import { BadSector } from "../support/launcher/bad-sector.ts";
import type { Member } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import {
  type BankedCluster,
  type BankOptions,
  moveRowsToTables,
  scrub,
  underBank,
  untilReportedHealthy,
} from "./damage-drill.ts";

const patience = { limitMs: 30 * 60_000, everyMs: 100 };
const coldKeys = 500;
/** The pause between two rounds of writes during the repairs. */
const writePauseMs = 400;

/** A keyspace of one shard, whose keys `cold/…` no request reads. */
interface ColdShard {
  readonly kv: Kvorum;
  readonly id: number;
  /** A part of the value in the middle. */
  readonly marker: Buffer;
}

/** One sector of n2's tables returns EIO. @returns the violations */
export function badSectorDrill(scope: Scope, options: BankOptions): Promise<readonly string[]> {
  const sector = new BadSector(scope.folder());
  scope.defer(async () => sector.heal());
  return underBank(scope, { ...options, environment: sector.environment }, async (banked) => {
    const { cluster, kv } = banked;
    const shard = await createColdShard(banked, "one");
    const n2 = cluster.member("n2");
    await moveRowsToTables(kv, "n2");
    await scrub(kv);
    const { path, offset } = locate(banked, n2, shard);
    n2.expectsDamage = true;
    sector.fail(path, { offset });
    await kv.admin.startScrub({ shard: shard.id });
    let hasWarned = false;
    const outcome = await until(
      "n2 replaces its store",
      async () => {
        const claims = await claimsOfHealth(kv, shard.id);
        // The claims were made before this, so they concern the old store.
        if ((await resetsOf(n2)) > 0) return hasWarned ? "warned" : "the failed read was never reported";
        if (hasWarned && claims.length > 0) return `beside a bad sector, ${claims.join(", ")}`;
        hasWarned ||= claims.length === 0;
        return undefined;
      },
      patience,
    );
    if (outcome !== "warned") throw new Error(outcome);
    await untilReportedHealthy(cluster, kv);
    await checkColdKeys(shard);
    options.say(`n2 is rebuilt after ${sector.failures} failed reads`);
  });
}

/**
 * n3 has a bad block in one shard, which it has cached. n2 has an unread one in another shard, which it
 * leads. Only the first shard is scrubbed.
 * @returns the violations
 */
export function secondBadBlockDrill(scope: Scope, options: BankOptions): Promise<readonly string[]> {
  return underBank(scope, options, async (banked) => {
    const { cluster, kv } = banked;
    const [n2, n3] = [cluster.member("n2"), cluster.member("n3")];
    await kv.admin.changeSettings({ rebalance_enabled: false });
    const [one, two] = [await createColdShard(banked, "one"), await createColdShard(banked, "two")];
    for (const { name } of [n2, n3]) await moveRowsToTables(kv, name);
    await lead(kv, one, n3);
    await lead(kv, two, n2);
    await checkColdKeys(one);
    flipBitOf(banked, n3, one);
    flipBitOf(banked, n2, two);
    await kv.admin.startScrub({ shard: one.id });
    const startMs = performance.now();
    let slowestMs = 0;
    // The order of the two events shows only to frequent polls, so the pauses begin after it is known.
    let isN3Replaced = false;
    for (let isRepaired = false; !isRepaired; await delay(isN3Replaced ? writePauseMs : 0)) {
      if (performance.now() - startMs > patience.limitMs) throw new Error("the two repairs do not end");
      const writeStartMs = performance.now();
      // A shard that stops serving fails its write.
      await Promise.all([one, two].map((shard) => shard.kv.put("warm", writeStartMs)));
      slowestMs = Math.max(slowestMs, performance.now() - writeStartMs);
      isN3Replaced = (await resetsOf(n3).catch(() => 0)) > 0;
      if (isN3Replaced && !hasFoundDamage(n2))
        throw new Error("n3 has deleted its store before n2's was read");
      isRepaired = isN3Replaced && (await resetsOf(n2).catch(() => 0)) > 0;
    }
    await untilReportedHealthy(cluster, kv);
    for (const shard of [one, two]) await checkColdKeys(shard);
    const tookMs = Math.round(performance.now() - startMs);
    options.say(
      `both nodes are rebuilt after ${tookMs} ms; the slowest write took ${Math.round(slowestMs)} ms`,
    );
  });
}

async function createColdShard({ cluster, kv }: BankedCluster, name: string): Promise<ColdShard> {
  await kv.admin.createKeyspace({ name, shards: 1, replicas: 3, partition: "range" });
  const space = kv.keyspace(name);
  const values = Array.from({ length: coldKeys }, () => randomBytes(1_000));
  await space.putMany(values.map((value, at) => [`cold/${coldKeys + at}`, value] as const));
  await untilReportedHealthy(cluster, kv);
  await cluster.untilCaughtUp(underLoad);
  const { shard: id } = await kv.admin.locateKey({ key: "cold/", keyspace: name });
  return { kv: space, id, marker: Buffer.concat(values.slice(coldKeys / 2), 32) };
}

async function checkColdKeys({ kv, id }: ColdShard): Promise<void> {
  let found = 0;
  for await (const _ of kv.scan({ prefix: "cold/" })) found += 1;
  if (found !== coldKeys) throw new Error(`shard ${id} has ${found} of ${coldKeys} keys`);
}

async function lead(kv: Kvorum, { id }: ColdShard, { name }: Member): Promise<void> {
  await until(`${name} leads shard ${id}`, async () => {
    if ((await kv.admin.getShard(id)).leader === name) return true;
    await kv.admin.transferLeader(id, { to: name });
    return false;
  });
}

/** Random values are not compressed, so a table has the marker as it is. */
function locate({ cluster }: BankedCluster, { name }: Member, { id, marker }: ColdShard) {
  const folder = join(cluster.folder, name, "rocksdb");
  for (const file of readdirSync(folder).filter((one) => one.endsWith(".sst"))) {
    const path = join(folder, file);
    const offset = readFileSync(path).indexOf(marker);
    if (offset >= 0) return { path, offset };
  }
  throw new Error(`no table of ${name} has the middle of shard ${id}`);
}

function flipBitOf(banked: BankedCluster, member: Member, shard: ColdShard): void {
  const { path, offset } = locate(banked, member, shard);
  member.expectsDamage = true;
  const file = openSync(path, "r+");
  writeSync(file, Buffer.of(shard.marker.readUInt8() ^ 4), 0, 1, offset);
  closeSync(file);
}

async function claimsOfHealth(kv: Kvorum, id: number): Promise<string[]> {
  const { health, scrub: record } = await kv.admin.getShard(id);
  const canStop = await kv.admin.canStopNode("n1").then(
    () => true,
    () => false,
  );
  return [
    ...(health === "healthy" ? ["the shard is healthy"] : []),
    ...(record?.state === "ok" ? ["its scrub is ok"] : []),
    ...(canStop ? ["n1 can be stopped"] : []),
  ];
}

function resetsOf(member: Member): Promise<number> {
  return member.metric("kvorum_storage_resets_total");
}

function hasFoundDamage({ logPath }: Member): boolean {
  return readFileSync(logPath, "utf8").includes('"msg":"the store is damaged"');
}
