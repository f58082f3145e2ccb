/**
 * `npm run upgrade` performs the documented upgrade from an older build to this one, under load, and checks
 * the clients' history at the end.
 * @module
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Kvorum, KvorumError, op } from "#client";
import { type Partition, supportedClusterVersion } from "#proto";
import { releases } from "../releases/list.ts";
import type { HttpClient } from "../support/client/http.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Increments } from "../support/workload/increments.ts";
import { Recorder } from "../support/workload/recorder.ts";
import { Workload } from "../support/workload/workload.ts";
import { archivesSince, UpgradedArchive } from "./archive.ts";
import { FeatureLoads } from "./feature-loads.ts";
import { buildRelease } from "./release-build.ts";

const usage = `usage: npm run upgrade -- --release ${releases.join("|")}
       npm run upgrade -- --from FOLDER (a checkout of the older version, built there)
  --partition hash|range upgrades only a cluster with keyspaces of that kind, instead of one of each`;

const partitions = ["hash", "range"] as const;
const violationsShown = 20;
const clockStepMinMs = 500;

/** An older cluster is stopped as a whole for its upgrade. */
const rollingSince = 4;

/** How long both builds serve side by side after each step, ms. */
const sideBySideMs = 3_000;

async function main(): Promise<number> {
  const text = { type: "string" } as const;
  const { values } = parseArgs({ options: { from: text, release: text, partition: text } });
  const chosen = partitions.filter((partition) => partition === (values.partition ?? partition));
  if (chosen.length === 0) throw new Error(`unknown partition ${values.partition}`);
  const { from, release } = values;
  if ((from === undefined) === (release === undefined))
    throw new Error("expected either --release or --from");
  if (release !== undefined && !releases.includes(release)) throw new Error(`unknown release ${release}`);
  const checkout = release === undefined ? resolve(from ?? "") : buildRelease(release);
  const older = join(checkout, "dist/node/main.js");
  if (!existsSync(older)) throw new Error(`${older} does not exist`);
  const scope = new Scope();
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.once(signal, () => void scope.end("upgrade").finally(() => process.exit(130)));
  for (const partition of chosen) {
    say(`a cluster with ${partition} keyspaces`);
    let violations: readonly string[] = ["the upgrade did not finish"];
    try {
      // The first range shard holds all ASCII keys. The second lets a transaction span two.
      const layout = { partition, shards: partition === "hash" ? 16 : 2 };
      const options = { ...layout, folder: scope.folder(), main: older };
      const cluster = await Cluster.startHealthy({ ...options, defer: (end) => scope.defer(end) });
      const urls = cluster.clients.map(({ url }) => url);
      const hasArchives = (await versionOf(cluster)) >= archivesSince;
      const archive = hasArchives ? new UpgradedArchive(scope, cluster.folder, urls, older) : undefined;
      violations = await upgrade(cluster, checkout, partition, archive);
    } finally {
      await scope.end(violations.length > 0 ? "upgrade" : undefined);
    }
    if (violations.length === 0) continue;
    for (const line of violations.slice(0, violationsShown)) say(`VIOLATION: ${line}`);
    reportClockStep();
    return 1;
  }
  return 0;
}

/** A suspended machine steps its wall clock when it resumes, and leases then end correctly (R26). */
function reportClockStep(): void {
  const stepMs = Math.round(Date.now() - performance.timeOrigin - performance.now());
  if (stepMs > clockStepMinMs) say(`the wall clock stepped forward by ${stepMs} ms, which can end leases`);
}

/** @returns the violations; empty if the upgrade passed */
async function upgrade(
  cluster: Cluster,
  checkout: string,
  partition: Partition,
  archive: UpgradedArchive | undefined,
): Promise<readonly string[]> {
  const recorder = new Recorder();
  // Like a load balancer, send no requests to a node that is being replaced.
  const away = new Set<Member>();
  const servers = (): readonly HttpClient[] =>
    cluster.members.filter((member) => !away.has(member)).map(({ client }) => client);
  const load = new Workload({ servers, recorder, limits: { serverMs: 3000, clientMs: 8000 } });
  const before = await versionOf(cluster);
  const urls = cluster.clients.map(({ url }) => url);
  const loads = new FeatureLoads(say);
  if (before >= featuresSince) await loads.start({ urls, checkout, partition, clusterVersion: before });
  await archive?.start();
  const isRolling = before >= rollingSince;
  const startIncrements = (): Increments => new Increments(new Kvorum({ urls, timeout: "30s" }), 16);
  // Cluster version 1 has no idempotency keys, without which a retried increment may count twice.
  let increments = isRolling ? startIncrements() : undefined;
  const gating: string[] = [];
  load.start();
  try {
    if (isRolling) {
      for (const member of cluster.members) {
        if (before < featuresSince)
          for (const name of await workingFeatures(urls))
            gating.push(`${name} work before ${member.name} is upgraded`);
        away.add(member);
        await replace(cluster, member);
        away.delete(member);
        await archive?.mark();
        await Promise.all([delay(sideBySideMs), loads.untilAdvanced()]);
      }
    } else {
      await until("the older build has acknowledged writes", () => recorder.acknowledged > 1_000);
      await replaceAll(cluster);
    }
    await until(
      "the cluster is at this build's version",
      async () => (await versionOf(cluster)) === supportedClusterVersion,
    );
    await archive?.replaceArchiver();
    await untilFeaturesWork(urls);
    increments ??= startIncrements();
    gating.push(...(await scrubProblems(cluster, urls)));
    const upgradedMs = performance.now();
    await until("the upgraded cluster serves the load", () => load.succeeded(upgradedMs) > 500);
    await loads.untilAdvanced();
  } finally {
    await Promise.all([load.stop(), increments?.stop()]);
  }
  await recorder.readAll(cluster.clients);
  const failed = Object.entries(load.failures()).map(([what, count]) => `${count} × ${what}`);
  say(
    `cluster version ${before} → ${await versionOf(cluster)}; calls that failed: ${failed.join("; ") || "none"}`,
  );
  // The verdict blocks this process, which renews the leases of the loads.
  const ofLoads = [...(await loads.finish()), ...((await archive?.finish()) ?? [])];
  const violations = [...gating, ...recorder.verdict(), ...(await increments.violations()), ...ofLoads];
  say(`${increments.calls} increments through this build's client`);
  if (violations.length === 0)
    say(`${load.results.length} calls, ${recorder.acknowledged} writes acknowledged, 0 lost, linearizable`);
  return violations;
}

/** Rows that two builds have written side by side must raise no alarm (R106). */
async function scrubProblems({ folder }: Cluster, [url = ""]: readonly string[]): Promise<string[]> {
  const { code, out, err } = await kvorum(["scrub", "--url", url], folder);
  say(out.trim());
  return code === 0 ? [] : [`the scrub failed: ${err}`];
}

const featuresSince = 5;
/** They lie in several shards of either layout. */
const spreadKeys = Array.from({ length: 10 }, (_, at) => [`upgraded/${at}`, `\u00ff/${at}`]).flat();
/** What that cluster version adds. */
const features: Readonly<Record<string, (kv: Kvorum) => Promise<unknown>>> = {
  "transactions over several shards": (kv) => kv.txn({ then: spreadKeys.map((key) => op.put(key, 1)) }),
  snapshots: async (kv) => (await kv.snapshot()).close(),
  leases: async (kv) => (await kv.lease({ ttl: "10s" })).revoke(),
};

async function untilFeaturesWork(urls: readonly string[]): Promise<void> {
  for (const url of urls)
    for (const [name, use] of Object.entries(features))
      await until(`${name} work on ${url}`, () => use(new Kvorum({ url, retry: false })).then(() => true));
  say(`${Object.keys(features).join(", ")} work`);
}

/** The new features that work, once for each node through which they do. */
async function workingFeatures(urls: readonly string[]): Promise<readonly string[]> {
  const working: string[] = [];
  for (const url of urls) {
    for (const [name, use] of Object.entries(features)) {
      try {
        await use(new Kvorum({ url, retry: false }));
        working.push(name);
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
      }
    }
  }
  return working;
}

/** Runs the commands of the upgrade guide. */
async function replace(cluster: Cluster, member: Member): Promise<void> {
  const { name } = member;
  const command = async (...args: readonly string[]): Promise<string> => {
    const urls = cluster.clients.map(({ url }) => url).join(",");
    const { code, out, err } = await kvorum([...args, "--url", urls], cluster.folder);
    if (code !== 0) throw new Error(`kvorum ${args.join(" ")}: ${err}`);
    return out;
  };
  await command("nodes", "can-stop", name, "--within", "10m");
  await command("nodes", "drain", name, "--for", "30m");
  await member.terminate();
  member.useBuild(kvorumMain);
  member.start();
  await member.untilReady();
  await command("nodes", "undrain", name);
  await until(
    "all shards are healthy",
    async () => /(\d+) total, \1 healthy/.test(await command("status")) || undefined,
  );
  say(`${name} runs this build`);
}

/** Follows the changelog's steps for cluster version 1: all nodes stop before any starts with this build. */
async function replaceAll(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.terminate()));
  for (const member of cluster.members) {
    member.useBuild(kvorumMain);
    member.start();
  }
  await cluster.untilHealthy();
  say("the whole cluster was stopped, and runs this build");
}

async function versionOf(cluster: Cluster): Promise<number> {
  for (const { client } of cluster.members) {
    const { version } = await client.json<{ version?: number }>("/v1/admin/cluster");
    if (version !== undefined) return version;
  }
  throw new Error("no node reports the cluster's version");
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

try {
  // After a violation, a lease or a watch may keep the process alive.
  process.exit(await main());
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
  // The loads and their leases would keep the process alive.
  process.exit(2);
}
