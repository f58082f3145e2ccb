import { openApi, parseResponse } from "../../api/api.ts";
import { asDocument } from "../../api/documents.ts";
import { freshness, pathOf } from "../../api/keys.ts";
import type { Query } from "../../api/request.ts";
import { end, json, keysOnly, limit, prefix, reverse, start } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, describeProblem, exitCodeOf, exitCodes } from "../../exit-codes.ts";
import { bytesOf, plainText } from "../../output/values.ts";

/** The highest `limit` that a server accepts. Without a limit it streams all rows. */
const clusterLimitMax = 10_000;

/** `kvorum scan`: prints rows as they arrive, so the result need not fit in memory. */
export const scan: Run = (context) => print(context, context.values.get(json, false));

/** `kvorum export` */
export const exportRows: Run = (context) => print(context, true, withoutLease);

/** Leases cannot be imported. Like a backup, an export omits the keys that would end with their lease. */
function withoutLease(row: string): readonly string[] {
  if (!row.includes('"lease":')) return [row];
  const { lease, outlives_lease: outlives, ...fields } = asDocument(JSON.parse(row));
  return lease === undefined || outlives === true ? [JSON.stringify(fields)] : [];
}

async function print(
  context: Context,
  asJson: boolean,
  convert = (row: string): readonly string[] => [row],
): Promise<number> {
  for await (const rows of rowsOf(context)) {
    context.io.out(
      rows
        .flatMap(convert)
        .map((row) => `${asJson ? row : rowText(row)}\n`)
        .join(""),
    );
    await context.io.flushed();
  }
  return exitCodes.ok;
}

function rowText(row: string): string {
  const { key, value } = asDocument(JSON.parse(row));
  return value === undefined ? plainText(key) : `${plainText(key)}\t${plainText(value)}`;
}

/** Streams the rows. If a response is cut short after some rows, the scan resumes after the last one. */
async function* rowsOf(context: Context): AsyncIterable<readonly string[]> {
  const { values } = context;
  const api = openApi(context);
  let range = rangeOf(context);
  let remaining = values.get(limit, Number.POSITIVE_INFINITY);
  const state = await freshness(context, api);
  for (;;) {
    let last: string | undefined;
    try {
      const query = { ...range, ...state, ...shapeOf(context, remaining) };
      for await (const lines of await api.lines({ method: "GET", path: pathOf(context, "scan"), query })) {
        const error = errorIn(lines.at(-1));
        const rows = lines.slice(0, Math.min(remaining, lines.length - (error === undefined ? 0 : 1)));
        remaining -= rows.length;
        last = rows.at(-1) ?? last;
        yield rows;
        if (remaining === 0) return;
        if (error !== undefined) throw error;
      }
      return;
    } catch (error) {
      const isTransient = error instanceof CommandError && error.exitCode === exitCodes.unavailable;
      if (last === undefined || !isTransient) throw error;
      range = await rangeAfter(range, asDocument(JSON.parse(last))["key"], values.get(reverse, false));
    }
  }
}

export function rangeOf({ values }: Context): Query {
  const range = { prefix: values.get(prefix), start: values.get(start), end: values.get(end) };
  const bounded = range.start !== undefined || range.end !== undefined;
  if (bounded && range.prefix !== undefined)
    throw new UsageError("--prefix cannot be combined with --start or --end");
  return bounded ? range : { prefix: range.prefix ?? "" };
}

function shapeOf({ values }: Context, remaining: number): Query {
  return {
    limit: remaining > clusterLimitMax ? undefined : String(remaining),
    reverse: values.get(reverse, false) ? "true" : undefined,
    keys_only: values.get(keysOnly, false) ? "true" : undefined,
  };
}

/** A failed stream has the error in its last line. */
function errorIn(line = "{}"): CommandError | undefined {
  const { error } = asDocument(parseResponse(line));
  if (error === undefined) return undefined;
  const problem = asDocument(error);
  return new CommandError(exitCodeOf(problem, false), describeProblem(problem));
}

/** The part of `range` that follows `key` in scan order. */
async function rangeAfter(range: Query, key: unknown, backwards: boolean): Promise<Query> {
  const { keyAfter, prefixEnd } = await import("#proto");
  const { prefix: keyPrefix, ...bounds } = range;
  const bounded = keyPrefix === undefined ? bounds : { start: keyPrefix, end: prefixEnd(bytesOf(keyPrefix)) };
  return backwards ? { ...bounded, end: bytesOf(key) } : { ...bounded, start: keyAfter(bytesOf(key)) };
}
