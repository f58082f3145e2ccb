/**
 * The program that `kvorum demo` runs against its own cluster. Clients write, read and increment while the node that
 * leads the most shards is killed and restarts. Their results are then checked against the final state.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { Admin, type Asked, findProbeKeys, leadsMost, untilWhole } from "../servers/admin.ts";
import { parentOf } from "../servers/proc.ts";
import { Clients, type Findings } from "./clients.ts";

/** How long the clients run before the kill and after the recovery. */
const calmMs = 1_000;
/** Longer than any election, so that every failure indicates a bug. */
const timeoutMs = 60_000;

async function demonstrate(urls: readonly string[], say: (line: string) => void): Promise<boolean> {
  const cluster: Asked = {
    hosts: urls.map((url) => ({ host: new URL(url).hostname, port: Number(new URL(url).port) })),
    demandAlive: () => {},
  };
  const admin = new Admin(cluster);
  const shards = await admin.shards();
  const keys = await findProbeKeys(admin, shards.length);
  const servers = urls.map(
    (_, at) => new Kvorum({ urls: [...urls.slice(at), ...urls.slice(0, at)], timeout: timeoutMs }),
  );
  const clients = new Clients(servers, [...keys.values()]);
  say(`${clients.count} clients write, read and increment keys in all ${shards.length} shards`);
  clients.start();
  await delay(calmMs);
  const { name, led, pid } = await victimIn(admin);
  const killedMs = performance.now();
  process.kill(pid, "SIGKILL");
  say(`kill -9 of ${name}, which led ${led} shards; the clients keep running`);
  await delay(calmMs);
  await untilWhole(cluster, admin, shards.length);
  say(`${name} is back, and every shard has all its replicas`);
  await delay(calmMs);
  await clients.stop();
  const findings = await clients.findings();
  for (const line of report(findings, clients.longestWaitMs(killedMs))) say(line);
  return findings.lost + findings.twice + findings.failed + findings.wrong.length === 0;
}

async function victimIn(admin: Admin): Promise<{ name: string; led: number; pid: number }> {
  const [nodes, shards] = [await admin.nodes(), await admin.shards()];
  const { name, pid } = leadsMost(nodes, shards);
  // The process id comes from a response, so check that it is a child of our own `kvorum dev` before killing it.
  if (pid === null || parentOf(pid) !== process.ppid)
    throw new Error(`process ${pid} of ${name} does not belong to this cluster`);
  return { name, pid, led: shards.filter(({ leader }) => leader === name).length };
}

function report(findings: Findings, waitMs: number): readonly string[] {
  const { acknowledged, lost, twice, failed, operations, wrong } = findings;
  const history = wrong.length === 0 ? "linearizable" : `not linearizable\n  ${wrong.join("\n  ")}`;
  return [
    "",
    `gap      ${Math.round(waitMs)} ms: the longest wait for a write`,
    `writes   ${acknowledged} acknowledged, ${lost} lost, ${twice} applied twice, ${failed} calls failed`,
    `history  ${operations} operations: ${history}`,
  ];
}

const isRight = await demonstrate((process.env["KVORUM_URL"] ?? "").split(","), (line) =>
  process.stdout.write(`${line}\n`),
);
process.exitCode = isRight ? 0 : 1;
