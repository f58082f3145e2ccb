/** Measures each store under the load of an ordinary service: many clients, few calls in flight. @module */
import type { Scope } from "#test/support";
import { type CoreUse, describeCores, meterCores } from "../../report/cores.ts";
import { pruningLeadInMs, setWindow, shortWindowMs } from "../../servers/history.ts";
import { type Usage, usageOf } from "../../servers/proc.ts";
import {
  Application,
  type Contender,
  labelOf,
  type Origin,
  originOf,
  specOf,
} from "../client/application.ts";
import { assertSuccess } from "../throughput.ts";
import type { Latencies, ServiceResult, ServiceRound, ServiceSpec } from "./process.ts";

export const serviceClients = 32;
const warmUpTurns = 4;

export interface ServiceOptions {
  readonly serviceWarmUpSeconds: number;
  readonly serviceSeconds: number;
  readonly serviceTurns: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

/** One turn. The CPU time is per call, and summed over all of the store's processes. */
export interface ServiceSample extends Latencies, Origin {
  readonly perSecond: number;
  readonly serverCpuUs: number;
  readonly cores: CoreUse;
  readonly failures: number;
}

/** Warms the new clusters at the rate, and then measures them, both in turns. */
export async function measureService(
  contenders: readonly Contender[],
  perSecond: number,
  options: ServiceOptions,
  scope: Scope,
): Promise<readonly ServiceSample[]> {
  const { serviceWarmUpSeconds, serviceSeconds, serviceTurns, log } = options;
  const targets = contenders.map((contender) => {
    const spec: ServiceSpec = { ...specOf(contender, options), clients: serviceClients };
    const application = new Application<ServiceRound, ServiceResult>(spec, "../service/process");
    scope.defer(() => application.stop());
    const run = (durationMs: number, label: string): Promise<ServiceResult> =>
      application.run({ perSecond, durationMs, seed: `${options.seed}/${label}` });
    return { contender, run };
  });
  // With many shards, a short window would give nearly every write of a light load a sweep of its own.
  for (const contender of contenders)
    if (contender.layout === "range") await setWindow(contender, shortWindowMs);
  log(`${perSecond}/s: writing ${options.keys} keys to each system, and warming up`);
  // A Node process that is idle for long loses compiled code, so no system may idle longer than another.
  for (let turn = 1; turn <= warmUpTurns; turn++)
    for (const { run } of targets) await run((serviceWarmUpSeconds * 1000) / warmUpTurns, `warm-up/${turn}`);
  const samples: ServiceSample[] = [];
  for (let turn = 1; turn <= serviceTurns; turn++) {
    for (const { contender, run } of turn % 2 === 1 ? targets : targets.toReversed()) {
      const pids = contender.pids();
      // The clients also reopen the connections that were idle for too long.
      await run(pruningLeadInMs, `${turn}/lead-in`);
      const before = pids.map(usageOf);
      const coresSince = meterCores();
      const { calls, lastFailure, ...result } = await run(serviceSeconds * 1000, `${turn}`);
      const cores = coresSince();
      const after = pids.map(usageOf);
      assertSuccess(contender, "service", { operations: calls, failures: result.failures, lastFailure });
      const byProcess = (name: keyof Usage): number[] =>
        after.map((usage, at) => (usage[name] - (before[at]?.[name] ?? 0)) / calls);
      const [cpuUs, wakeUps] = [byProcess("cpuUs"), byProcess("wakeUps")];
      samples.push({
        ...result,
        perSecond,
        ...originOf(contender),
        serverCpuUs: sum(cpuUs),
        cores,
      });
      const ms = (us: number): string => (us / 1000).toFixed(2);
      const figures = [
        `GET ${ms(result.getP50Us)} / ${ms(result.getP99Us)} ms`,
        `PUT ${ms(result.putP50Us)} / ${ms(result.putP99Us)} ms`,
        `CPU µs by process ${cpuUs.map(Math.round).join(" ")}`,
        `wake-ups ${wakeUps.map((count) => count.toFixed(1)).join(" ")}`,
        `client CPU ${Math.round(result.clientCpuUs / calls)} µs`,
        `late start p99 ${ms(result.lateP99Us)} ms`,
        describeCores(cores),
      ];
      log(`${turn}/${serviceTurns} ${perSecond}/s ${labelOf(contender)}: ${figures.join(", ")}`);
    }
  }
  return samples;
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
