/** Measures the CPU that this process uses, and the CPU that it could get (ADR 116). @module */
import { cpus, getPriority } from "node:os";
import { posix } from "node:path";
import { performance } from "node:perf_hooks";
import type { CpuCounters, CpuSource } from "#node/config";
import { type CpuQuota, cpuQuotaOf, readOrEmpty } from "./control-group.ts";

/** How often the quota and the machine's counters are read. A container's quota can change at any time. */
const machineEveryMs = 2_000;
/** Linux counts CPU time in ticks of this length on all common architectures. */
const tickMs = 10;
/** A quota is exhausted if its group is throttled for this share of the time. */
const throttledShareMin = 0.8;
/** Other processes must be the cause if this one has used less than this share of the quota. */
const ownShareMax = 0.7;
/** Other processes that use fewer cores than this are not the reason why none is idle. */
const rivalCoresMin = 1 / 3;

/** The total times of the cores on which this process may run. */
export interface CoreTimes {
  /** The time that this process could have had: idle, or used by work of a lower priority. */
  readonly freeMs: number;
  /** The time of this process and of those that compete with it, including other virtual machines. */
  readonly takenMs: number;
}

export interface MachineSample extends CoreTimes {
  readonly atMs: number;
  /** The CPU time of this process. */
  readonly usedMs: number;
  readonly quota: CpuQuota | undefined;
}

export function processCpu(): CpuSource {
  let last: MachineSample | undefined;
  let spareCores = Number.POSITIVE_INFINITY;
  return (): CpuCounters => {
    const atMs = performance.now();
    const { user, system } = process.cpuUsage();
    const usedMs = (user + system) / 1000;
    if (last === undefined || atMs - last.atMs >= machineEveryMs) {
      const now = { atMs, usedMs, ...coreTimesOf(getPriority() > 0), quota: cpuQuotaOf() };
      if (last !== undefined) spareCores = spareCoresBetween(last, now);
      last = now;
    }
    const quotaCores = last.quota?.cores ?? Number.POSITIVE_INFINITY;
    return { usedMs, loopBusyMs: performance.eventLoopUtilization().active, quotaCores, spareCores };
  };
}

export function spareCoresBetween(from: MachineSample, to: MachineSample): number {
  const ms = to.atMs - from.atMs;
  if (from.quota !== undefined && to.quota !== undefined) {
    const isExhausted = to.quota.throttledMs - from.quota.throttledMs >= throttledShareMin * ms;
    if (isExhausted && to.usedMs - from.usedMs < ownShareMax * to.quota.cores * ms) return 0;
  }
  // A process that fills its only core has reached its own limit. This also covers the sandboxes that report
  // no times at all.
  const rivalMs = to.takenMs - from.takenMs - (to.usedMs - from.usedMs);
  if (rivalMs < rivalCoresMin * ms) return Number.POSITIVE_INFINITY;
  return Math.max(0, to.freeMs - from.freeMs) / ms;
}

/**
 * On Linux, `os.cpus()` also reads several files for each core, and ignores the affinity of the process.
 * @param isNice - this process has a lowered priority itself, so `nice` work does not give way to it
 * @param root - the root of the file system
 */
export function coreTimesOf(isNice: boolean, root = "/"): CoreTimes {
  let freeMs = 0;
  let takenMs = 0;
  for (const { user, nice, sys, idle } of allowedCores(root)) {
    freeMs += idle + (isNice ? 0 : nice);
    takenMs += user + sys + (isNice ? nice : 0);
  }
  return { freeMs, takenMs };
}

/** Leaves out the time of interrupts, much of which serves this process's own traffic. */
function allowedCores(root: string): Record<"user" | "nice" | "sys" | "idle", number>[] {
  const stat = readOrEmpty(posix.join(root, "proc/stat"));
  if (stat === "") return cpus().map(({ times }) => times);
  const allowed = /^Cpus_allowed_list:\s*(.+)$/m.exec(readOrEmpty(posix.join(root, "proc/self/status")))?.[1];
  const ranges = allowed?.split(",").map((range) => range.split("-").map(Number));
  return [...stat.matchAll(/^cpu(\d+) ([\d ]+)/gm)].flatMap(([, number, ticks = ""]) => {
    const core = Number(number);
    const isAllowed = ranges?.some(([first = 0, last = first]) => first <= core && core <= last) ?? true;
    const times = ticks.split(" ").map((count) => Number(count) * tickMs);
    const [user = 0, nice = 0, sys = 0, idle = 0, ioWait = 0, _irq, _softIrq, stolen = 0] = times;
    return isAllowed ? [{ user, nice, sys: sys + stolen, idle: idle + ioWait }] : [];
  });
}
