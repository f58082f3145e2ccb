/**
 * Commit times and durations as text, for the server and the command line. It imports nothing, so that a
 * command can load it without the rest of the module.
 * @module
 */

/** No clock reaches a later time, which is in the year 2112 (R25). In µs since 1970. */
export const timeMicrosMax: number = 2 ** 52;
/** A lower number is a time in seconds or ms: as a commit time it would be in 1973 or earlier. */
const numberMin = 1e14;

const dateAndTime = /^(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?(.*))?$/;
const example = "2026-03-01T12:00:00Z";

/**
 * Parses a commit time, or a date and a time with a zone: RFC 3339, or a common variant such as
 * `2026-03-01 12:00 UTC`. Omitted seconds are 0, and digits beyond µs are dropped.
 * @param expected - what else the caller accepts, for the message
 * @returns µs since 1970, or what is wrong with the text
 */
export function parseTime(text: string, expected = ""): number | string {
  const got = `got ${JSON.stringify(text.slice(0, 64))}`;
  if (/^\d+$/.test(text)) {
    const micros = Number(text);
    if (micros >= numberMin && micros <= timeMicrosMax) return micros;
    const unit = micros < numberMin ? "seconds or milliseconds" : "nanoseconds";
    return `a commit time counts microseconds since 1970, not ${unit}; ${got}`;
  }
  const [, date, time, seconds, fraction = "", zone = ""] = dateAndTime.exec(text) ?? [];
  if (date === undefined) return `expected ${expected}a time such as ${example} or a commit time, ${got}`;
  if (zone === "") return `a date needs a time and a zone, as in ${example}; ${got}`;
  // A query string turns the unescaped plus sign of an RFC 3339 time into a space.
  const offset = offsetOf(seconds === undefined ? zone : zone.replace(/^ (?=\d\d:\d\d$)/, "+"));
  if (offset === undefined) return `a time must end with Z, UTC or an offset such as +01:00; ${got}`;
  const local = `${date}T${time}:${seconds ?? "00"}`;
  const ms = Date.parse(local + offset);
  // `Date.parse` accepts February 30 and 24:00.
  if (Number.isNaN(ms) || !new Date(`${local}Z`).toISOString().startsWith(local))
    return `there is no such date or time; ${got}`;
  const micros = ms * 1_000 + Number(fraction.padEnd(6, "0").slice(0, 6));
  return micros >= 0 && micros <= timeMicrosMax ? micros : `a time must be from 1970 to 2112, ${got}`;
}

/**
 * Other names are rejected because several zones share them, as with CST, and `UTC+1` because POSIX gives it
 * the opposite sign.
 * @returns the zone as RFC 3339 writes it, or undefined
 */
function offsetOf(zone: string): string | undefined {
  if (/^ ?(?:Z|UTC|GMT|\+0000 UTC)$/i.test(zone)) return "Z";
  const [, hours, minutes = "00"] = /^ ?([+-]\d\d)(?::?(\d\d))?$/.exec(zone) ?? [];
  return hours === undefined ? undefined : `${hours}:${minutes}`;
}

/** RFC 3339 in UTC with µs, which `parseTime` reads back exactly. */
export function formatTime(micros: number): string {
  const seconds = new Date(Math.floor(micros / 1_000)).toISOString().slice(0, 19);
  return `${seconds}.${String(micros % 1e6).padStart(6, "0")}Z`;
}

/** RFC 3339 in UTC, to the millisecond. A peer's time can exceed the range of `Date`, so it is clamped. */
export function formatTimeToMs(micros: number): string {
  const clamped = Math.min(Math.max(micros, 0), Number.MAX_SAFE_INTEGER);
  return new Date(Math.floor(clamped / 1_000)).toISOString();
}

const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 };

/**
 * Parses a duration of a request: a whole number and a unit. The unit is required because `ttl=30` is more
 * likely to mean seconds than milliseconds.
 * @returns milliseconds; undefined for other text
 */
export function parseDurationMs(text: string): number | undefined {
  const [, count, unit = ""] = /^(\d{1,15})(ms|s|m|h|d)$/.exec(text) ?? [];
  const ms = Number(count) * (unitsMs[unit] ?? Number.NaN);
  return Number.isSafeInteger(ms) ? ms : undefined;
}
