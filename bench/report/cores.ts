/** How much of the machine's CPU time was used during a measurement. @module */
import { readFileSync } from "node:fs";
import { formatNumber } from "./table.ts";

/** Shares of the time of all cores. */
export interface CoreUse {
  /** Of all processes and the kernel. */
  readonly busyShare: number;
  /** A virtual machine's host ran something else, although a core had work. */
  readonly stealShare: number;
}

/** Beyond either limit, a latency includes much waiting for a core. */
const usedShareMax = 0.6;
const stealShareMax = 0.1;

/** Marks a latency whose cores exceeded a limit. */
export const notFree = "not free";

/** Takes two texts of `/proc/stat`. Its first line has the ticks that all cores have spent in each state. */
export function coreUseBetween(before: string, after: string): CoreUse {
  const ticksOf = (stat: string): readonly number[] => stat.split(/\s+/, 9).slice(1).map(Number);
  const start = ticksOf(before);
  const ticks = ticksOf(after).map((count, at) => count - (start[at] ?? 0));
  const total = ticks.reduce((sum, count) => sum + count, 0);
  const [, , , idle = 0, ioWait = 0, , , steal = 0] = ticks;
  return { busyShare: (total - idle - ioWait - steal) / total, stealShare: steal / total };
}

/** @returns a function that gives the use from now until its call */
export function meterCores(): () => CoreUse {
  const read = (): string => readFileSync("/proc/stat", "utf8");
  const before = read();
  return () => coreUseBetween(before, read());
}

function meanOf(turns: readonly CoreUse[]): CoreUse {
  const mean = (name: keyof CoreUse): number =>
    turns.reduce((sum, turn) => sum + turn[name], 0) / turns.length;
  return { busyShare: mean("busyShare"), stealShare: mean("stealShare") };
}

export function areFree(turns: readonly CoreUse[]): boolean {
  const { busyShare, stealShare } = meanOf(turns);
  return busyShare + stealShare <= usedShareMax && stealShare <= stealShareMax;
}

const percent = (share: number): string => `${formatNumber(100 * share)} %`;

/** The cell beside a latency: the busy and stolen time in its turns, and a mark if that was too much. */
export function coresCell(turns: readonly CoreUse[]): string {
  if (turns.length === 0) return "-";
  const { busyShare, stealShare } = meanOf(turns);
  const used = percent(busyShare + stealShare);
  return areFree(turns) ? used : `**${used}, ${notFree}**`;
}

/** For the log. */
export function describeCores({ busyShare, stealShare }: CoreUse): string {
  return `cores ${percent(busyShare)} busy, ${percent(stealShare)} stolen`;
}
