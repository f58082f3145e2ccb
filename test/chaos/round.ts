import { readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { Random } from "#runtime";
import { underLoad } from "../support/client/admin.ts";
import type { Cluster, Member } from "../support/launcher/cluster.ts";
import { until } from "../support/wait.ts";
import { Recorder } from "../support/workload/recorder.ts";
import { acknowledged, untilCaughtUp, Watcher, watchViolations } from "../support/workload/watcher.ts";
import { Workload } from "../support/workload/workload.ts";
import { drawFault, type Fault, type Target } from "./faults.ts";

export interface RoundResult {
  readonly faults: readonly string[];
  readonly calls: number;
  readonly acknowledged: number;
  /** Empty if the round passed. */
  readonly violations: readonly string[];
}

export interface RoundOptions {
  readonly number: number;
  readonly cluster: Cluster;
  readonly router: Member;
  readonly faults: readonly Fault[];
  readonly random: Random;
  /** Watchers of all keys that were started before the first round. */
  readonly watchers: readonly Watcher[];
}

/** Runs a workload on fresh keys, injects faults, waits for recovery and checks the history. */
export async function runRound({
  number,
  cluster,
  router,
  faults,
  random,
  watchers: whole,
}: RoundOptions): Promise<RoundResult> {
  const recorder = new Recorder();
  const servers = [...cluster.clients, router.client];
  const load = new Workload({
    servers: () => servers,
    recorder,
    keys: 24,
    prefix: `round${number}`,
    seed: random.hex(8),
    limits: { serverMs: 3000, clientMs: 8000 },
  });
  const injected: string[] = [];
  const violations: string[] = [];
  const late = new Watcher({
    name: "late watcher",
    servers: () => servers,
    prefix: `round${number}/`,
    initial: true,
    cut: { random: random.fork("cuts"), withinMs: 3_000 },
  });
  try {
    load.start();
    await until("the load runs", () => load.succeeded() > 100);
    late.start();
    await injectFaults(random, cluster, faults, injected);
    await cluster.untilHealthy(underLoad);
    await router.untilReady();
    const healedMs = performance.now();
    await until("the workload has recovered", () => load.succeeded(healedMs) > 200);
  } catch (error) {
    violations.push(error instanceof Error ? error.message : String(error));
  } finally {
    await load.stop();
  }
  if (violations.length === 0) violations.push(...(await checkWatchers([...whole, late], late, load)));
  await late.stop();
  if (violations.length === 0) await recorder.readAll(servers);
  for (const { unexpectedExit } of [...cluster.members, router])
    if (unexpectedExit !== undefined) violations.push(unexpectedExit);
  return {
    faults: injected,
    calls: recorder.history.operations.length,
    acknowledged: recorder.acknowledged,
    violations: [...violations, ...recorder.verdict()],
  };
}

async function checkWatchers(
  watchers: readonly Watcher[],
  late: Watcher,
  { results }: Workload,
): Promise<readonly string[]> {
  const done = acknowledged(results);
  const stuck = await untilCaughtUp(watchers, done).then(
    () => [],
    (error: Error) => [error.message],
  );
  return [...stuck, ...watchers.flatMap((watcher) => watchViolations(watcher, done, watcher !== late))];
}

/**
 * Injects and heals two sequences of faults concurrently, so that faults also overlap.
 * @param injected - receives the name of each fault
 */
export async function injectFaults(
  random: Random,
  cluster: Cluster,
  faults: readonly Fault[],
  injected: string[],
): Promise<void> {
  const ground = { cluster, faults, taken: new Set<Target>(), injected };
  await Promise.all(["first", "second"].map((label) => faultChain(random.fork(label), ground)));
}

async function faultChain(
  random: Random,
  ground: {
    readonly cluster: Cluster;
    readonly faults: readonly Fault[];
    readonly taken: Set<Target>;
    readonly injected: string[];
  },
): Promise<void> {
  const { cluster, faults, taken, injected } = ground;
  for (let i = random.below(3); i >= 0; i--) {
    await delay(random.below(3000));
    const fault = drawFault(random, faults);
    const targets = fault.pickTargets(random, cluster);
    if (targets.some((target) => taken.has(target))) continue;
    for (const target of targets) taken.add(target);
    injected.push(`${fault.name} (${targets.map((t) => (t === "nats" ? t : t.name)).join(" ")})`);
    await fault.run(random, targets, cluster);
    for (const target of targets) taken.delete(target);
  }
}

/** Counts the occurrences of each distinct error in the servers' logs. */
export function loggedErrors(members: readonly Member[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { logPath } of members) {
    for (const line of readFileSync(logPath, "utf8").split("\n")) {
      if (!line.startsWith('{"level":"error"')) continue;
      const { msg, err } = JSON.parse(line);
      const what = err?.message === undefined ? msg : `${msg}: ${err.message}`;
      counts.set(what, (counts.get(what) ?? 0) + 1);
    }
  }
  return counts;
}
