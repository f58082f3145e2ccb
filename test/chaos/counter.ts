/**
 * `npm run chaos:counter -- --minutes M` keeps 200 increments of one client in flight while the nodes are
 * killed in turn. Every call must succeed, and each counter must equal the number of its calls.
 * @module
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { Kvorum } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Increments } from "../support/workload/increments.ts";

const callsInFlight = 200;
/** Each kill waits for this many further increments, so that it meets a cluster under full load. */
const callsBetweenKills = 2_000;

async function run(scope: Scope, minutes: number): Promise<boolean> {
  const cluster = await Cluster.startHealthy({ folder: scope.folder(), defer: (end) => scope.defer(end) });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
  const load = new Increments(kv, callsInFlight);
  let kills = 0;
  try {
    for (const endMs = performance.now() + minutes * 60_000; performance.now() < endMs; kills++) {
      const member = cluster.members[kills % cluster.members.length];
      const wanted = load.calls + callsBetweenKills;
      await until("the increments go on", () => load.calls >= wanted);
      await member?.kill();
      member?.start();
      await member?.untilReady();
    }
  } finally {
    await load.stop();
  }
  const violations = await load.violations();
  for (const line of violations) process.stdout.write(`VIOLATION: ${line}\n`);
  process.stdout.write(`${kills} kills, ${load.calls} increments, ${violations.length} violations\n`);
  return violations.length === 0;
}

const { values } = parseArgs({ options: { minutes: { type: "string", default: "2" } } });
const scope = new Scope();
let isExact = false;
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void scope.end().finally(() => process.exit(130)));
try {
  if (!(Number(values.minutes) > 0)) throw new Error("expected --minutes > 0");
  isExact = await run(scope, Number(values.minutes));
} finally {
  await scope.end(isExact ? undefined : "counter");
}
process.exitCode = isExact ? 0 : 1;
