import { formatTime } from "#proto/times";
import type { Setting, TimeArgument, Values } from "./setting.ts";

export { formatTime };

/**
 * Resolves a time flag.
 * @returns µs since 1970, or undefined if the flag is not given
 */
export type TimeOf = (setting: Setting<TimeArgument>) => Promise<number | undefined>;

/**
 * All durations of one resolver count back from the same instant.
 * @param nowMicros - called at most once, and only for a duration; usually `serverTimeMicros`
 */
export function timeResolver(values: Values, nowMicros: () => Promise<number>): TimeOf {
  let now: Promise<number> | undefined;
  return async (setting) => {
    const given = values.get(setting);
    if (given === undefined || "micros" in given) return given?.micros;
    now ??= nowMicros();
    // The start of 1970 would be a number that the server takes for a time in seconds.
    return Math.max(Date.UTC(2000, 0) * 1_000, (await now) - given.agoMs * 1_000);
  };
}

const unitsMs = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 } as const;

/** Spells a duration as a flag or a request takes it, in the largest unit that loses nothing. */
export function exactDuration(ms: number): string {
  const [unit, unitMs] = Object.entries(unitsMs).find(([, each]) => ms % each === 0) ?? ["ms", 1];
  return `${ms / unitMs}${unit}`;
}

/** Spells a duration as `--history` takes it. */
export function historyText(ms: number): string {
  if (ms === 0) return "off";
  return ms === unitsMs.d ? "24h" : exactDuration(ms);
}
