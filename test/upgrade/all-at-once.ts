/** The upgrade from a release before the previous one, which stops all nodes (R141). @module */
import { setTimeout as delay } from "node:timers/promises";
import { problemOf, textOf } from "../support/client/http.ts";
import type { Cluster, Member } from "../support/launcher/cluster.ts";
import { kvorumMain } from "../support/launcher/root.ts";
import { until } from "../support/wait.ts";
import { CheckedLoad, say, scrubProblems, untilRaised } from "./checked-load.ts";

/** The nodes are listed as they have joined. Beside cluster version 1, the text also names a quorum. */
const procedure = /stop all nodes.* for (?:n2, n3|n3, n2);/;
/** How long the mistake lasts, ms. In that time, the older placement would give the new node leaderships. */
const mistakeMs = 15_000;

/**
 * Begins a rolling upgrade by mistake, which must stop at the first node, and then follows the procedure that
 * this node names. Calls may fail, but no acknowledged write may be lost.
 * @returns the violations; empty if the upgrade passed
 */
export async function upgradeAllAtOnce(cluster: Cluster): Promise<readonly string[]> {
  const load = new CheckedLoad(cluster);
  const violations: string[] = [];
  try {
    await load.untilAdvanced();
    const first = cluster.member("n1");
    // The node keeps getting requests, as from a client that knows only its address.
    await first.terminate();
    first.useBuild(kvorumMain);
    first.start();
    say(`${first.name} runs this build, and reports: ${await untilProcedureIsNamed(first)}`);
    const mistakenAtMs = performance.now();
    await Promise.all([delay(mistakeMs), load.untilAdvanced()]);
    const ofOlder = load.failures(mistakenAtMs).filter((line) => !line.startsWith(first.name));
    say(`calls that failed on the older nodes meanwhile: ${ofOlder.join("; ") || "none"}`);
    const { status } = await first.client.call("GET", "/readyz");
    if (status !== 503)
      violations.push(`/readyz of ${first.name} has the status ${status} beside older nodes`);

    await replaceAll(cluster);
    await untilRaised(cluster);
    await load.untilAdvanced();
    violations.push(...(await scrubProblems(cluster)));
  } finally {
    await load.stop();
  }
  return [...violations, ...(await load.verdict())];
}

/** @returns the node's reason for not being ready */
async function untilProcedureIsNamed({ name, client }: Member): Promise<string> {
  return await until(`${name} names the procedure`, async () => {
    const reply = await client.call("GET", "/readyz");
    const detail = problemOf(reply)?.detail ?? "";
    if (reply.status === 503 && procedure.test(detail)) return detail;
    throw new Error(`${reply.status} ${textOf(reply)}`);
  });
}

async function replaceAll(cluster: Cluster): Promise<void> {
  await Promise.all(cluster.members.map((member) => member.terminate()));
  for (const member of cluster.members) {
    member.useBuild(kvorumMain);
    member.start();
  }
  await Promise.all(cluster.members.map((member) => member.untilReady()));
  say("all nodes were stopped, and run this build");
}
