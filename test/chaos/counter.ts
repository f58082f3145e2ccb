/**
 * `npm run chaos:counter -- --minutes M` keeps 200 increments of one client in flight while the nodes are killed in turn.
 * Every call must succeed, and each counter must equal the number of its calls.
 * @module
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { Kvorum } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const callsInFlight = 200;
const counters = 20;
/** Each kill waits for this many further increments, so that it meets a cluster under full load. */
const callsBetweenKills = 2_000;

async function run(scope: Scope, minutes: number): Promise<boolean> {
  const cluster = await Cluster.startHealthy({ folder: scope.folder(), defer: (end) => scope.defer(end) });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
  const endMs = performance.now() + minutes * 60_000;
  const expected = Array.from({ length: counters }, () => 0);
  let [calls, kills, isOver] = [0, 0, false];
  const count = async (at: number): Promise<void> => {
    while (!isOver) {
      await kv.increment(`counter/${at}`);
      expected[at] = (expected[at] ?? 0) + 1;
      calls += 1;
    }
  };
  const killInTurn = async (): Promise<void> => {
    for (; performance.now() < endMs; kills++) {
      const member = cluster.members[kills % cluster.members.length];
      const wanted = calls + callsBetweenKills;
      await until("the increments go on", () => calls >= wanted);
      await member?.kill();
      member?.start();
      await member?.untilReady();
    }
  };
  const workers = Array.from({ length: callsInFlight }, (_, i) => count(i % counters));
  await Promise.race([killInTurn(), ...workers]).finally(() => {
    isOver = true;
  });
  await Promise.all(workers);
  const entries = await kv.getMany(expected.map((_, at) => `counter/${at}`));
  const stored = entries.map((entry) => Number(entry?.value));
  const isExact = stored.every((value, at) => value === expected[at]);
  const sum = stored.reduce((a, b) => a + b);
  process.stdout.write(`${isExact ? "" : "VIOLATION: "}${kills} kills, ${calls} increments, sum ${sum}\n`);
  return isExact;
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
