/**
 * Commit times as text, for the server and the command line. It imports nothing, so that a command can load
 * it without the rest of the module.
 * @module
 */

/** No clock reaches a later time, which is in the year 2112 (R25). In µs since 1970. */
export const timeMicrosMax: number = 2 ** 52;
/** A lower number is a time in seconds or ms: as a commit time it would be in 1973 or earlier. */
const numberMin = 1e14;

const rfc3339 = /^(\d{4}-\d\d-\d\d)[Tt ](\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?([Zz]|[+ -]\d\d:\d\d)?$/;
const example = "2026-03-01T12:00:00Z";

/**
 * Parses a commit time, or RFC 3339 with a zone. Digits beyond µs are dropped.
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
  const [, date, time, fraction = "", zone] = rfc3339.exec(text) ?? [];
  if (date === undefined && !/^\d{4}-\d\d-\d\d$/.test(text))
    return `expected ${expected}a time such as ${example} or a commit time, ${got}`;
  if (zone === undefined) return `a date needs a time and a zone, as in ${example}; ${got}`;
  const local = `${date}T${time}`;
  // A query string turns an unescaped plus sign into a space.
  const ms = Date.parse(local + zone.toUpperCase().replace(" ", "+"));
  // `Date.parse` accepts February 30 and 24:00.
  if (Number.isNaN(ms) || !new Date(`${local}Z`).toISOString().startsWith(local))
    return `there is no such date or time; ${got}`;
  const micros = ms * 1_000 + Number(fraction.padEnd(6, "0").slice(0, 6));
  return micros >= 0 && micros <= timeMicrosMax ? micros : `a time must be from 1970 to 2112, ${got}`;
}

/** RFC 3339 in UTC with µs, which `parseTime` reads back exactly. */
export function formatTime(micros: number): string {
  const seconds = new Date(Math.floor(micros / 1_000)).toISOString().slice(0, 19);
  return `${seconds}.${String(micros % 1e6).padStart(6, "0")}Z`;
}
