/** Whether a node stays within its memory budget while many times as much is written and read. @module */
import { readAll, writeAll } from "../load/bulk.ts";
import type { Workload } from "../load/mixes.ts";
import { formatNumber } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { peakBytes } from "../servers/proc.ts";
import { measure, type ThroughputOptions } from "./throughput.ts";

const mebibyte = 2 ** 20;
export const memoryValueBytes = 4096;

/**
 * @param kvorum - a cluster of one node
 * @returns its largest resident size, in bytes
 */
export async function measureMemory(kvorum: Kvorum, options: ThroughputOptions): Promise<number> {
  const pid = (await new Admin(kvorum).nodes())[0]?.pid;
  if (typeof pid !== "number") throw new Error("the cluster lists no node");
  const bulk = { ...options, hosts: kvorum.hosts };
  const requests =
    (workload: Workload, connections = 64) =>
    (): Promise<unknown> =>
      measure(kvorum, workload, connections, { ...options, repetition: 1, newKeysFrom: options.keys });
  const steps: Readonly<Record<string, () => Promise<unknown>>> = {
    "write every key, in batches": () => writeAll(bulk),
    "read every key, in batches": () => readAll(bulk),
    "GET, Zipfian": requests("ycsb-c"),
    // A scan reads up to a hundred values from every shard.
    "scans, Zipfian": requests("ycsb-e", 2),
    "PUT, uniform": requests("put"),
  };
  for (const [name, run] of Object.entries(steps)) {
    await run();
    options.log(`memory: ${name}: peak ${Math.round(peakBytes(pid) / mebibyte)} MiB`);
  }
  return peakBytes(pid);
}

export function memoryReport(sizes: { memoryMib: number; memoryDataMib: number }, peak: number): string {
  const node = `A node with \`--memory ${sizes.memoryMib}MiB\` and ${formatNumber(sizes.memoryDataMib)} MiB of data`;
  return `${node} peaks at ${formatNumber(peak / mebibyte)} MiB of resident memory.`;
}
