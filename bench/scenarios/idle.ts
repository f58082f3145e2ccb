/** Measures the CPU time of clusters that have served some calls, and now get none. @module */
import { setTimeout as pause } from "node:timers/promises";
import { systemRows } from "../report/comparison.ts";
import { markdownTable } from "../report/table.ts";
import type { Run } from "../run.ts";
import { residentBytes, usageOf } from "../servers/proc.ts";
import { Application, type Contender, labelOf, originOf, specOf } from "./client/application.ts";
import { serviceClients } from "./service/measure.ts";
import type { ServiceResult, ServiceRound, ServiceSpec } from "./service/process.ts";

const perSecond = 100;
/** The last rows reach RocksDB, and the processes compile their periodic work. */
const settleMs = 30_000;
const turns = 5;

const figures = [
  { title: "CPU ms/s", name: "cpuUs", unit: 1000, decimals: 1 },
  { title: "wake-ups/s", name: "wakeUps", unit: 1, decimals: 0 },
] as const;

/** All systems are measured at the same time, because together they use a small part of one core. */
export async function measureIdle(contenders: readonly Contender[], run: Run): Promise<string> {
  await Promise.all(contenders.map((contender) => serve(contender, run)));
  await pause(settleMs);
  const samples = [];
  for (let turn = 0; turn < turns; turn++)
    samples.push(...(await Promise.all(contenders.map((contender) => idleTurn(contender, run)))));
  const rows = systemRows(samples, figures, (own) => `${Math.round((own.at(-1)?.bytes ?? 0) / 2 ** 20)}`);
  return markdownTable([{ title: "system", align: "left" }, ...figures, { title: "memory, MiB" }], rows);
}

async function serve(contender: Contender, run: Run): Promise<void> {
  const spec = { ...specOf(contender, { ...run, keys: run.clientKeys }), clients: serviceClients };
  const application = new Application<ServiceRound, ServiceResult, ServiceSpec>(spec, "../service/process");
  try {
    await application.run({ perSecond, durationMs: run.serviceWarmUpSeconds * 1000, seed: `${run.seed}` });
  } finally {
    await application.stop();
  }
}

async function idleTurn(contender: Contender, { idleSeconds, log }: Run) {
  const pids = contender.pids();
  const before = totalUsageOf(pids);
  await pause(idleSeconds * 1000);
  const after = totalUsageOf(pids);
  const cpuUs = (after.cpuUs - before.cpuUs) / idleSeconds;
  const wakeUps = (after.wakeUps - before.wakeUps) / idleSeconds;
  log(`${labelOf(contender)}: ${(cpuUs / 1000).toFixed(1)} ms of CPU time a second`);
  const bytes = pids.reduce((sum, pid) => sum + residentBytes(pid), 0);
  return { ...originOf(contender), cpuUs, wakeUps, bytes };
}

function totalUsageOf(pids: readonly number[]): { readonly cpuUs: number; readonly wakeUps: number } {
  return pids
    .map((pid) => usageOf(pid))
    .reduce((sum, { cpuUs, wakeUps }) => ({ cpuUs: sum.cpuUs + cpuUs, wakeUps: sum.wakeUps + wakeUps }), {
      cpuUs: 0,
      wakeUps: 0,
    });
}
