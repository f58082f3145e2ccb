import { openApi, parseResponse } from "../../api/api.ts";
import { asDocument, type Document } from "../../api/documents.ts";
import { atOneInstant } from "../../api/instant.ts";
import { freshness, pathOf } from "../../api/keys.ts";
import { type Query, RequestError } from "../../api/request.ts";
import { delimiter, end, json, keysOnly, keyspace, limit, prefix, reverse, start } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, describeProblem, exitCodeOf, exitCodes } from "../../exit-codes.ts";
import { bytesOf, plainText } from "../../output/values.ts";
import { isInconsistent } from "../backup/flags.ts";

/** The highest `limit` that a server accepts. Without a limit it streams all rows. */
const clusterLimitMax = 10_000;

/** `kvorum scan`: prints rows as they arrive, so the result need not fit in memory. */
export const scan: Run = async (context) => {
  const state = await freshness(context, openApi(context));
  const asJson = context.values.get(json, false);
  return print(context, state, (row) => [asJson ? row : rowText(row)]);
};

/** `kvorum export`: prints the keys as they were at one instant, unless `--inconsistent` is given (R81). */
export const exportRows: Run = async (context) => {
  const { values } = context;
  const isLive = isInconsistent(values, "export");
  const given = await freshness(context, openApi(context));
  if (isLive || (given["snapshot"] ?? given["at"]) !== undefined) return print(context, given, withoutLease);
  let hasRows = false;
  const convert = (row: string): readonly string[] => {
    hasRows = true;
    return withoutLease(row);
  };
  const scope = { keyspaces: [values.get(keyspace, "default")], prefix: values.get(prefix) || undefined };
  return atOneInstant(context, scope, {
    run: (instant) => print(context, instant, convert),
    canRestart: () => !hasRows,
  });
};

/** Leases cannot be imported. Like a backup, an export omits the keys that would end with their lease. */
function withoutLease(row: string): readonly string[] {
  if (!row.includes('"lease":')) return [row];
  const { lease, outlives_lease: outlives, ...fields } = asDocument(JSON.parse(row));
  return lease === undefined || outlives === true ? [JSON.stringify(fields)] : [];
}

async function print(
  context: Context,
  state: Query,
  convert: (row: string) => readonly string[],
): Promise<number> {
  for await (const rows of rowsOf(context, state)) {
    context.io.out(
      rows
        .flatMap(convert)
        .map((row) => `${row}\n`)
        .join(""),
    );
    await context.io.flushed();
  }
  return exitCodes.ok;
}

function rowText(row: string): string {
  const { prefix: common, key = common, value } = asDocument(JSON.parse(row));
  return value === undefined ? plainText(key) : `${plainText(key)}\t${plainText(value)}`;
}

/** Streams the rows. If a response is cut short after some rows, the scan resumes after the last one. */
async function* rowsOf(context: Context, state: Query): AsyncIterable<readonly string[]> {
  const { values } = context;
  const api = openApi(context);
  let range: Query | undefined = { ...rangeOf(context), delimiter: values.get(delimiter) };
  let remaining = values.get(limit, Number.POSITIVE_INFINITY);
  while (range !== undefined) {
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
      range = await rangeAfter(range, asDocument(JSON.parse(last)), values.get(reverse, false));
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
  return new RequestError(exitCodeOf(problem, false), describeProblem(problem), problem);
}

/**
 * The part of `range` that follows a key or a common prefix in scan order.
 * @returns undefined if no key can follow
 */
async function rangeAfter(range: Query, row: Document, backwards: boolean): Promise<Query | undefined> {
  const { keyAfter, prefixEnd } = await import("#proto");
  const keyPrefix = range["prefix"];
  // Only a scan with a delimiter takes bounds beside its prefix, which names its level.
  const takesBounds = keyPrefix === undefined || range["delimiter"] !== undefined;
  const bounded = takesBounds ? range : { start: keyPrefix, end: prefixEnd(bytesOf(keyPrefix)) };
  const last = bytesOf(row["key"] ?? row["prefix"]);
  if (backwards) return { ...bounded, end: last };
  const next = row["key"] === undefined ? prefixEnd(last) : keyAfter(last);
  return next && { ...bounded, start: next };
}
