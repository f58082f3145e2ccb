/** Compares the throughput, latency and CPU time of systems under closed-loop load. @module */
import { setTimeout as delay } from "node:timers/promises";
import { newKeysMax } from "../load/generator.ts";
import { mixes, type Workload } from "../load/mixes.ts";
import type { HostPort, System } from "../load/requests.ts";
import { type LoadSummary, runLoad } from "../load/run.ts";
import { cpuUs } from "../servers/proc.ts";
import type { RunningSystem } from "../servers/served.ts";

export interface ThroughputOptions {
  readonly workloads: readonly Workload[];
  readonly connections: readonly number[];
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
  readonly workload: Workload;
  readonly connections: number;
  readonly system: System;
  readonly repetition: number;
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

/**
 * Each repetition runs every workload against the systems back to back, in alternating order, so that the
 * machine's drift affects all alike. All systems run throughout; an idle one costs little.
 */
export async function measureThroughput(
  served: readonly RunningSystem[],
  options: ThroughputOptions,
): Promise<readonly Sample[]> {
  const { workloads, connections, repetitions, log } = options;
  for (const system of served) {
    log(`${system.system}: writing ${options.keys} keys`);
    await fill(system, options);
  }
  const samples: Sample[] = [];
  let newKeysFrom = options.keys;
  for (let repetition = 1; repetition <= repetitions; repetition++) {
    const order = repetition % 2 === 1 ? served : served.toReversed();
    for (const count of connections) {
      for (const workload of workloads) {
        for (const system of order) {
          // etcd has no idempotency keys.
          if (workload === "put-keyed" && system.system === "etcd") continue;
          await delay(settleMs);
          const sample = await measure(system, workload, count, { ...options, repetition, newKeysFrom });
          log(describe(sample, repetitions));
          samples.push(sample);
        }
        if (mixes[workload].other?.inserts === true) newKeysFrom += newKeysMax;
      }
    }
  }
  return samples.sort((a, b) => workloads.indexOf(a.workload) - workloads.indexOf(b.workload));
}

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
  // Both systems get the same keys in the same order.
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
    workload,
    connections,
    system: served.system,
    repetition,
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

function describe(sample: Sample, repetitions: number): string {
  const { workload, connections, system, repetition } = sample;
  return `${repetition}/${repetitions} ${workload} ${connections} ${system}: ${describeFigures(sample)}`;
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
