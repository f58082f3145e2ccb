import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { underLoad } from "../support/client/admin.ts";
import type { Cluster } from "../support/launcher/cluster.ts";
import { until } from "../support/wait.ts";
import { Bank } from "../support/workload/bank.ts";
import type { Fault } from "./faults.ts";
import { reshape } from "./reshape.ts";
import { injectFaults, loggedErrors } from "./round.ts";

export interface BankOptions {
  readonly cluster: Cluster;
  readonly faults: readonly Fault[];
  readonly minutes: number;
  readonly seed: string;
  readonly say: (line: string) => void;
}

/** Runs a bank under faults, while shards are split, merged and moved. @returns whether it passed */
export async function runBank({ cluster, faults, minutes, seed, say }: BankOptions): Promise<boolean> {
  const random = seededRandom(seed);
  const kv = new Kvorum(cluster.clients.map(({ url }) => url));
  const bank = new Bank(kv, random.fork("bank"));
  await bank.start();
  const endMs = performance.now() + minutes * 60_000;
  const goesOn = (): boolean => performance.now() < endMs && !bank.hasFailed;
  const done = { splits: 0, merges: 0, moves: 0 };
  // The cluster counts as healthy only with at least the shards that it started with.
  const shardsMin = (await cluster.shards()).length;
  const reshaping = (async () => {
    const nodes = cluster.members.map(({ name }) => name);
    for (const own = random.fork("reshaping"); goesOn(); await delay(500)) {
      const kind = await reshape(kv.admin, own, { keyspace: "default", nodes, shardsMin });
      if (kind) done[kind] += 1;
    }
  })();
  const violations: string[] = [];
  let injected = 0;
  for (let round = 1; goesOn(); round++) {
    const names: string[] = [];
    await injectFaults(random.fork(`round ${round}`), cluster, faults, names);
    await cluster.untilHealthy(underLoad);
    const { committed, snapshots } = bank.counts;
    const isRecovered = (): boolean =>
      bank.counts.committed > committed + 100 && bank.counts.snapshots > snapshots;
    await until("transfers and snapshots have recovered", () => isRecovered() || bank.hasFailed);
    injected += names.length;
    say(`round ${round}: ${bank.counts.committed} transfers so far; ${names.join(", ")}`);
  }
  await reshaping;
  violations.push(...(await bank.finish()), ...cluster.members.flatMap((one) => one.unexpectedExit ?? []));
  for (const line of violations.slice(0, 20)) say(`VIOLATION: ${line}`);
  for (const [what, count] of loggedErrors(cluster.members)) say(`logged ${count} times: ${what}`);
  const { committed, notApplied, unknown, snapshots, changes } = bank.counts;
  say(`${injected} faults, ${done.splits} splits, ${done.merges} merges, ${done.moves} moves`);
  say(`transfers: ${committed} committed, ${notApplied} not applied, ${unknown} unknown`);
  say(`${snapshots} snapshots summed, ${changes} changes watched, ${violations.length} violations`);
  return violations.length === 0;
}
