/**
 * Numbers, times and errors as text. An unknown value is a dash.
 * @module
 */
import { KvorumError } from "#client";

const unknown = "–";
type Maybe = number | null | undefined;

export function count(value: Maybe): string {
  return value == null ? unknown : value.toLocaleString("en-US", { maximumFractionDigits: 0 });
}

/** `plural(2, "node")` is "2 nodes". */
export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** At most three significant digits, with a suffix from 10,000 on. */
export function rate(value: Maybe): string {
  if (value == null) return unknown;
  if (value >= 999_500) return `${short(value / 1e6)}M`;
  if (value >= 10_000) return `${short(value / 1e3)}k`;
  return value >= 100 ? count(value) : short(value);
}

export function bytes(value: Maybe): string {
  if (value == null) return unknown;
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${short(value / 1024 ** power)} ${units[power]}`;
}

export function duration(ms: Maybe): string {
  if (ms == null) return unknown;
  if (ms < 1_000) return `${short(ms)} ms`;
  if (ms < 10_000) return `${Number((ms / 1_000).toFixed(1))} s`;
  const seconds = Math.round(ms / 1_000);
  const pair = (size: number, unit: string, rest: number, restUnit: string): string => {
    const left = Math.floor((seconds % size) / rest);
    return `${Math.floor(seconds / size)} ${unit}${left === 0 ? "" : ` ${left} ${restUnit}`}`;
  };
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3_600) return pair(60, "min", 1, "s");
  return seconds < 86_400 ? pair(3_600, "h", 60, "min") : pair(86_400, "d", 3_600, "h");
}

export function percent(share: Maybe): string {
  return share == null ? unknown : `${Number((share * 100).toFixed(share > 0.99 && share < 1 ? 1 : 0))}%`;
}

/** The local time of day with its zone, with the date if that is not today, and the year if it is another. */
export function time(at: number | string, nowMs: number = Date.now()): string {
  const date = new Date(at);
  return `${dayOf(date, nowMs)}${timeOfDay(date.getTime())} ${zoneOf(date)}`;
}

/** Like `time`, with milliseconds. */
export function preciseTime(ms: number, nowMs: number = Date.now()): string {
  const date = new Date(ms);
  return `${dayOf(date, nowMs)}${timeOfDay(ms)}.${String(ms % 1_000).padStart(3, "0")} ${zoneOf(date)}`;
}

/** Only for the ticks of an axis, which have no room for a zone. */
export function timeOfDay(ms: number): string {
  return new Date(ms).toLocaleTimeString("en-GB");
}

function dayOf(date: Date, nowMs: number): string {
  const now = new Date(nowMs);
  if (date.toDateString() === now.toDateString()) return "";
  const year = date.getFullYear() === now.getFullYear() ? undefined : "numeric";
  return `${date.toLocaleDateString("en-GB", { day: "numeric", month: "short", year })} `;
}

/** `UTC`, `UTC+1` or `UTC-3:30`. The offset is that of the date, because summer time changes it. */
function zoneOf(date: Date): string {
  const offset = -Math.round(date.getTimezoneOffset());
  if (offset === 0) return "UTC";
  const hours = Math.floor(Math.abs(offset) / 60);
  const minutes = Math.abs(offset) % 60;
  return `UTC${offset < 0 ? "-" : "+"}${hours}${minutes === 0 ? "" : `:${String(minutes).padStart(2, "0")}`}`;
}

const shownTime =
  /^(?:(\d\d?) ([a-z]{3})[a-z]? (?:(\d{4}) )?)?(\d\d:\d\d:\d\d)(\.\d{3})? UTC(?:([+-])(\d\d?)(?::([0-5]\d))?)?$/i;
const months = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");

/**
 * Reads the text of `time` or `preciseTime`, which stands for a whole second or millisecond.
 * @returns its first and last commit time, or undefined for any other text
 */
export function parseShownTime(text: string, nowMs: number): { first: number; last: number } | undefined {
  const [, day, month, year, clock, fraction, sign, hours = 0, minutes = 0] = shownTime.exec(text) ?? [];
  if (clock === undefined) return undefined;
  const offsetMs = (sign === "-" ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes));
  const today = new Date(nowMs + offsetMs).toISOString();
  const padded = (part: number): string => String(part).padStart(2, "0");
  const monthAndDay =
    month === undefined
      ? today.slice(5, 10)
      : `${padded(months.indexOf(month.toLowerCase()) + 1)}-${padded(Number(day))}`;
  const local = `${year ?? today.slice(0, 4)}-${monthAndDay}T${clock}${fraction ?? ".000"}Z`;
  // `Date` accepts February 30 and 24:00.
  if (new Date(local).toJSON() !== local) return undefined;
  const first = 1_000 * (Date.parse(local) - offsetMs);
  return first < 0 ? undefined : { first, last: first + (fraction === undefined ? 999_999 : 999) };
}

/** When a key was last written. Revisions follow the leader's wall clock, in µs. */
export function modifiedText(revision: number): string {
  return revision < 1e15 ? unknown : time(revision / 1_000);
}

/** A commit time in RFC 3339, which the server reads back exactly. It is in the local zone, like `time`. */
export function exactTime(micros: number): string {
  const ms = Math.floor(micros / 1_000);
  const offsetMs = -60_000 * Math.round(new Date(ms).getTimezoneOffset());
  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  const zone = offsetMs === 0 ? "Z" : `${offsetMs < 0 ? "-" : "+"}${offset}`;
  return `${new Date(ms + offsetMs).toISOString().slice(0, 19)}.${String(micros % 1e6).padStart(6, "0")}${zone}`;
}

/** "n1", "n1 and n2", "n1, n2, n3 and 4 more". */
export function names(all: readonly string[]): string {
  const parts = all.length > 4 ? [...all.slice(0, 3), `${all.length - 3} more`] : all;
  return parts.length < 2 ? parts.join() : `${parts.slice(0, -1).join(", ")} and ${parts.at(-1)}`;
}

/** Orders n2 before n10. */
export function compareNames(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

/** An identifier such as `move_replica`, as words. */
export function words(identifier: string): string {
  return identifier.replaceAll("_", " ");
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** The server's explanation, without the request line and the attempts that the client adds. */
export function detailOf(error: unknown): string {
  if (!KvorumError.is(error)) return error instanceof Error ? error.message : String(error);
  return error.message.replace(/^[A-Z]+ \/\S*: /, "").replace(/ \(https?:\/\/.*\)$/, "");
}

/** Like `detailOf`, for a request that may change something, which a preview does not. */
export function errorText(error: unknown): string {
  const isInDoubt = KvorumError.is(error) && error.outcome === "unknown";
  return detailOf(error) + (isInDoubt ? ". The change may have been applied" : "");
}

function short(value: number): string {
  return String(Number(value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2)));
}
