/**
 * `npm run chaos -- counter --minutes M` keeps 200 increments of one client in flight while the nodes are
 * killed in turn. Every call must succeed, and each counter must equal the number of its calls.
 * @module
 */

import { parseArgs } from "node:util";
import { Kvorum } from "#client";
import { Cluster } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Increments } from "../support/workload/increments.ts";
import { runDrill, say } from "./drill.ts";

const callsInFlight = 200;
/** Each kill waits for this many further increments, so that it meets a cluster under full load. */
const callsBetweenKills = 2_000;

async function run(scope: Scope, minutes: number): Promise<readonly string[]> {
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
  say(`${kills} kills, ${load.calls} increments`);
  return load.violations();
}

const { values } = parseArgs({ options: { minutes: { type: "string", default: "2" } } });
if (!(Number(values.minutes) > 0)) throw new Error("expected --minutes > 0");
await runDrill("counter", (scope) => run(scope, Number(values.minutes)));
