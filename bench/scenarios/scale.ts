/** The CPU cost of a call by cluster size, on real processes and through the client. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { Scope } from "#test/support";
import { ratioText } from "../report/comparison.ts";
import { busiestOf, median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs, processTree } from "../servers/proc.ts";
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
  /** The CPU time of each node per call of the whole cluster. */
  readonly nodeCpuUs: readonly number[];
  readonly natsCpuUs: number;
}

const callsOf = ({ clientCalls }: ScaleOptions): readonly ClientCall[] =>
  clientCalls.filter((call) => call === "put" || call === "get");
const inFlightPerNode = 64;
const warmUpTurns = 4;
/** Three nodes have the default 16 shards. */
export const shardsFor = (nodes: number): number => Math.round((16 * nodes) / 3);

/** All clusters run throughout. Each repetition loads them back to back, in alternating order. */
export async function measureScale(
  start: (nodes: number) => Promise<Kvorum>,
  options: ScaleOptions,
  scope: Scope,
): Promise<readonly ScaleSample[]> {
  const { keys, valueBytes, repetitions, warmUpMs, measureMs, log } = options;
  const clientCalls = callsOf(options);
  const targets = [];
  for (const nodes of options.scaleNodes) {
    log(`${nodes} nodes: writing ${keys} keys`);
    const kvorum = await start(nodes);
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
        inFlight: inFlightPerNode * nodes,
        warmUpMs: 0,
        measureMs: forMs,
        seed,
        serverPids: [],
      });
    const nodePids = (await new Admin(kvorum).nodes()).flatMap(({ pid }) => pid ?? []);
    const nats = processTree(kvorum.supervisor).filter(({ name }) => name === "nats-server");
    targets.push({ nodes, kvorum, run, pids: [...nats.map(({ pid }) => pid), ...nodePids] });
  }
  log("warming up");
  // The clusters take turns, because a Node process that is idle for long loses compiled code.
  const msPerNode = (options.clientWarmUpSeconds * 1000) / 3 / clientCalls.length / warmUpTurns;
  for (let turn = 1; turn <= warmUpTurns; turn++)
    for (const call of clientCalls)
      for (const { nodes, run } of targets) await run(call, msPerNode * nodes, "warm-up");
  const samples: ScaleSample[] = [];
  for (const call of clientCalls) {
    for (let repetition = 1; repetition <= repetitions; repetition++) {
      for (const { nodes, kvorum, run, pids } of repetition % 2 === 1 ? targets : targets.toReversed()) {
        await delay(settleMs);
        const seed = `${options.seed}/${call}/${repetition}`;
        await run(call, warmUpMs, `${seed}/warm-up`);
        const before = pids.map((pid) => cpuUs([pid]));
        const { calls, seconds, failures, lastFailure } = await run(call, measureMs, seed);
        const [natsCpuUs = 0, ...nodeCpuUs] = pids.map(
          (pid, at) => (cpuUs([pid]) - (before[at] ?? 0)) / calls,
        );
        assertSuccess(kvorum, call, { operations: calls, failures, lastFailure });
        samples.push({ call, nodes, perSecond: calls / seconds, nodeCpuUs, natsCpuUs });
        // Uneven leaders, after elections on an overloaded machine, explain a busy node.
        const leaders = (await new Admin(kvorum).nodes()).map((node) => node.leaders).join(" ");
        const each = nodeCpuUs.map((us) => us.toFixed(1)).join(" ");
        log(
          `${repetition}/${repetitions} ${call}, ${nodes} nodes: ${Math.round(calls / seconds)}/s, CPU µs by node ${each}; leaders ${leaders}`,
        );
      }
    }
  }
  return samples;
}

export function scaleReport(options: ScaleOptions, samples: readonly ScaleSample[]): string {
  const { scaleNodes } = options;
  const rows = callsOf(options).flatMap((call) => {
    const samplesOf = (nodes: number | undefined): readonly ScaleSample[] =>
      samples.filter((sample) => sample.call === call && sample.nodes === nodes);
    const busiest = (nodes: number | undefined): readonly number[] =>
      busiestOf(samplesOf(nodes).map(({ nodeCpuUs }) => nodeCpuUs));
    return scaleNodes.map((nodes) => [
      `${call.toUpperCase()}, ${nodes}`,
      formatNumber(median(busiest(nodes)), 1),
      formatNumber(median(samplesOf(nodes).map(({ natsCpuUs }) => natsCpuUs)), 1),
      nodes === scaleNodes[0] ? "" : ratioText(busiest(scaleNodes[0]), busiest(nodes)),
    ]);
  });
  const titles = ["busiest node, µs/call", "NATS, µs/call", "projected capacity (range)"];
  return markdownTable(
    [{ title: "call, nodes", align: "left" }, ...titles.map((title) => ({ title }))],
    rows,
  );
}
