/** Measures what a task costs a store's servers. @module */
import { setTimeout as pause } from "node:timers/promises";
import type { SlowDisk } from "#test/support";
import { cpuUs, residentBytes } from "../../servers/proc.ts";
import type { TaskResult } from "./tasks.ts";

/** Servers are idle after an interval with at most this much CPU time, and this many waits for the disk. */
const idle = { intervalMs: 150, cpuUsMax: 40_000, waitsMax: 10 };
const settleMsMax = 3_000;

export interface Metered {
  readonly disk: SlowDisk;
  readonly servers: {
    pids(): readonly number[];
    assertAlive(): void;
    suspicions?(): number;
  };
}

/** The totals of one task. */
export interface Turn extends TaskResult {
  readonly serverCpuUs: number;
  readonly mainThreadReads: number;
  readonly otherThreadReads: number;
  /** NaN for a store that reports none. */
  readonly suspicions: number;
  /** The resident size of the largest process, after the task. */
  readonly residentBytes: number;
}

/**
 * The costs count until the servers are idle again. They therefore include the followers' backlog and
 * compactions, which would otherwise also slow the next store's turn.
 */
export async function meter(metered: Metered, task: () => Promise<TaskResult>): Promise<Turn> {
  const { disk, servers } = metered;
  const pids = servers.pids();
  const suspicions = (): number => servers.suspicions?.() ?? Number.NaN;
  const before = { ...disk.tableReads(), cpuUs: cpuUs(pids), suspicions: suspicions() };
  const result = await task();
  await untilIdle(metered);
  const { mainThread, otherThreads } = disk.tableReads();
  return {
    ...result,
    serverCpuUs: cpuUs(pids) - before.cpuUs,
    mainThreadReads: mainThread - before.mainThread,
    otherThreadReads: otherThreads - before.otherThreads,
    suspicions: suspicions() - before.suspicions,
    residentBytes: Math.max(...pids.map(residentBytes)),
  };
}

/** Returns after `limitMs` at the latest. @throws Error if a server has exited */
export async function untilIdle({ disk, servers }: Metered, limitMs: number = settleMsMax): Promise<void> {
  servers.assertAlive();
  const pids = servers.pids();
  for (let waitedMs = 0; waitedMs < limitMs; waitedMs += idle.intervalMs) {
    const before = { cpuUs: cpuUs(pids), waits: disk.tableReads().waits };
    await pause(idle.intervalMs);
    const isComputing = cpuUs(pids) - before.cpuUs > idle.cpuUsMax;
    const isReading = disk.tableReads().waits - before.waits > idle.waitsMax;
    if (!isComputing && !isReading) return;
  }
}
