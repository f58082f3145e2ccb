/**
 * The one grammar of durations, for the client, the server, the command line and the test kit. It is here
 * because the client ships on its own, and it imports nothing.
 * @module
 */
const unitsMs = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 } as const;

/**
 * Parses a decimal number, possibly negative, with an optional unit: `ms` (the default), `s`, `m`, `h` or
 * `d`.
 * @returns milliseconds; NaN if `text` is not a duration
 */
export function parseDuration(text: string): number {
  const [, count, unit = "ms"] = /^(-?[\d.]+)(ms|s|m|h|d)?$/.exec(text) ?? [];
  return Number(count) * unitsMs[unit as keyof typeof unitsMs];
}

/**
 * Parses the subset that requests and flags use: a whole number and a unit. The unit is required because
 * `ttl=30` is more likely to mean seconds than milliseconds.
 * @returns milliseconds; undefined if `text` is not in the subset
 */
export function parseDurationMs(text: string): number | undefined {
  const ms = /^\d{1,15}[a-z]+$/.test(text) ? parseDuration(text) : Number.NaN;
  return Number.isSafeInteger(ms) ? ms : undefined;
}
