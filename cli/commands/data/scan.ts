import { type Api, openApi, parseResponse } from "../../api/api.ts";
import { asDocument, type Document } from "../../api/documents.ts";
import { atOneInstant } from "../../api/instant.ts";
import { freshness, pathOf } from "../../api/keys.ts";
import { Pager } from "../../api/pager.ts";
import { type Query, RequestError } from "../../api/request.ts";
import { delimiter, end, json, keysOnly, keyspace, limit, prefix, reverse, start } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, describeProblem, exitCodeOf, exitCodes } from "../../exit-codes.ts";
import { type KeyProgress, showingProgress } from "../../output/key-progress.ts";
import { bytesOf, plainText } from "../../output/values.ts";
import { isInconsistent } from "../backup/flags.ts";

/** The highest `limit` that a server accepts. Without a limit it streams all rows. */
const clusterLimitMax = 10_000;

/** The lines to print for a row of the server. */
type Convert = (row: string) => readonly string[];

/** `kvorum scan`: prints rows as they arrive, so the result need not fit in memory. */
export const scan: Run = (context) => showingProgress(context, printScan);

async function printScan(context: Context, progress: KeyProgress): Promise<number> {
  progress.start("read");
  const state = await freshness(context, openApi(context));
  const asJson = context.values.get(json, false);
  return print(context, progress, state, (row) => [asJson ? row : rowText(row)]);
}

/** `kvorum export`: prints the keys as they were at one instant, unless `--inconsistent` is given (R81). */
export const exportRows: Run = (context) => showingProgress(context, printExport);

async function printExport(context: Context, progress: KeyProgress): Promise<number> {
  progress.start("exported");
  const { values } = context;
  const isLive = isInconsistent(values, "export");
  const given = await freshness(context, openApi(context));
  if (isLive || (given["snapshot"] ?? given["at"]) !== undefined)
    return print(context, progress, given, withoutLease);
  let hasRows = false;
  const convert = (row: string): readonly string[] => {
    hasRows = true;
    return withoutLease(row);
  };
  const scope = { keyspaces: [values.get(keyspace, "default")], prefix: values.get(prefix) || undefined };
  return atOneInstant(context, scope, {
    run: (instant) => print(context, progress, instant, convert),
    canRestart: () => !hasRows,
  });
}

/** Leases cannot be imported. Like a backup, an export omits the keys that would end with their lease. */
function withoutLease(row: string): readonly string[] {
  if (!row.includes('"lease":')) return [row];
  const { lease, outlives_lease: outlives, ...fields } = asDocument(JSON.parse(row));
  return lease === undefined || outlives === true ? [JSON.stringify(fields)] : [];
}

/** Prints the rows. If a response is cut short, the scan resumes where it has ended (R138). */
async function print(
  context: Context,
  progress: KeyProgress,
  state: Query,
  convert: Convert,
): Promise<number> {
  const printer = new RowPrinter(context, state, convert, progress);
  const pager = new Pager(context);
  while (!printer.isDone) await pager.page((limitMs) => printer.advance(limitMs));
  return exitCodes.ok;
}

function rowText(row: string): string {
  const { prefix: common, key = common, value } = asDocument(JSON.parse(row));
  return value === undefined ? plainText(key) : `${plainText(key)}\t${plainText(value)}`;
}

class RowPrinter {
  readonly #context: Context;
  readonly #api: Api;
  readonly #state: Query;
  readonly #convert: Convert;
  readonly #progress: KeyProgress;
  /** The keys that are still to be read. */
  #range: Query | undefined;
  #remaining: number;

  constructor(context: Context, state: Query, convert: Convert, progress: KeyProgress) {
    this.#context = context;
    this.#api = openApi(context);
    this.#state = state;
    this.#convert = convert;
    this.#progress = progress;
    this.#range = { ...rangeOf(context), delimiter: context.values.get(delimiter) };
    this.#remaining = context.values.get(limit, Number.POSITIVE_INFINITY);
  }

  get isDone(): boolean {
    return this.#range === undefined;
  }

  /**
   * Prints the rows of one response.
   * @throws CommandError, unless the failure is transient and the scan has advanced
   */
  async advance(defaultTimeoutMs: number): Promise<void> {
    const context = this.#context;
    const query = { ...this.#range, ...this.#state, ...shapeOf(context, this.#remaining) };
    const request = { method: "GET", path: pathOf(context, "scan"), query, defaultTimeoutMs } as const;
    let last: string | undefined;
    let cursor: unknown;
    try {
      for await (const lines of await this.#api.lines(request)) {
        const { error, cursor: rest } = asDocument(parseResponse(lines.at(-1) ?? "{}"));
        const rows = lines.slice(0, Math.min(this.#remaining, lines.length - (error === undefined ? 0 : 1)));
        await this.#print(rows);
        last = rows.at(-1) ?? last;
        cursor = rest;
        if (this.#remaining === 0) break;
        if (error !== undefined) throw streamError(asDocument(error));
      }
      this.#range = undefined;
    } catch (error) {
      if (!(error instanceof CommandError) || error.exitCode !== exitCodes.unavailable) throw error;
      const { cursor: earlier, ...range } = this.#range ?? {};
      if (last !== undefined)
        this.#range = await rangeAfter(
          range,
          asDocument(JSON.parse(last)),
          context.values.get(reverse, false),
        );
      // The response has passed only keys that it omits.
      else if (typeof cursor === "string" && cursor !== earlier) this.#range = { ...range, cursor };
      else throw error;
    }
  }

  async #print(rows: readonly string[]): Promise<void> {
    const { io } = this.#context;
    this.#remaining -= rows.length;
    io.out(
      rows
        .flatMap(this.#convert)
        .map((row) => `${row}\n`)
        .join(""),
    );
    this.#progress.advance(rows.length);
    await io.flushed();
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
function streamError(problem: Document): CommandError {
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
