/** The throughput, latency and CPU time of a system under closed-loop load. @module */
import type { Workload } from "../load/mixes.ts";
import type { HostPort, System } from "../load/requests.ts";
import { type LoadSummary, runLoad } from "../load/run.ts";
import { cpuUs } from "../servers/proc.ts";
import type { RunningSystem } from "../servers/served.ts";

export interface ThroughputOptions {
  readonly repetitions: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly seed: number;
  readonly loadProcesses: number;
  readonly log: (line: string) => void;
}

/** One measurement. */
export interface Sample {
  readonly perSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  /** Per operation, summed over the system's processes. */
  readonly serverCpuUs: number;
  /**
   * The load generator's CPU time per operation. If it nears the servers', the generator is the bottleneck.
   */
  readonly clientCpuUs: number;
  readonly operations: number;
  readonly failures: number;
}

/** A higher failure rate invalidates the measurement. */
const failureShareMax = 0.01;
const fillConnections = 64;
/** Lets most flushes and compactions of one measurement finish before the next. */
export const settleMs = 500;

/** Writes every key once. */
export async function fill(system: RunningSystem, options: ThroughputOptions): Promise<void> {
  const { keys, valueBytes } = options;
  await runLoad({
    spec: {
      ...target(system),
      workload: "fill",
      connections: fillConnections,
      keys,
      valueBytes,
      seed: "fill",
    },
    processes: 1,
    warmUpMs: 0,
    measureMs: 0,
    onMeasure: () => {},
  });
}

/** One measurement of one system. */
export async function measure(
  served: RunningSystem,
  workload: Workload,
  connections: number,
  options: ThroughputOptions & { readonly repetition: number; readonly newKeysFrom: number },
): Promise<Sample> {
  const { repetition, newKeysFrom, keys, valueBytes, seed, warmUpMs, measureMs, loadProcesses } = options;
  const pids = served.pids();
  const cpuAt = { begin: 0, end: 0 };
  const run = `${seed}/${workload}/${connections}/${repetition}`;
  const summary = await runLoad({
    spec: { ...target(served), workload, connections, keys, newKeysFrom, valueBytes, seed: run },
    processes: loadProcesses,
    warmUpMs,
    measureMs,
    onMeasure: (phase) => {
      cpuAt[phase] = cpuUs(pids);
    },
  });
  assertSuccess(served, workload, summary);
  const { operations, failures, seconds, latencies } = summary;
  return {
    perSecond: operations / seconds,
    p50Us: latencies.quantileUs(0.5),
    p99Us: latencies.quantileUs(0.99),
    serverCpuUs: (cpuAt.end - cpuAt.begin) / operations,
    clientCpuUs: summary.cpuUs / operations,
    operations,
    failures,
  };
}

function target(served: RunningSystem): { readonly system: System; readonly hosts: readonly HostPort[] } {
  return { system: served.system, hosts: served.hosts };
}

/** @throws Error if too many requests failed for the figures to be meaningful */
export function assertSuccess(
  served: RunningSystem,
  workload: string,
  summary: Pick<LoadSummary, "operations" | "failures" | "lastFailure">,
): void {
  const { operations, failures, lastFailure } = summary;
  if (operations > 0 && failures <= operations * failureShareMax) return;
  served.assertAlive();
  throw new Error(
    `${served.system} ${workload}: ${failures} failures and ${operations} successes; last failure: ${lastFailure}\n${served.lastOutput()}`,
  );
}

export function describeFigures(
  sample: Pick<Sample, "perSecond" | "p50Us" | "p99Us" | "serverCpuUs" | "clientCpuUs" | "failures">,
): string {
  const { perSecond, p50Us, p99Us } = sample;
  const figures = [
    `${Math.round(perSecond)}/s`,
    `p50 ${(p50Us / 1000).toFixed(2)} ms`,
    `p99 ${(p99Us / 1000).toFixed(2)} ms`,
    `server ${Math.round(sample.serverCpuUs)} µs/op`,
    `client ${Math.round(sample.clientCpuUs)} µs/op`,
  ];
  const failed = sample.failures > 0 ? `  ${sample.failures} FAILED` : "";
  return `${figures.join("  ")}${failed}`;
}
