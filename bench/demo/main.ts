/**
 * What `kvorum demo` runs inside its own cluster: clients write, read and count, the node that leads most shards is killed
 * and comes back, and what everybody was told is held against what there is.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { Admin, type Asked, findProbeKeys, leadsMost, untilWhole } from "../servers/admin.ts";
import { parentOf } from "../servers/proc.ts";
import { Clients, type Findings } from "./clients.ts";

/** Before the kill, and behind the healing. */
const calmMs = 1_000;
/** Longer than any election: what fails is a finding. */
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
  say(`${clients.count} clients write, read and count in all ${shards.length} shards`);
  clients.start();
  await delay(calmMs);
  const { name, led, pid } = await victimIn(admin);
  const killedMs = performance.now();
  process.kill(pid, "SIGKILL");
  say(`kill -9 of ${name}, which led ${led} shards; the clients go on`);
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
  // Process ids come from an answer; what is killed must be a child of the `dev` that has started this.
  if (pid === null || parentOf(pid) !== process.ppid)
    throw new Error(`process ${pid} of ${name} is none of this cluster's`);
  return { name, pid, led: shards.filter(({ leader }) => leader === name).length };
}

function report(findings: Findings, waitMs: number): readonly string[] {
  const { acknowledged, lost, twice, failed, operations, wrong } = findings;
  const history = wrong.length === 0 ? "linearizable" : `not linearizable\n  ${wrong.join("\n  ")}`;
  return [
    "",
    `gap      ${Math.round(waitMs)} ms: the longest that any client waited for a write`,
    `writes   ${acknowledged} acknowledged, ${lost} lost, ${twice} applied twice, ${failed} calls failed`,
    `history  ${operations} operations: ${history}`,
  ];
}

const isRight = await demonstrate((process.env["KVORUM_URL"] ?? "").split(","), (line) =>
  process.stdout.write(`${line}\n`),
);
process.exitCode = isRight ? 0 : 1;
