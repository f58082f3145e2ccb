import type { Clock } from "./clock.ts";

/** A real timer can be early by a millisecond, and would then run again for the same multiple. */
const earlyMs = 2;

/**
 * The time in ms until the next multiple of a period on the wall clock. Periodic work waits for that, so that
 * it shares wake-ups, within a process and between nodes: waking an idle process costs more than most of that
 * work (ADR 130). A wrong clock changes only the phase.
 */
export function untilNextMultiple(clock: Pick<Clock, "wallMicros">, periodMs: number): number {
  const phaseMs = (clock.wallMicros() / 1_000 + earlyMs) % periodMs;
  return periodMs - phaseMs + earlyMs;
}
