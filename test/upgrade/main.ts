/**
 * `npm run upgrade` performs the documented upgrade from an older build to this one, under load, and checks
 * the clients' history at the end.
 * @module
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";
import { previousClusterVersion } from "#proto";
import { releases } from "../releases/list.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { upgradeAllAtOnce } from "./all-at-once.ts";
import { say, versionOf } from "./checked-load.ts";
import { upgradeNodeByNode } from "./node-by-node.ts";
import { buildRelease } from "./release-build.ts";

const usage = `usage: npm run upgrade -- --release ${releases.join("|")}
       npm run upgrade -- --from FOLDER (a checkout of the older version, built there)
  --partition hash|range upgrades only a cluster with keyspaces of that kind, instead of one of each`;

const partitions = ["hash", "range"] as const;
const violationsShown = 20;
const clockStepMinMs = 500;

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
      const isPrevious = (await versionOf(cluster)) >= previousClusterVersion;
      violations = isPrevious
        ? await upgradeNodeByNode({ scope, cluster, checkout, partition })
        : await upgradeAllAtOnce(cluster);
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

try {
  // After a violation, a lease or a watch may keep the process alive.
  process.exit(await main());
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
  // The loads and their leases would keep the process alive.
  process.exit(2);
}
