/** The capacity of a cluster by its size, with the same CPU quota for every node. @module */
import { availableParallelism } from "node:os";
import { setTimeout as delay } from "node:timers/promises";
import type { Scope } from "#test/support";
import { ratioText } from "../report/comparison.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin, disableSplits } from "../servers/admin.ts";
import { limitCpu } from "../servers/cpu-quota.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { urlOf } from "../servers/served.ts";
import { Application } from "./client/application.ts";
import type { ClientCall } from "./client/process.ts";
import { assertSuccess, fill, settleMs, type ThroughputOptions } from "./throughput.ts";

export interface ScaleOptions extends ThroughputOptions {
  readonly clientCalls: readonly ClientCall[];
  /** The first is the baseline. */
  readonly scaleNodes: readonly number[];
  /**
   * Per three nodes: a node's code is compiled after a number of calls, and all nodes share the processors.
   */
  readonly clientWarmUpSeconds: number;
}

export interface ScaleSample {
  readonly call: ClientCall;
  readonly nodes: number;
  readonly perSecond: number;
}

const inFlightPerNode = (call: ClientCall): number => (call === "transfer" ? 16 : 64);
/** All nodes of the largest cluster get this share of the cores. NATS and the client need the rest. */
const nodesShare = 0.63;
const warmUpTurns = 4;
export const shardsPerNode = 4;

/** The quota of each node, in cores. */
function quotaOf({ scaleNodes }: ScaleOptions): number {
  return (nodesShare * availableParallelism()) / Math.max(...scaleNodes);
}

/** All clusters run throughout. Each repetition loads them back to back, in alternating order. */
export async function measureScale(
  start: (nodes: number) => Promise<Kvorum>,
  options: ScaleOptions,
  scope: Scope,
): Promise<readonly ScaleSample[]> {
  const { clientCalls, keys, valueBytes, repetitions, warmUpMs, measureMs, log } = options;
  const targets = [];
  for (const nodes of options.scaleNodes) {
    log(`${nodes} nodes: writing ${keys} keys`);
    const kvorum = await start(nodes);
    await disableSplits(kvorum);
    await fill(kvorum, options);
    const application = new Application({
      system: "kvorum",
      urls: kvorum.hosts.map(urlOf),
      keys,
      valueBytes,
    });
    scope.defer(() => application.stop());
    const run = (call: ClientCall, forMs: number, seed: string) =>
      application.run({
        call,
        inFlight: inFlightPerNode(call) * nodes,
        warmUpMs: 0,
        measureMs: forMs,
        seed,
        serverPids: [],
      });
    targets.push({ nodes, kvorum, run });
  }
  log("warming up");
  // The clusters take turns, because a Node process that is idle for long loses compiled code.
  const msPerNode = (options.clientWarmUpSeconds * 1000) / 3 / clientCalls.length / warmUpTurns;
  for (let turn = 1; turn <= warmUpTurns; turn++)
    for (const call of clientCalls)
      for (const { nodes, run } of targets) await run(call, msPerNode * nodes, "warm-up");
  for (const { kvorum } of targets)
    for (const { pid } of await new Admin(kvorum).nodes())
      if (pid != null) limitCpu(pid, quotaOf(options), scope);
  const samples: ScaleSample[] = [];
  for (const call of clientCalls) {
    for (let repetition = 1; repetition <= repetitions; repetition++) {
      for (const { nodes, kvorum, run } of repetition % 2 === 1 ? targets : targets.toReversed()) {
        await delay(settleMs);
        const seed = `${options.seed}/${call}/${repetition}`;
        await run(call, warmUpMs, `${seed}/warm-up`);
        const { calls, seconds, failures, lastFailure } = await run(call, measureMs, seed);
        assertSuccess(kvorum, call, { operations: calls, failures, lastFailure });
        samples.push({ call, nodes, perSecond: calls / seconds });
        // Uneven leaders, after elections on an overloaded machine, explain a low rate.
        const leaders = (await new Admin(kvorum).nodes()).map((node) => node.leaders).join(" ");
        log(
          `${repetition}/${repetitions} ${call}, ${nodes} nodes: ${Math.round(calls / seconds)}/s; leaders ${leaders}`,
        );
      }
    }
  }
  return samples;
}

function ratesIn(samples: readonly ScaleSample[], call: ClientCall, nodes?: number): readonly number[] {
  return samples
    .filter((sample) => sample.call === call && sample.nodes === nodes)
    .map(({ perSecond }) => perSecond);
}

export function scaleReport(options: ScaleOptions, samples: readonly ScaleSample[]): string {
  const { clientCalls, scaleNodes } = options;
  const rows = clientCalls.flatMap((call) => {
    const ratesOf = (nodes: number | undefined): readonly number[] => ratesIn(samples, call, nodes);
    return scaleNodes.map((nodes) => [
      `${call.toUpperCase()}, ${nodes}`,
      formatNumber(median(ratesOf(nodes))),
      nodes === scaleNodes[0] ? "" : ratioText(ratesOf(nodes), ratesOf(scaleNodes[0])),
    ]);
  });
  const titles = [{ title: "calls/s" }, { title: `÷ ${scaleNodes[0]} nodes (range)` }];
  const table = markdownTable([{ title: "call, nodes", align: "left" }, ...titles], rows);
  return `Each node has ${formatNumber(100 * quotaOf(options))} % of a core.\n\n${table}`;
}
