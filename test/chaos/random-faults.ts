/**
 * `npm run chaos -- --minutes M --seed S` injects random faults into a real cluster under load, and checks
 * the clients' history after each round. Real processes are not deterministic: a seed gives the same faults,
 * but not the same run. `npm run chaos -- power` and its siblings inject faults into the infrastructure
 * (`environments/`). `npm run chaos -- history` checks key history, the archive and a standby (`history/`).
 * @module
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { cryptoRandom, type Random, seededRandom } from "#runtime";
import { assertHistory } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Watcher } from "../support/workload/watcher.ts";
import { runBank } from "./bank.ts";
import { clocks } from "./environments/clocks.ts";
import { disks } from "./environments/disks.ts";
import type { CreateEnvironment } from "./environments/environment.ts";
import { network } from "./environments/network.ts";
import { power } from "./environments/power.ts";
import { type Fault, processFaults } from "./faults.ts";
import { runHistory } from "./history/history.ts";
import { loggedErrors, runRound } from "./round.ts";

const environments: Readonly<Record<string, CreateEnvironment>> = {
  processes: () => Promise.resolve({ faults: processFaults }),
  network,
  power,
  disks,
  clocks,
};

const usage = `usage: npm run chaos -- [ENVIRONMENT] [--minutes M] [--seed S] [--nodes N] [--shards N] [--bank]
       npm run chaos -- catch-up|counter|damage|growth [the drill's arguments]
  ENVIRONMENT is one of ${Object.keys(environments).join(", ")}
  --bank runs transactions and snapshots instead of single keys, and also merges and moves shards
  history, in place of an environment, checks past times, restores and a standby of a bank, for 10 minutes
  power only: --disks-lie, which must end with a VIOLATION`;

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      minutes: { type: "string" },
      seed: { type: "string", default: String(cryptoRandom().below(1_000_000)) },
      nodes: { type: "string" },
      shards: { type: "string" },
      bank: { type: "boolean", default: false },
      "disks-lie": { type: "boolean", default: false },
    },
  });
  const isHistory = positionals[0] === "history";
  const defaults = isHistory ? { minutes: 10, nodes: 4, shards: 3 } : { minutes: 2, nodes: 3, shards: 16 };
  const minutes = Number(values.minutes ?? defaults.minutes);
  const nodes = Number(values.nodes ?? defaults.nodes);
  const shards = Number(values.shards ?? defaults.shards);
  const createEnvironment = environments[(isHistory ? undefined : positionals[0]) ?? "processes"];
  if (createEnvironment === undefined) throw new Error(`unknown environment ${positionals[0]}`);
  if (!(minutes > 0) || !(nodes >= 3) || !(shards >= 1))
    throw new Error("expected --minutes > 0, --nodes >= 3 and --shards >= 1");
  if (isHistory && nodes < 4) throw new Error("history moves replicas, so it needs --nodes >= 4");
  const scope = new Scope();
  let failed = true;
  const stop = (): void => void scope.end("chaos").finally(() => process.exit(130));
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, stop);
  try {
    say(`seed ${values.seed}, ${minutes} min, ${nodes} nodes, ${shards} shards`);
    const folder = scope.folder();
    const defer = (end: () => void | Promise<void>): void => scope.defer(end);
    const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
    const { faults, ...places } = await createEnvironment({
      folder,
      names,
      defer,
      disksLie: values["disks-lie"],
    });
    const cluster = await Cluster.startHealthy({
      ...places,
      nodes,
      shards,
      hasHistory: false,
      folder,
      defer,
    });
    await assertHistory(cluster.member("n1").client, false);
    const run = { cluster, faults, minutes, seed: values.seed };
    if (isHistory) failed = !(await runHistory(scope, { ...run, say }));
    else failed = !(await (values.bank ? runBank({ ...run, say }) : rounds(scope, run)));
  } finally {
    await scope.end(failed ? "chaos" : undefined);
    if (failed) say("logs: .cache/test/integration/chaos");
  }
  return failed ? 1 : 0;
}

/** Two watchers of all keys, for the whole run. */
function watchersOfAll(clients: readonly HttpClient[], random: Random): readonly Watcher[] {
  const options = { servers: () => clients, prefix: "" };
  return [
    new Watcher({ ...options, name: "steady watcher" }),
    new Watcher({ ...options, name: "watcher that is cut off", cut: { random, withinMs: 3_000 } }),
  ];
}

/** @returns whether no violation was found */
async function rounds(
  scope: Scope,
  {
    cluster,
    faults,
    minutes,
    seed,
  }: {
    readonly cluster: Cluster;
    readonly faults: readonly Fault[];
    readonly minutes: number;
    readonly seed: string;
  },
): Promise<boolean> {
  const router = cluster.router(1);
  router.start();
  await router.untilReady();
  const random = seededRandom(seed);
  const watchers = watchersOfAll([...cluster.clients, router.client], random.fork("cuts"));
  scope.defer(() => Promise.all(watchers.map((watcher) => watcher.stop())).then(() => {}));
  for (const watcher of watchers) watcher.start();
  await until("the watchers are open", () => watchers.every((watcher) => watcher.isOpen));
  const endMs = performance.now() + minutes * 60_000;
  let broken = 0;
  let acknowledged = 0;
  for (let number = 1; performance.now() < endMs; number++) {
    const result = await runRound({
      number,
      cluster,
      router,
      faults,
      random: random.fork(`round ${number}`),
      watchers,
    });
    broken += result.faults.length;
    acknowledged += result.acknowledged;
    say(
      `round ${number}: ${result.calls} calls, ${result.acknowledged} writes acknowledged; ${result.faults.join(", ")}`,
    );
    if (result.violations.length === 0) continue;
    for (const line of result.violations) say(`VIOLATION: ${line}`);
    return false;
  }
  for (const { name, changes, connections } of watchers)
    say(`${name}: ${changes} changes over ${connections} connections, each once, in order, none missing`);
  for (const [what, count] of loggedErrors([...cluster.members, router]))
    say(`logged ${count} times: ${what}`);
  say(`${broken} faults; ${acknowledged} writes acknowledged, 0 lost, linearizable`);
  return true;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

try {
  process.exitCode = await main();
} catch (error) {
  const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
  for (const one of errors) process.stderr.write(`${one instanceof Error ? one.message : String(one)}\n`);
  process.stderr.write(`${usage}\n`);
  // A workload that the error has abandoned would keep the process alive.
  process.exit(2);
}
