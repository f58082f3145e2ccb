/** Whether a node stays within its memory budget while many times as much is written and read. @module */
import { readAll, writeAll } from "../load/bulk.ts";
import type { Workload } from "../load/mixes.ts";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { peakBytes, residentBytes } from "../servers/proc.ts";
import { urlOf } from "../servers/served.ts";
import { measure, type ThroughputOptions } from "./throughput.ts";

const mebibyte = 2 ** 20;

/** The state of the node at the end of one phase. */
export interface MemoryPhase {
  readonly name: string;
  readonly seconds: number;
  readonly residentBytes: number;
  readonly peakBytes: number;
  readonly rowCacheBytes: number;
  readonly blockCacheBytes: number;
}

/** @param kvorum - a cluster of one node */
export async function measureMemory(
  kvorum: Kvorum,
  options: ThroughputOptions,
): Promise<readonly MemoryPhase[]> {
  const pid = (await new Admin(kvorum).nodes())[0]?.pid;
  const [host] = kvorum.hosts;
  if (typeof pid !== "number" || host === undefined) throw new Error("the cluster lists no node");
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
  const phases: MemoryPhase[] = [];
  for (const [name, run] of Object.entries(steps)) {
    const startMs = performance.now();
    await run();
    const metrics = await (await fetch(`${urlOf(host)}/metrics`)).text();
    const capacityOf = (cache: string): number =>
      Number(new RegExp(`^kvorum_cache_capacity_bytes\\{.*"${cache}".*\\} (\\d+)$`, "m").exec(metrics)?.[1]);
    const peak = peakBytes(pid);
    options.log(`memory: ${name}: peak ${Math.round(peak / mebibyte)} MiB`);
    phases.push({
      name,
      seconds: (performance.now() - startMs) / 1000,
      residentBytes: residentBytes(pid),
      peakBytes: peak,
      rowCacheBytes: capacityOf("row"),
      blockCacheBytes: capacityOf("block"),
    });
  }
  return phases;
}

export interface MemoryRun {
  readonly environment: Environment;
  readonly version: string;
  readonly memoryMib: number;
  readonly memoryDataMib: number;
  readonly memoryValueBytes: number;
  readonly phases: readonly MemoryPhase[];
}

export function memoryReport(run: MemoryRun): string {
  const about = [
    ...describeEnvironment(run.environment),
    `- kvorum ${run.version}, one node with \`--memory ${run.memoryMib}MiB\``,
    `- ${formatNumber(run.memoryDataMib)} MiB in incompressible values of ${run.memoryValueBytes} bytes`,
  ];
  const titles = ["phase", "s", "RSS, MiB", "peak RSS so far, MiB", "row cache, MiB", "block cache, MiB"];
  const rows = run.phases.map((phase) => [
    phase.name,
    formatNumber(phase.seconds),
    ...[phase.residentBytes, phase.peakBytes, phase.rowCacheBytes, phase.blockCacheBytes].map((bytes) =>
      formatNumber(bytes / mebibyte),
    ),
  ]);
  const columns = titles.map((title) => ({ title }));
  return `${about.join("\n")}\n\n${markdownTable(columns, rows)}`;
}
