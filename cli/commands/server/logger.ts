import { pino } from "pino";
import { boundText } from "#proto/responses";
import type { Logger } from "#runtime";
import { LogOutput } from "../../log-output.ts";

export type LogLevel = "debug" | "info" | "warn" | "error";

export interface LogOptions {
  readonly level: LogLevel;
  /** Human-readable lines instead of JSON. */
  readonly pretty: boolean;
  /** Fields on every line. */
  readonly fields: object;
}

/** Logs to stderr with pino. It drops lines while their reader is slow or gone (R41). */
export function stderrLogger(
  { level, pretty, fields }: LogOptions,
  write: (line: string) => void = stderrWriter({ level, pretty, fields }),
): Logger {
  // A reader of JSON keeps the last of two equal keys, so a peer's `node` would hide which node wrote the
  // line.
  const log = (own: object): Record<string, unknown> =>
    Object.fromEntries(
      Object.entries(own).map(([key, value]) => [
        key in fields ? `peer_${key}` : key,
        withBytesAsText(value),
      ]),
    );
  const options = { level, base: fields, formatters: { level: (label: string) => ({ level: label }), log } };
  // By default pino serializes only `err`, and an Error under another key becomes `{}`.
  const serializers = { error: pino.stdSerializers.err };
  return pino(
    { ...options, serializers },
    { write: (line: string) => write(pretty ? prettyLine(line) : line) },
  );
}

/** Ends the descent into a field that refers to itself. */
const fieldDepthMax = 8;

/** JSON would show bytes, such as the bounds of a shard, as an object of numbers. */
function withBytesAsText(value: unknown, depth = 0): unknown {
  if (value instanceof Uint8Array) return boundText(value);
  if (typeof value !== "object" || value === null || depth === fieldDepthMax) return value;
  if (Array.isArray(value)) return value.map((item) => withBytesAsText(item, depth + 1));
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const members = Object.entries(value).map(([key, member]) => [key, withBytesAsText(member, depth + 1)]);
  return Object.fromEntries(members);
}

function stderrWriter({ pretty, fields }: LogOptions): (line: string) => void {
  const output = new LogOutput(process.stderr, (dropped) => {
    const msg = "log lines were dropped, because they could not be written";
    const line = `${JSON.stringify({ level: "warn", time: Date.now(), ...fields, dropped, msg })}\n`;
    return pretty ? prettyLine(line) : line;
  });
  return (line) => output.write(line);
}

/** @param line - a log line as pino writes it */
export function prettyLine(line: string): string {
  const { time, level, msg, ...fields }: Record<string, unknown> = JSON.parse(line);
  const at = new Date(Number(time)).toISOString().slice(11, 23);
  const rest = Object.entries(fields).map(([key, value]) => `${key}=${fieldText(value)}`);
  return `${[at, String(level).toUpperCase().padEnd(5), msg, ...rest].join(" ")}\n`;
}

function fieldText(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  // An error, as pino serializes it: the stack is more readable than JSON.
  if ("stack" in value && typeof value.stack === "string") return value.stack;
  return JSON.stringify(value);
}
