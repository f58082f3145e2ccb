/** Measures what one Node application gets from each store through that store's own client. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { Scope } from "#test/support";
import { pruningLeadInMs, setWindow, shortWindowMs, untilPruned } from "../../servers/history.ts";
import { assertSuccess, describeFigures, fill, settleMs, type ThroughputOptions } from "../throughput.ts";
import { Application, type Contender, labelOf, type Origin, originOf, specOf } from "./application.ts";
import type { ClientCall } from "./process.ts";

export const clientCalls: readonly ClientCall[] = ["put", "get", "transfer"];

export interface ClientOptions extends ThroughputOptions {
  readonly clientCalls: readonly ClientCall[];
  readonly inFlight: readonly number[];
  /**
   * Unmeasured load on each system before the first repetition, while Node compiles the client and the nodes.
   */
  readonly clientWarmUpSeconds: number;
}

export interface ClientSample extends Origin {
  readonly call: ClientCall;
  readonly inFlight: number;
  readonly perSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  /** Per call. */
  readonly clientCpuUs: number;
  /** Per call, summed over the system's processes. */
  readonly serverCpuUs: number;
  readonly failures: number;
}

/** Each repetition runs every cell against the systems back to back, in alternating order. */
export async function measureClients(
  served: readonly Contender[],
  options: ClientOptions,
  scope: Scope,
): Promise<readonly ClientSample[]> {
  const { keys, repetitions, warmUpMs, measureMs, log } = options;
  const targets = served.map((running) => {
    const application = new Application(specOf(running, options));
    scope.defer(() => application.stop());
    return { running, application };
  });
  const cells = options.clientCalls.flatMap((call) =>
    options.inFlight.map((inFlight) => ({ call, inFlight })),
  );
  log(`writing ${keys} keys to each system, and warming up`);
  const clusters = served.filter(({ system }) => system === "kvorum");
  for (const cluster of clusters) await setWindow(cluster, shortWindowMs);
  for (const { running } of targets) await fill(running, options);
  const eachMs = (options.clientWarmUpSeconds * 1000) / cells.length;
  // The systems take turns, because a Node process that is idle for long loses compiled code.
  for (const cell of cells.toReversed()) {
    for (const { application } of targets)
      await application.run({ ...cell, warmUpMs: eachMs, measureMs: 0, seed: "warm-up", serverPids: [] });
  }
  for (const cluster of clusters) await untilPruned(cluster);
  const samples: ClientSample[] = [];
  for (let repetition = 1; repetition <= repetitions; repetition++) {
    for (const cell of cells) {
      for (const { running, application } of repetition % 2 === 1 ? targets : targets.toReversed()) {
        await delay(settleMs);
        const seed = `${options.seed}/${cell.call}/${cell.inFlight}/${repetition}`;
        const result = await application.run({
          ...cell,
          warmUpMs: cell.call === "get" ? warmUpMs : Math.max(warmUpMs, pruningLeadInMs),
          measureMs,
          seed,
          serverPids: running.pids(),
        });
        const { calls, seconds, p50Us, p99Us, failures, lastFailure } = result;
        assertSuccess(running, cell.call, { operations: calls, failures, lastFailure });
        if (result.sum !== 0)
          throw new Error(`${labelOf(running)}: the accounts sum to ${result.sum}, not to 0`);
        const sample = {
          ...cell,
          ...originOf(running),
          perSecond: calls / seconds,
          p50Us,
          p99Us,
          clientCpuUs: result.clientCpuUs / calls,
          serverCpuUs: result.serverCpuUs / calls,
          failures,
        };
        const name = `${repetition}/${repetitions} ${cell.call} ${cell.inFlight} ${labelOf(running)}`;
        const isPruning = cell.call !== "get" && clusters.includes(running);
        const pruning = isPruning ? `  pruned after ${Math.round(await untilPruned(running))} ms` : "";
        log(`${name}: ${describeFigures(sample)}${pruning}`);
        samples.push(sample);
      }
    }
  }
  return samples;
}
