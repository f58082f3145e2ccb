/**
 * `npm run chaos -- history` runs a bank over a hash and a range keyspace with key history, under kills,
 * splits, merges and moves. Its past, its archive and its standby must all have the whole sum.
 * @module
 */
import { Kvorum } from "#client";
import { type Random, seededRandom } from "#runtime";
import { underLoad } from "../../support/client/admin.ts";
import { Cluster } from "../../support/launcher/cluster.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { until } from "../../support/wait.ts";
import { Bank, isExpectedUnderFaults } from "../../support/workload/bank.ts";
import type { BankOptions } from "../bank.ts";
import { drawFault, killFaults } from "../faults.ts";
import { reshape, reshapes } from "../reshape.ts";
import { loggedErrors } from "../round.ts";
import { Run } from "../run.ts";
import { Copies, copyCounts } from "./copies.ts";
import { keyspaceOf, keyspaces } from "./keyspaces.ts";
import { PastReads } from "./past-reads.ts";

const nodesKilled = "nodes killed";
const reshapeCount = (kind: string, partition: string): string => `${kind} in the ${partition} keyspace`;
const required = [
  nodesKilled,
  ...Object.keys(keyspaceOf).flatMap((partition) => reshapes.map((kind) => reshapeCount(kind, partition))),
  ...Object.values(copyCounts),
];

/** With these pauses all processes together need less than one core. */
const paces = { tellerMs: 600, snapshotMs: 2_000, scratchMs: 250, reshapeMs: 3_000, killMs: 12_000 };
const scratchKeys = 40;

/** @returns whether it passed */
export async function runHistory(
  scope: Scope,
  { cluster, minutes, seed, say }: Omit<BankOptions, "faults">,
): Promise<boolean> {
  const random = seededRandom(seed);
  const kv = new Kvorum(cluster.clients.map(({ url }) => url));
  // The window outlasts the run.
  const history_ms = Math.ceil(minutes + 60) * 60_000;
  await kv.admin.changeKeyspace(keyspaceOf.hash, { history_ms });
  await kv.admin.createKeyspace({ name: keyspaceOf.range, partition: "range", history_ms });
  const defer = (end: () => Promise<void>): void => scope.defer(end);
  const one = { nodes: 1, replicas: 1, shards: 2 };
  const standby = await Cluster.startHealthy({ ...one, folder: scope.folder(), defer });
  const { tellerMs: pauseMs, snapshotMs: snapshotEveryMs } = paces;
  const bank = new Bank(kv, random.fork("bank"), { keyspaces, pauseMs, snapshotEveryMs });
  await bank.start();
  const run = new Run(minutes * 60_000, required);
  const past = new PastReads(run, cluster, kv, random.fork("past"), Date.now() * 1_000 + 1_000);
  const copies = new Copies(run, scope, cluster, standby);
  await run.guard(() => copies.start());
  run.begin();
  await Promise.all([
    killNodes(run, cluster, bank, random.fork("kills"), say),
    reshapeBoth(run, cluster, kv, random.fork("reshaping")),
    putAndDelete(run, kv, random.fork("scratch")),
    copies.disturb(random.fork("copies")),
    run.guard(() => past.readAll()),
  ]);
  say(`${Math.round(run.elapsedMs / 1_000)} s: the faults have ended`);
  await run.guard(async () => run.violations.push(...(await bank.finish())));
  for (const check of [() => copies.promote(), () => past.readAgain(), () => copies.restore(past)])
    if (run.violations.length === 0) await run.guard(check);
  const members = [...cluster.members, ...standby.members];
  const { violations } = run;
  if (violations.length === 0) violations.push(...run.missing.map((name) => `never happened: ${name}`));
  violations.push(...members.flatMap(({ unexpectedExit }) => unexpectedExit ?? []));
  for (const [what, count] of loggedErrors(members)) say(`logged ${count} times: ${what}`);
  for (const [name, count] of run.counts) say(`${String(count).padStart(7)}  ${name}`);
  const { committed, notApplied, unknown, snapshots } = bank.counts;
  say(`transfers: ${committed} committed, ${notApplied} not applied, ${unknown} unknown`);
  for (const line of violations.slice(0, 20)) say(`VIOLATION: ${line}`);
  say(`${snapshots} snapshots of the primary summed, ${violations.length} violations`);
  return violations.length === 0;
}

function killNodes(
  run: Run,
  cluster: Cluster,
  bank: Bank,
  random: Random,
  say: (line: string) => void,
): Promise<void> {
  return run.repeat(random, Math.min(paces.killMs, run.durationMs / 3), async () => {
    const fault = drawFault(random, killFaults);
    const targets = fault.pickTargets(random, cluster);
    await fault.run(random, targets, cluster);
    run.count(nodesKilled, targets.filter((target) => target !== "nats").length);
    run.count(fault.name);
    await cluster.untilHealthy(underLoad);
    const { committed } = bank.counts;
    await until("transfers have recovered", () => bank.counts.committed > committed + 20 || bank.hasFailed);
    if (bank.hasFailed) throw new Error("the bank has failed");
    say(`${Math.round(run.elapsedMs / 1_000)} s: ${fault.name}; ${bank.counts.committed} transfers so far`);
  });
}

async function reshapeBoth(run: Run, cluster: Cluster, kv: Kvorum, random: Random): Promise<void> {
  const nodes = cluster.members.map(({ name }) => name);
  const loops = Object.entries(keyspaceOf).map(([partition, keyspace]) => {
    const own = random.fork(partition);
    // The cluster counts as healthy only with at least the shards that it started with.
    const shardsMin = keyspace === keyspaceOf.hash ? cluster.initialShards : 1;
    return run.repeat(own, Math.min(paces.reshapeMs, run.durationMs / 30), async () => {
      const kind = await reshape(kv.admin, own, { keyspace, nodes, shardsMin, shardsMax: shardsMin + 4 });
      if (kind !== undefined) run.count(reshapeCount(kind, partition));
    });
  });
  await Promise.all(loops);
}

/** The bank deletes nothing, but the copies must lack deleted keys too. */
function putAndDelete(run: Run, kv: Kvorum, random: Random): Promise<void> {
  return run.repeat(random, paces.scratchMs, async () => {
    const keys = kv.keyspace(keyspaces[random.below(keyspaces.length)] ?? "");
    const key = `scratch/${random.below(scratchKeys)}`;
    try {
      await (random.below(2) === 0 ? keys.put(key, random.hex(8)) : keys.delete(key));
      run.count("puts and deletes of other keys");
    } catch (error) {
      if (!isExpectedUnderFaults(error)) throw error;
    }
  });
}
