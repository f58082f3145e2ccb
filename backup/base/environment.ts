import type { Clock, Random } from "#runtime";
import type { Cluster } from "./cluster.ts";
import type { TemporaryFiles } from "./files.ts";

export type Timers = Pick<Clock, "nowMs" | "wallMicros" | "after">;

/** The injected dependencies of a backup, a restore and a replayer, apart from their store or files (R37). */
export interface Environment {
  readonly cluster: Cluster;
  readonly clock: Timers;
  readonly random: Random;
  readonly temporary: TemporaryFiles;
  /** Waits before a retry or a poll. */
  readonly sleep: (ms: number) => Promise<void>;
  /** Reports one event to the operator. */
  readonly log: (text: string) => void;
  /** Calls `run` when the operator requests a stop. */
  readonly onStop: (run: () => void) => void;
}

export function sleep(clock: Timers, ms: number): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}

/** Whole milliseconds since 1970. */
export function wallMs(clock: Timers): number {
  return Math.floor(clock.wallMicros() / 1_000);
}
