/** The upgrade from the previous release, which must fail no call. @module */
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import type { Partition } from "#proto";
import type { Cluster, Member } from "../support/launcher/cluster.ts";
import { kvorum } from "../support/launcher/command.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Increments } from "../support/workload/increments.ts";
import { UpgradedArchive } from "./archive.ts";
import { CheckedLoad, say, scrubProblems, untilRaised } from "./checked-load.ts";
import { FeatureLoads } from "./feature-loads.ts";

/** How long both builds serve side by side after each step, ms. */
const sideBySideMs = 3_000;

export interface NodeByNodeOptions {
  readonly scope: Scope;
  readonly cluster: Cluster;
  /** The folder of the older build. */
  readonly checkout: string;
  readonly partition: Partition;
}

/** @returns the violations; empty if the upgrade passed */
export async function upgradeNodeByNode(options: NodeByNodeOptions): Promise<readonly string[]> {
  const { scope, cluster, checkout, partition } = options;
  const urls = cluster.clients.map(({ url }) => url);
  const features = new FeatureLoads(say);
  await features.start({ urls, checkout, partition });
  const archive = new UpgradedArchive(scope, cluster.folder, urls, join(checkout, "dist/node/main.js"));
  await archive.start();
  const increments = new Increments(new Kvorum({ urls, timeout: "30s" }), 16);
  const load = new CheckedLoad(cluster);
  const violations: string[] = [];
  try {
    for (const member of cluster.members) {
      load.away.add(member);
      await replace(cluster, member);
      load.away.delete(member);
      await archive.mark();
      await Promise.all([delay(sideBySideMs), features.untilAdvanced()]);
    }
    await untilRaised(cluster);
    await archive.replaceArchiver();
    violations.push(...(await scrubProblems(cluster)));
    await load.untilAdvanced();
    await features.untilAdvanced();
  } finally {
    await Promise.all([load.stop(), increments.stop()]);
  }
  // The verdict blocks this process, which renews the leases of the features.
  violations.push(...(await features.finish()), ...(await archive.finish()));
  violations.push(...(await load.verdict()), ...(await increments.violations()));
  say(`${increments.calls} increments through this build's client`);
  return [...violations, ...load.failures().map((line) => `failed calls: ${line}`)];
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
