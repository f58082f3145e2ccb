/** The cost of many watchers on one node: memory and idle CPU time. @module */
import { get, type IncomingMessage } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import type { HostPort } from "../load/requests.ts";
import { formatNumber } from "../report/table.ts";
import type { Run } from "../run.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs, residentBytes } from "../servers/proc.ts";

/** Lets the JIT and buffer sizes settle. */
const settleMs = 3_000;
const openAtOnce = 50;

/** All watchers connect to the first node. @returns the report */
export async function measureWatchers(
  kvorum: Kvorum,
  { watchers, idleSeconds, scope }: Run,
): Promise<string> {
  const [host] = kvorum.hosts;
  const pid = (await new Admin(kvorum).nodes()).find(({ name }) => name === "n1")?.pid;
  if (host === undefined || typeof pid !== "number") throw new Error("there is no node n1");
  const streams: IncomingMessage[] = [];
  scope.defer(() => {
    for (const stream of streams) stream.destroy();
  });
  const residentBytesWith = async (count: number): Promise<number> => {
    while (streams.length < count) {
      const length = Math.min(openAtOnce, count - streams.length);
      const opening = Array.from({ length }, (_, at) => watch(host, streams.length + at));
      streams.push(...(await Promise.all(opening)));
    }
    await delay(settleMs);
    return residentBytes(pid);
  };
  const first = Math.min(watchers, openAtOnce);
  const before = await residentBytesWith(first);
  const bytesPerWatcher = ((await residentBytesWith(watchers)) - before) / (watchers - first);
  const [beforeUs, startMs] = [cpuUs([pid]), performance.now()];
  await delay(idleSeconds * 1000);
  const percent = (cpuUs([pid]) - beforeUs) / (performance.now() - startMs) / 10;
  if (streams.some(({ destroyed }) => destroyed)) throw new Error("a watch ended during the measurement");
  return [
    `- A watcher takes ${formatNumber(bytesPerWatcher / 1024)} KiB of the node's memory.`,
    `- With ${formatNumber(watchers)} watchers and no writes, the node uses ${formatNumber(percent)} % of a core.`,
  ].join("\n");
}

/** Watches a private prefix and a shared one, and discards the events. */
function watch(host: HostPort, number: number): Promise<IncomingMessage> {
  const path = `/v1/watch?prefix=own/${number}/&prefix=all/`;
  const headers = { accept: "application/x-ndjson" };
  return new Promise((resolve, reject) => {
    get({ ...host, path, headers, agent: false }, (stream) => {
      if (stream.statusCode !== 200) reject(new Error(`GET ${path}: ${stream.statusCode}`));
      stream.on("error", () => {});
      resolve(stream.resume());
    }).once("error", reject);
  });
}
