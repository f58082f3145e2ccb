/** Bulk writes for `import` and `restore`, with the outcome of every row. @module */
import { ttlMsMax, valueBytesMax } from "#proto";
import { TextError } from "#runtime";
import { type Api, openApi } from "../../api/api.ts";
import { asDocument, documentsOf } from "../../api/documents.ts";
import { durationOf } from "../../api/keys.ts";
import { type Request, RequestError } from "../../api/request.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { CommandError, describeProblem, exitCodeOf, exitCodes, type Problem } from "../../exit-codes.ts";
import { bytesOf, plainText } from "../../output/values.ts";
import type { Row } from "./rows.ts";

/** The cluster accepts 1,000 operations and 4 MiB in one batch. */
const rowsMax = 1000;
const batchBytesMax = 3 * 2 ** 20;
/** Back-off before each retry of a batch that met a leaderless or overloaded shard. */
const pausesMs = [100, 200, 400, 800, 1600, 3200];

export type PutOutcome =
  | { readonly kind: "written" | "not written" | "unknown" }
  /** The key is at `revision`, not at the row's `ifRevision`. */
  | { readonly kind: "conflict"; readonly revision: number };

export interface PutResult {
  /** One for each row. Without an error, each is "written" or "conflict". */
  readonly outcomes: readonly PutOutcome[];
  readonly error?: CommandError;
}

/** Groups rows, in order, into batches that the cluster accepts. */
export async function* batchesOf<Item extends Row>(
  rows: AsyncIterable<Item> | Iterable<Item>,
): AsyncIterable<readonly Item[]> {
  let batch: Item[] = [];
  let bytes = 0;
  for await (const row of rows) {
    const more = weightOf(row);
    if (batch.length === rowsMax || (batch.length > 0 && bytes + more > batchBytesMax)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(row);
    bytes += more;
  }
  if (batch.length > 0) yield batch;
}

/** A row's share of a batch, in bytes. A PUT accepts a non-ASCII content type, but a batch does not. */
function weightOf(row: Row): number {
  if (/[\x80-\xff]/.test(row.contentType ?? "")) return Number.POSITIVE_INFINITY;
  return Buffer.byteLength(JSON.stringify(operationOf(row)));
}

function operationOf({ key, value, contentType, ifRevision, ...lifetime }: Row): object {
  return { put: { key, value, content_type: contentType, ttl: ttlOf(lifetime), if_revision: ifRevision } };
}

function ttlOf({ ttlMs, expiresMs }: Pick<Row, "ttlMs" | "expiresMs">): string | undefined {
  return durationOf(
    expiresMs === undefined ? ttlMs : Math.min(ttlMsMax, Math.max(1, expiresMs - Date.now())),
  );
}

/**
 * Writes a batch. A retry resends all rows, so that the later of two values for one key stays.
 * @param base - the keyspace's path: `/v1`, or `/v1/ks/NAME`
 */
export async function putAll(
  { io }: Pick<Context, "io">,
  api: Api,
  base: string,
  rows: readonly Row[],
): Promise<PutResult> {
  const outcomes: PutOutcome[] = rows.map(() => ({ kind: "not written" }));
  const markUnknown = (i: number): void => {
    if (outcomes[i]?.kind !== "written") outcomes[i] = { kind: "unknown" };
  };
  const onUnknown = (): void => rows.forEach((_, i) => void markUnknown(i));
  try {
    for (let tries = 0; ; tries++) {
      const problems = await send(api, base, rows, onUnknown);
      const conflicts: (readonly [number, Row, Problem])[] = [];
      for (const [i, row] of rows.entries()) {
        const problem = problems[i];
        if (problem === undefined) outcomes[i] = { kind: "written" };
        else if (isConflict(problem)) conflicts.push([i, row, problem]);
        else if (exitCodeOf(problem, true) === exitCodes.unknown) markUnknown(i);
      }
      // A conditional write conflicts with its own earlier attempt, if that one was applied.
      for (const [i, row, { revision }] of conflicts) {
        const before = outcomes[i]?.kind;
        const isOwn = before === "written" || (before === "unknown" && (await holds(api, base, row)));
        outcomes[i] = isOwn ? { kind: "written" } : { kind: "conflict", revision: Number(revision) };
      }
      const at = problems.findIndex((problem) => problem !== undefined && !isConflict(problem));
      const problem = problems[at];
      if (problem === undefined) return { outcomes };
      const pauseMs = pausesMs[tries];
      if (pauseMs === undefined || problem.retryable !== true) {
        const what = `${plainText(rows[at]?.key)}: ${describeProblem(problem)}`;
        throw new CommandError(exitCodeOf(problem, true), what);
      }
      await io.sleep(pauseMs);
    }
  } catch (error) {
    if (error instanceof CommandError) return { outcomes, error };
    throw error;
  }
}

function isConflict({ code }: Problem): boolean {
  return code === "precondition_failed";
}

/**
 * @returns for each row its problem, or undefined if it was written
 * @throws CommandError if the request failed
 */
async function send(
  api: Api,
  base: string,
  rows: readonly Row[],
  onUnknown: () => void,
): Promise<readonly (Problem | undefined)[]> {
  const [first] = rows;
  if (first !== undefined && rows.length === 1 && weightOf(first) > batchBytesMax) {
    try {
      await api.call({ ...singlePut(base, first), harmless: true, onUnknown });
      return [undefined];
    } catch (error) {
      if (error instanceof RequestError && error.problem.code !== undefined) return [error.problem];
      throw error;
    }
  }
  const body = Buffer.from(JSON.stringify({ ops: rows.map(operationOf) }));
  const headers = { "content-type": "application/json" };
  const response = await api.json({
    method: "POST",
    path: `${base}/batch`,
    headers,
    body,
    harmless: true,
    onUnknown,
  });
  const results = documentsOf(asDocument(response)["results"]);
  if (results.length !== rows.length)
    throw new CommandError(exitCodes.failed, "the response lacks the results: is this a Kvorum node?");
  return results.map(({ error }) => (error === undefined ? undefined : asDocument(error)));
}

function singlePut(base: string, row: Row): Request {
  const { key, value, contentType, ifRevision } = row;
  const headers: Record<string, string> = contentType === undefined ? {} : { "content-type": contentType };
  if (ifRevision === 0) headers["if-none-match"] = "*";
  else if (ifRevision !== undefined) headers["if-match"] = `"${ifRevision}"`;
  const query = { key: bytesOf(key), ttl: ttlOf(row) };
  return { method: "PUT", path: `${base}/kv`, query, headers, body: bytesOf(value) };
}

/** Whether the key has the row's value now. */
async function holds(api: Api, base: string, { key, value }: Row): Promise<boolean> {
  try {
    const { body } = await api.call({ method: "GET", path: `${base}/kv`, query: { key: bytesOf(key) } });
    return Buffer.compare(body, bytesOf(value)) === 0;
  } catch (error) {
    if (error instanceof CommandError && error.exitCode === exitCodes.notFound) return false;
    throw error;
  }
}

/**
 * Checks the largest value of an input against the cluster's `max_value_bytes`. The check is skipped if the
 * settings cannot be read: a token for one keyspace may not read them, and writes also work while placement
 * is unavailable.
 * @param describe - names the value in the error
 * @throws CommandError
 */
export async function checkValueSize(context: Context, bytes: number, describe: string): Promise<void> {
  let limit: unknown;
  try {
    limit = asDocument(await openApi(context).json({ method: "GET", path: "/v1/admin/config" }))[
      "max_value_bytes"
    ];
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  if (typeof limit !== "number" || bytes <= limit) return;
  const fix =
    bytes > valueBytesMax
      ? `no cluster accepts more than ${valueBytesMax}`
      : `raise it with "kvorum config set max_value_bytes=${bytes}"`;
  throw new CommandError(
    exitCodes.failed,
    `${describe} has ${bytes} bytes, but max_value_bytes of this cluster is ${limit}: ${fix}`,
  );
}

/**
 * Defers Ctrl-C to the end of the current batch, so that the command can report what it wrote.
 * @returns a function that throws CommandError after Ctrl-C
 */
export function deferInterrupt({ io }: Pick<Context, "io">): () => void {
  let isInterrupted = false;
  io.onStop(() => {
    isInterrupted = true;
  });
  return () => {
    if (isInterrupted) throw new CommandError(exitCodes.failed, "interrupted");
  };
}

/** Adds to an expected error what was written before it. Other errors are returned unchanged. */
export function withProgress(error: unknown, progress: string): unknown {
  if (!(error instanceof CommandError || error instanceof TextError || error instanceof UsageError))
    return error;
  const otherwise = error instanceof UsageError ? exitCodes.usage : exitCodes.failed;
  return new CommandError(
    error instanceof CommandError ? error.exitCode : otherwise,
    `${error.message}\n  ${progress}`,
  );
}

/** `1 key`, `2 keys` */
export function keyCount(count: number): string {
  return `${count} ${count === 1 ? "key" : "keys"}`;
}
