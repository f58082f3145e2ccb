/** A rolling restart under the load of an ordinary service. @module */
import { setTimeout as delay } from "node:timers/promises";
import { until } from "#test/support";
import type { Run } from "../../run.ts";
import { Admin, untilHealthy } from "../../servers/admin.ts";
import {
  Application,
  type Contender,
  labelOf,
  type Origin,
  originOf,
  specOf,
} from "../client/application.ts";
import { serviceClients } from "../service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "../service/process.ts";
import { assertSuccess } from "../throughput.ts";
import { perSecond } from "./rows.ts";

export interface RestartSample extends Origin {
  readonly beforeP99Us: number;
  readonly duringP99Us: number;
  readonly seconds: number;
  readonly failures: number;
}

/** The load ends with the restart, and at the latest after this time. */
const restartMsMax = 180_000;
/** The time that the application needs to draw its arrivals and start the load. */
const leadInMs = 1_000;

/** The cluster's supervisor must restart a node that exits. */
export async function measureRestart(contender: Contender, options: Run): Promise<RestartSample> {
  const { startWarmUpSeconds, restartSeconds, log } = options;
  const spec: ServiceSpec = { ...specOf(contender, options), clients: serviceClients };
  const application = new Application<ServiceRound, ServiceResult>(spec, "../service/process");
  options.scope.defer(() => application.stop());
  const run = async (durationMs: number, label: string): Promise<ServiceResult> => {
    const result = await application.run({ perSecond, durationMs, seed: `${options.seed}/${label}` });
    if (result.failures > 0) log(`${result.failures} calls failed, the last with ${result.lastFailure}`);
    log(`${labelOf(contender)}, ${label}: p50 ${result.p50Us / 1000} ms, p99 ${result.p99Us / 1000} ms`);
    return result;
  };
  await run(startWarmUpSeconds * 1000, "warm-up");
  const before = await run(restartSeconds * 1000, "before");
  // Beside a cluster that is already overloaded, any restart would look harmless.
  assertSuccess(contender, "before the restart", { ...before, operations: before.calls });
  const startMs = performance.now();
  const [during] = await Promise.all([
    run(restartMsMax, "during"),
    restartEach(contender, restartSeconds * 1000).finally(() => application.endRound()),
  ]);
  return {
    ...originOf(contender),
    beforeP99Us: before.p99Us,
    duringP99Us: during.p99Us,
    seconds: (performance.now() - startMs) / 1000,
    failures: during.failures,
  };
}

/** @param eachMs - the least time for each node, in which it may get its leaders back */
async function restartEach(contender: Contender, eachMs: number): Promise<void> {
  const admin = new Admin(contender);
  await delay(leadInMs);
  for (const { name, pid } of await admin.nodes()) {
    await until(`${name} can stop`, () => admin.get(`/v1/admin/nodes/${name}/can-stop`), { everyMs: 250 });
    if (typeof pid !== "number" || !contender.pids().includes(pid))
      throw new Error(`${name} is not a process of this cluster`);
    process.kill(pid, "SIGTERM");
    const leastTime = delay(eachMs);
    const isBack = async (): Promise<boolean> =>
      (await admin.nodes()).some((node) => node.name === name && node.pid !== pid);
    await until(`${name} is back`, isBack, { everyMs: 250 });
    await untilHealthy(contender, admin, 1);
    await leastTime;
  }
}
