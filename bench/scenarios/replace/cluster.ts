/** Three nodes of any build that hold the records, on copies of stores that were filled once. @module */
import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { Kvorum as Client } from "#client";
import { Cluster, inheritedEnvironment } from "#test/support";
import type { Run } from "../../run.ts";
import { Admin } from "../../servers/admin.ts";
import { defaultWindowMs, setWindow } from "../../servers/history.ts";
import { urlOf } from "../../servers/served.ts";
import { grownShardCount, splitEvenly } from "../large/shards.ts";
import { defaultKeyspaceId, filledOnce, runStoreJob } from "../rows/store.ts";
import { Operator } from "./operator.ts";

const nodeNames = ["n1", "n2", "n3"];

/** @returns the directory of the three stores */
export function filledStores(run: Run, build: string, checkout: string): Promise<string> {
  const { replaceKeys: rows, replaceValueBytes: valueBytes, rowsMemoryMib: memoryMib } = run;
  return filledOnce(run, `replace-${build}-${rows}-${valueBytes}`, async (folder) => {
    const cluster = await startCluster(run, checkout, folder);
    const kv = new Client(cluster.hosts.map(urlOf));
    const operator = new Operator(new Admin(cluster));
    await operator.untilIdle();
    await splitEvenly(kv, rows, grownShardCount(rows, valueBytes));
    await operator.untilIdle();
    await cluster.untilCaughtUp();
    const fill = { keyspace: await defaultKeyspaceId(kv), rows, valueBytes };
    await run.scope.end();
    await Promise.all(
      nodeNames.map((name) => runStoreJob(run, { checkout, directory: join(folder, name), memoryMib, fill })),
    );
  });
}

export async function startOnCopies(run: Run, checkout: string, stores: string): Promise<Cluster> {
  for (const name of nodeNames) cpSync(join(stores, name), join(run.directory, name), { recursive: true });
  // The kernel would otherwise write the copies during the measurement.
  execFileSync("sync", ["--file-system", run.directory]);
  const cluster = await startCluster(run, checkout, run.directory);
  await setWindow(cluster, defaultWindowMs);
  return cluster;
}

function startCluster({ scope, rowsMemoryMib }: Run, checkout: string, folder: string): Promise<Cluster> {
  const environment = { ...inheritedEnvironment(), KVORUM_MEMORY: `${rowsMemoryMib}MiB` };
  return Cluster.startHealthy({
    folder,
    main: join(checkout, "dist/node/main.js"),
    partition: "range",
    shards: 1,
    // The stores are filled without key history, and each measurement then switches it on.
    hasHistory: false,
    environmentOf: () => ({ environment }),
    defer: (end) => scope.defer(end),
  });
}
