/** Process statistics from Linux's /proc. @module */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

export interface ProcessState {
  readonly pid: number;
  readonly parent: number;
  /** The program's name, at most 15 characters. */
  readonly name: string;
  /** User and system time of all its threads, in clock ticks. */
  readonly cpuTicks: number;
}

/**
 * Parses `/proc/PID/stat`. The name may contain spaces and parentheses, so fields are counted from its end.
 */
export function parseStat(text: string): ProcessState {
  const nameEnd = text.lastIndexOf(")");
  const fields = text.slice(nameEnd + 2).split(" ");
  return {
    pid: Number.parseInt(text, 10),
    name: text.slice(text.indexOf("(") + 1, nameEnd),
    parent: Number(fields[1]),
    cpuTicks: Number(fields[11]) + Number(fields[12]),
  };
}

/** Returns undefined if the process no longer exists. */
function processState(pid: number): ProcessState | undefined {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return undefined;
  }
}

/** Also works outside Linux. @returns undefined if the process no longer exists */
export function parentOf(pid: number): number | undefined {
  if (process.platform === "linux") return processState(pid)?.parent;
  const text = execFileSync("ps", ["-o", "ppid=", "-p", String(pid)], { encoding: "utf8" });
  return Number(text);
}

/** `root` and everything that descends from it. */
export function processTree(root: number): readonly ProcessState[] {
  const all = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => processState(Number(name)) ?? []);
  return descendants(root, all);
}

/** `root` first, parents before children. */
export function descendants(root: number, all: readonly ProcessState[]): readonly ProcessState[] {
  const found = all.filter(({ pid }) => pid === root);
  // The loop also visits the children that it appends.
  for (const { pid } of found) found.push(...all.filter(({ parent }) => parent === pid));
  return found;
}

/** The resident set size. */
export function residentBytes(pid: number): number {
  return statusBytes(pid, "VmRSS");
}

/** The kernel's record of the largest resident size so far, which misses no short peak. */
export function peakBytes(pid: number): number {
  return statusBytes(pid, "VmHWM");
}

function statusBytes(pid: number, field: string): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, "m").exec(status)?.[1] ?? Number.NaN) * 1024;
}

let ticksPerSecond: number | undefined;

/** The total CPU time of the processes so far, in microseconds. The kernel counts in steps of 10 ms. */
export function cpuUs(pids: readonly number[]): number {
  ticksPerSecond ??= Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }));
  const ticks = pids.reduce((sum, pid) => sum + (processState(pid)?.cpuTicks ?? 0), 0);
  return (ticks / ticksPerSecond) * 1e6;
}

/** Totals over the threads of one process. */
export interface Usage {
  /** The scheduler's record, which is exact where `cpuUs` counts in steps. */
  readonly cpuUs: number;
  /** Voluntary context switches: how often a thread blocked and had to be woken. Preemptions do not count. */
  readonly wakeUps: number;
}

/** Threads that have exited are omitted. The servers keep theirs. */
export function usageOf(pid: number): Usage {
  let [ns, wakeUps] = [0, 0];
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    const read = (name: string): string => readFileSync(`/proc/${pid}/task/${thread}/${name}`, "utf8");
    ns += Number.parseInt(read("schedstat"), 10);
    wakeUps += Number(/^voluntary_ctxt_switches:\s+(\d+)$/m.exec(read("status"))?.[1]);
  }
  return { cpuUs: ns / 1000, wakeUps };
}
