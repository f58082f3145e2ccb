/**
 * The program that `kvorum demo` runs against its own cluster. Clients write, read and increment while the
 * node that leads the most shards is killed and restarts. Their results are then checked against the final
 * state.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { Admin, type AdminTarget, busiestLeader, findProbeKeys, untilHealthy } from "../servers/admin.ts";
import { parentOf } from "../servers/proc.ts";
import { Clients, type Findings } from "./clients.ts";

/** How long the clients run before the kill and after the recovery. */
const calmMs = 1_000;
/** Longer than any election, so that every failure indicates a bug. */
const timeoutMs = 60_000;

async function demonstrate(urls: readonly string[], log: (line: string) => void): Promise<boolean> {
  const cluster: AdminTarget = {
    hosts: urls.map((url) => ({ host: new URL(url).hostname, port: Number(new URL(url).port) })),
    assertAlive: () => {},
  };
  const admin = new Admin(cluster);
  const shards = await admin.shards();
  const keys = await findProbeKeys(admin);
  const servers = urls.map(
    (_, at) => new Kvorum({ urls: [...urls.slice(at), ...urls.slice(0, at)], timeout: timeoutMs }),
  );
  const clients = new Clients(servers, [...keys.values()]);
  log(`${clients.count} clients write, read and increment keys in all ${shards.length} shards`);
  clients.start();
  await delay(calmMs);
  const { name, led, pid } = await victimIn(admin);
  const killedMs = performance.now();
  process.kill(pid, "SIGKILL");
  log(`kill -9 of ${name}, which led ${led} shards; the clients keep running`);
  await delay(calmMs);
  await untilHealthy(cluster, admin, shards.length);
  log(`${name} is back, and every shard has all its replicas`);
  await delay(calmMs);
  await clients.stop();
  const findings = await clients.findings();
  for (const line of report(findings, clients.longestWaitMs(killedMs))) log(line);
  return findings.lost + findings.twice + findings.failed + findings.violations.length === 0;
}

async function victimIn(admin: Admin): Promise<{ name: string; led: number; pid: number }> {
  const [nodes, shards] = [await admin.nodes(), await admin.shards()];
  const { name, pid } = busiestLeader(nodes, shards);
  // The process id comes from a response, so check that it is a child of our own `kvorum dev` before killing
  // it.
  if (pid === null || parentOf(pid) !== process.ppid)
    throw new Error(`process ${pid} of ${name} does not belong to this cluster`);
  return { name, pid, led: shards.filter(({ leader }) => leader === name).length };
}

function report(findings: Findings, waitMs: number): readonly string[] {
  const { acknowledged, lost, twice, failed, operations, violations } = findings;
  const history = violations.length === 0 ? "linearizable" : `not linearizable\n  ${violations.join("\n  ")}`;
  return [
    "",
    `gap      ${Math.round(waitMs)} ms: the longest wait for a write`,
    `writes   ${acknowledged} acknowledged, ${lost} lost, ${twice} applied twice, ${failed} calls failed`,
    `history  ${operations} operations: ${history}`,
  ];
}

const isCorrect = await demonstrate((process.env["KVORUM_URL"] ?? "").split(","), (line) =>
  process.stdout.write(`${line}\n`),
);
process.exitCode = isCorrect ? 0 : 1;
