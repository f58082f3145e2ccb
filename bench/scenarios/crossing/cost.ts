/** The rate and the CPU time of calls within and across shards, with the servers saturated. @module */
import { setTimeout as delay } from "node:timers/promises";
import { Kvorum } from "#client";
import { failureNote, ratioText } from "../../report/comparison.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { type Run, startContenders } from "../../run.ts";
import { urlOf } from "../../servers/served.ts";
import { Application, type ContenderName, specOf } from "../client/application.ts";
import type { LoopResult } from "../client/closed-loop.ts";
import { assertSuccess, describeFigures, settleMs } from "../throughput.ts";
import type { CrossingCall } from "./names.ts";
import type { CrossingRound } from "./process.ts";
import { arrangeShards } from "./six-shards.ts";

const inFlight = 256;
/** Unmeasured load before each turn, in which the callers spread out. */
const leadInMs = 500;

export interface CostSample {
  readonly call: CrossingCall;
  readonly system: ContenderName;
  readonly perSecond: number;
  /** Per call. The servers' is summed over their processes. */
  readonly serverCpuUs: number;
  readonly clientCpuUs: number;
  readonly failures: number;
}

/** Each call is warmed and then measured, on this build and on any baseline, in alternating order. */
export async function measureCost(run: Run): Promise<readonly CostSample[]> {
  const { crossingCalls, crossingSeconds, crossingTurns, crossingWarmUpSeconds, scope, log } = run;
  const targets = [];
  const contenders = await startContenders({ ...run, systems: ["kvorum"], layouts: ["range"] });
  await Promise.all(contenders.map(({ hosts }) => arrangeShards(new Kvorum(hosts.map(urlOf)))));
  for (const contender of contenders) {
    const spec = specOf(contender, { ...run, keys: run.crossingKeys });
    const application = new Application<CrossingRound, LoopResult>(spec, "../crossing/process");
    scope.defer(() => application.stop());
    await application.run({ call: "fill" });
    targets.push({ contender, application });
  }
  const samples: CostSample[] = [];
  for (const call of crossingCalls) {
    const warmUp = { call, inFlight, warmUpMs: crossingWarmUpSeconds * 1000, measureMs: 0, serverPids: [] };
    for (const { application } of targets) await application.run(warmUp);
    for (let turn = 1; turn <= crossingTurns; turn++) {
      for (const { contender, application } of turn % 2 === 1 ? targets : targets.toReversed()) {
        await delay(settleMs);
        const times = { warmUpMs: leadInMs, measureMs: crossingSeconds * 1000 };
        const result = await application.run({ call, inFlight, ...times, serverPids: contender.pids() });
        const { calls, seconds } = result;
        assertSuccess(contender, call, { ...result, operations: calls });
        const perCall = { serverCpuUs: result.serverCpuUs / calls, clientCpuUs: result.clientCpuUs / calls };
        const sample = { ...result, ...perCall, call, system: contender.name, perSecond: calls / seconds };
        log(`${turn}/${crossingTurns} ${call} ${contender.name}: ${describeFigures(sample)}`);
        samples.push(sample);
      }
    }
  }
  for (const { application } of targets) await application.run({ call: "check" });
  return samples;
}

/** A row for each call. With a baseline, two further columns have this build's figures over its. */
export function costReport(samples: readonly CostSample[]): string {
  const figuresOf = (
    call: CrossingCall,
    system: ContenderName,
    name: "perSecond" | `${"server" | "client"}CpuUs`,
  ) =>
    samples
      .filter((sample) => sample.call === call && sample.system === system)
      .map((sample) => sample[name]);
  const hasBaseline = samples.some(({ system }) => system === "baseline");
  const rows = [...new Set(samples.map(({ call }) => call))].map((call) => {
    const [rates, cpus] = [figuresOf(call, "kvorum", "perSecond"), figuresOf(call, "kvorum", "serverCpuUs")];
    const medians = [rates, cpus, figuresOf(call, "kvorum", "clientCpuUs")].map((all) =>
      formatNumber(median(all)),
    );
    const inPuts = formatNumber(medianRatio(cpus, figuresOf("put", "kvorum", "serverCpuUs")), 1);
    if (!hasBaseline) return [call, ...medians, inPuts];
    const rateRatio = ratioText(rates, figuresOf(call, "baseline", "perSecond"));
    return [call, ...medians, inPuts, rateRatio, ratioText(cpus, figuresOf(call, "baseline", "serverCpuUs"))];
  });
  const own = ["calls/s", "server µs/call", "client µs/call", "server CPU in PUTs"];
  const titles = hasBaseline ? [...own, "rate ÷ baseline", "server CPU ÷ baseline"] : own;
  const columns = [{ title: "call", align: "left" } as const, ...titles.map((title) => ({ title }))];
  return markdownTable(columns, rows) + failureNote(samples);
}
