/** Measures the CPU that this process uses, and the CPU that it could get (ADR 116). @module */
import { cpus } from "node:os";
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

export interface MachineSample {
  readonly atMs: number;
  /** The CPU time of this process. */
  readonly usedMs: number;
  /** The total idle time of the cores on which this process may run. */
  readonly idleMs: number;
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
      const now = { atMs, usedMs, idleMs: idleMsOf(), quota: cpuQuotaOf() };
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
  // Some sandboxes report no times at all, which says nothing about their cores.
  return to.idleMs === 0 ? Number.POSITIVE_INFINITY : Math.max(0, to.idleMs - from.idleMs) / ms;
}

/**
 * On Linux, `os.cpus()` also reads several files for each core, and ignores the affinity of the process.
 * @param root - the root of the file system
 */
export function idleMsOf(root = "/"): number {
  const stat = readOrEmpty(posix.join(root, "proc/stat"));
  if (stat === "") return cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const allowed = /^Cpus_allowed_list:\s*(.+)$/m.exec(readOrEmpty(posix.join(root, "proc/self/status")))?.[1];
  const ranges = allowed?.split(",").map((range) => range.split("-").map(Number));
  let ticks = 0;
  for (const [, number, idle, ioWait] of stat.matchAll(/^cpu(\d+) \d+ \d+ \d+ (\d+) (\d+)/gm)) {
    const core = Number(number);
    const isAllowed = ranges?.some(([first = 0, last = first]) => first <= core && core <= last) ?? true;
    if (isAllowed) ticks += Number(idle) + Number(ioWait);
  }
  return ticks * tickMs;
}
