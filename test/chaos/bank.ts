import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { underLoad } from "../support/client/admin.ts";
import type { Cluster } from "../support/launcher/cluster.ts";
import { until } from "../support/wait.ts";
import { Bank } from "../support/workload/bank.ts";
import type { Fault } from "./faults.ts";
import { type Reshape, reshape } from "./reshape.ts";
import { injectFaults, loggedErrors } from "./round.ts";

export interface BankOptions {
  readonly cluster: Cluster;
  readonly faults: readonly Fault[];
  readonly minutes: number;
  readonly seed: string;
  readonly say: (line: string) => void;
}

/** A bank in a keyspace of its own. */
interface Branch {
  readonly keyspace: string;
  readonly bank: Bank;
  readonly reshapes: Record<Reshape, number>;
}

/**
 * Runs two banks under faults, while shards are split, merged and moved: one in the cluster's hash keyspace
 * `default`, and one in a range keyspace.
 * @returns whether both passed
 */
export async function runBank({ cluster, faults, minutes, seed, say }: BankOptions): Promise<boolean> {
  const random = seededRandom(seed);
  const kv = new Kvorum(cluster.clients.map(({ url }) => url));
  await kv.admin.createKeyspace({ name: "ranges", partition: "range" });
  const branches = ["default", "ranges"].map(
    (keyspace): Branch => ({
      keyspace,
      bank: new Bank(kv.keyspace(keyspace), random.fork(`bank ${keyspace}`)),
      reshapes: { splits: 0, merges: 0, moves: 0 },
    }),
  );
  const banks = branches.map(({ bank }) => bank);
  await Promise.all(banks.map((bank) => bank.start()));
  const endMs = performance.now() + minutes * 60_000;
  const hasFailed = (): boolean => banks.some((bank) => bank.hasFailed);
  const goesOn = (): boolean => performance.now() < endMs && !hasFailed();
  const nodes = cluster.members.map(({ name }) => name);
  const initialShards = await cluster.shards();
  const reshaping = branches.map(async ({ keyspace, reshapes }) => {
    // The cluster counts as healthy only with at least the shards that it started with.
    const shardsMin = initialShards.filter((shard) => shard.keyspace === keyspace).length;
    for (const own = random.fork(`reshaping ${keyspace}`); goesOn(); await delay(500)) {
      const kind = await reshape(kv.admin, own, { keyspace, nodes, shardsMin });
      if (kind) reshapes[kind] += 1;
    }
  });
  let injected = 0;
  for (let round = 1; goesOn(); round++) {
    const names: string[] = [];
    await injectFaults(random.fork(`round ${round}`), cluster, faults, names);
    await cluster.untilHealthy(underLoad);
    await Promise.all(banks.map(untilRecovered));
    injected += names.length;
    const transfers = banks.map(({ counts }) => counts.committed).join(" + ");
    say(`round ${round}: ${transfers} transfers so far; ${names.join(", ")}`);
  }
  await Promise.all(reshaping);
  const violations = cluster.members.flatMap((one) => one.unexpectedExit ?? []);
  await Promise.all(
    branches.map(async ({ keyspace, bank }) => {
      for (const line of await bank.finish()) violations.push(`${keyspace}: ${line}`);
    }),
  );
  for (const line of violations.slice(0, 20)) say(`VIOLATION: ${line}`);
  for (const [what, count] of loggedErrors(cluster.members)) say(`logged ${count} times: ${what}`);
  for (const branch of branches) say(summaryOf(branch));
  say(`${injected} faults, ${violations.length} violations`);
  return violations.length === 0;
}

async function untilRecovered(bank: Bank): Promise<void> {
  const { committed, snapshots } = bank.counts;
  const isRecovered = (): boolean =>
    bank.counts.committed > committed + 100 && bank.counts.snapshots > snapshots;
  await until("transfers and snapshots have recovered", () => isRecovered() || bank.hasFailed);
}

function summaryOf({ keyspace, bank, reshapes }: Branch): string {
  const { committed, notApplied, unknown, snapshots, changes } = bank.counts;
  return `keyspace ${keyspace}: ${reshapes.splits} splits, ${reshapes.merges} merges, ${reshapes.moves} moves
  transfers: ${committed} committed, ${notApplied} not applied, ${unknown} unknown
  ${snapshots} snapshots summed, ${changes} changes watched`;
}
