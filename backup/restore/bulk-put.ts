/**
 * Bulk writes for `import` and `restore`, with the outcome of every row.
 * @module
 */

import { type Backoff, backoffMs } from "#client/shared";
import { ttlMsMax, valueBytesMax } from "#proto";
import {
  asDocument,
  bytesOf,
  type Document,
  describeProblem,
  documentsOf,
  durationOf,
  failureOf,
  type Problem,
  plainText,
} from "#proto/responses";
import { documentOf } from "../archive/objects.ts";
import { type Api, type Cluster, getSettings, longRequestMsMax, type Request } from "../base/cluster.ts";
import { type Environment, type Timers, wallMs } from "../base/environment.ts";
import { asUndefined, BackupError, ClusterError } from "../base/errors.ts";
import { patientApi } from "../base/patient-api.ts";
import type { JsonBytes, Row } from "../format/rows.ts";

/** The cluster accepts 1,000 operations and 4 MiB in one batch. */
const rowsMax = 1000;
const batchBytesMax = 3 * 2 ** 20;
/** Back-off before each retry of a batch that met a leaderless or overloaded shard. */
const backoff: Backoff = { minMs: 100, maxMs: 3_200 };
const retriesMax = 6;
/** The bytes of an operation apart from its key, value and content type. */
const fieldBytesMax = 160;
/** A stored value must be restored even if it is not the JSON that its content type declares (R132). */
const copyHeaders = { "kvorum-copy": "1" };

const written: PutOutcome = { kind: "written" };
const notWritten: PutOutcome = { kind: "not written" };
const unknown: PutOutcome = { kind: "unknown" };

/** Deletes a key that is at `ifRevision`. */
export interface Deletion {
  readonly key: JsonBytes;
  readonly value?: undefined;
  readonly ifRevision: number;
}

export type Write = Row | Deletion;

export type Pacing = Pick<Environment, "clock" | "sleep">;

export type PutOutcome =
  | { readonly kind: "written" | "not written" | "unknown" }
  /** The key is at `revision`, not at the row's `ifRevision`. */
  | { readonly kind: "conflict"; readonly revision: number };

export interface PutResult {
  /** The outcome of each row. Without an error, each is "written" or "conflict". */
  readonly outcomes: readonly PutOutcome[];
  readonly error?: BackupError;
}

/** Groups writes, in order, into batches that the cluster accepts. */
export class Batcher<Item extends Write> {
  #batch: Item[] = [];
  #bytes = 0;

  /** @returns the batch that had no space for `item` */
  add(item: Item): readonly Item[] | undefined {
    const more = weightOf(item);
    const isFull = this.#batch.length === rowsMax || this.#bytes + more > batchBytesMax;
    const full = isFull ? this.take() : undefined;
    this.#batch.push(item);
    this.#bytes += more;
    return full;
  }

  /**
   * Ends the current batch.
   * @returns undefined if it is empty
   */
  take(): readonly Item[] | undefined {
    const batch = this.#batch;
    this.#batch = [];
    this.#bytes = 0;
    return batch.length === 0 ? undefined : batch;
  }
}

export async function* batchesOf<Item extends Write>(
  rows: AsyncIterable<Item> | Iterable<Item>,
): AsyncIterable<readonly Item[]> {
  const batcher = new Batcher<Item>();
  for await (const row of rows) {
    const full = batcher.add(row);
    if (full !== undefined) yield full;
  }
  const last = batcher.take();
  if (last !== undefined) yield last;
}

/**
 * A write's share of a batch, in bytes. A small one is not encoded for this: JSON needs at most six bytes for
 * a character. A PUT accepts a non-ASCII content type, but a batch does not.
 */
function weightOf(write: Write): number {
  const contentType = (write.value === undefined ? undefined : write.contentType) ?? "";
  if (/[\x80-\xff]/.test(contentType)) return Number.POSITIVE_INFINITY;
  const bound = 6 * (lengthOf(write.key) + lengthOf(write.value ?? "") + contentType.length) + fieldBytesMax;
  return bound <= batchBytesMax / rowsMax ? bound : Buffer.byteLength(JSON.stringify(operationOf(write, 0)));
}

function lengthOf(bytes: JsonBytes): number {
  return typeof bytes === "string" ? bytes.length : bytes.base64.length;
}

function operationOf(write: Write, nowMs: number): object {
  const { key, ifRevision } = write;
  if (write.value === undefined) return { delete: { key, if_revision: ifRevision } };
  const { value, contentType } = write;
  return {
    put: { key, value, content_type: contentType, ttl: ttlOf(write, nowMs), if_revision: ifRevision },
  };
}

function ttlOf({ ttlMs, expiresMs }: Pick<Row, "ttlMs" | "expiresMs">, nowMs: number): string | undefined {
  return durationOf(expiresMs === undefined ? ttlMs : Math.min(ttlMsMax, Math.max(1, expiresMs - nowMs)));
}

/**
 * Writes a batch. A retry resends every unconditional row, so that the later of two values for one key stays,
 * and no conditional write whose outcome is known.
 *
 * After a lost response, a conditional write may conflict with its own earlier attempt. It counts as written
 * if the key has the value that it would have left. That is true only if the caller has seen the key at
 * `ifRevision`: a key that had this value all along would count too (R81).
 * @param base - the keyspace's path: `/v1`, or `/v1/ks/NAME`
 */
export async function putAll(
  context: Pacing,
  api: Api,
  base: string,
  rows: readonly Write[],
): Promise<PutResult> {
  const outcomes = rows.map((): PutOutcome => notWritten);
  const markUnknown = (i: number): void => {
    if (outcomes[i] === notWritten) outcomes[i] = unknown;
  };
  const startMs = context.clock.nowMs();
  try {
    for (let tries = 0, open = [...rows.entries()]; ; tries++) {
      const sent = open;
      const problems = await send(
        context.clock,
        patientApi(api),
        base,
        sent.map(([, row]) => row),
        () => sent.forEach(([i]) => void markUnknown(i)),
      );
      const conflicts: (readonly [number, Write, number])[] = [];
      for (const [at, [i, row]] of sent.entries()) {
        const problem = problems[at];
        if (problem === undefined) outcomes[i] = written;
        else if (isConflict(problem)) conflicts.push([i, row, Number(problem.revision)]);
        else if (failureOf(problem, true) === "unknown") markUnknown(i);
      }
      const doubted = conflicts.filter(([i]) => outcomes[i] === unknown).map(([, row]) => row);
      for (const [i, , revision] of conflicts)
        if (outcomes[i] !== unknown) outcomes[i] = { kind: "conflict", revision };
      const own = await heldAmong(api, base, doubted);
      for (const [i, row, revision] of conflicts)
        outcomes[i] = own.has(row) ? written : { kind: "conflict", revision };
      const failed = problems.flatMap((problem, at) =>
        problem === undefined || isConflict(problem) ? [] : [{ problem, key: sent[at]?.[1].key }],
      );
      const worst = failed.find(({ problem }) => problem.retryable !== true) ?? failed[0];
      if (worst === undefined) return { outcomes };
      await pauseOrThrow(context, { tries, startMs }, worst.problem, worst.key, true);
      open = sent.filter(
        ([i, row]) => row.ifRevision === undefined || outcomes[i] === notWritten || outcomes[i] === unknown,
      );
    }
  } catch (error) {
    if (error instanceof BackupError) return { outcomes, error };
    throw error;
  }
}

/**
 * Waits before the next try of an operation that failed.
 * @throws BackupError if the operation must not be retried
 */
export async function pauseOrThrow(
  { clock, sleep }: Pacing,
  { tries, startMs }: { readonly tries: number; readonly startMs: number },
  problem: Problem,
  key: JsonBytes | undefined,
  isWrite: boolean,
): Promise<void> {
  // A shard without a leader uses up the time limit of each try.
  const isOverdue = clock.nowMs() - startMs >= longRequestMsMax;
  if (tries >= retriesMax || isOverdue || problem.retryable !== true)
    throw new BackupError(failureOf(problem, isWrite), `${plainText(key)}: ${describeProblem(problem)}`);
  await sleep(backoffMs(backoff, tries));
}

function isConflict({ code }: Problem): boolean {
  return code === "precondition_failed";
}

/**
 * @returns for each row its problem, or undefined if it was written
 * @throws BackupError if the request failed
 */
async function send(
  clock: Timers,
  api: Api,
  base: string,
  rows: readonly Write[],
  onUnknown: () => void,
): Promise<readonly (Problem | undefined)[]> {
  const [first] = rows;
  if (first?.value !== undefined && rows.length === 1 && weightOf(first) > batchBytesMax) {
    try {
      const rebuild = (): Request => singlePut(base, first, wallMs(clock));
      await api.call({ ...rebuild(), rebuild, harmless: true, onUnknown });
      return [undefined];
    } catch (error) {
      if (error instanceof ClusterError && error.problem.code !== undefined) return [error.problem];
      throw error;
    }
  }
  const results = await runBatch(
    api,
    base,
    () => {
      const nowMs = wallMs(clock);
      return rows.map((row) => operationOf(row, nowMs));
    },
    onUnknown,
  );
  return results.map(({ error }) => (error === undefined ? undefined : asDocument(error)));
}

/**
 * Sends operations that are harmless to repeat.
 * @param opsOf - called for each attempt, so that a wait for the token's rate lengthens no key's life
 * @returns one result for each
 * @throws BackupError if the request failed
 */
export async function runBatch(
  api: Api,
  base: string,
  opsOf: () => readonly object[],
  onUnknown: () => void = () => {},
): Promise<readonly Document[]> {
  const ops = opsOf();
  const { body } = await api.call({
    method: "POST",
    path: `${base}/batch`,
    headers: { "content-type": "application/json", "kvorum-bulk": "1", ...copyHeaders },
    body: Buffer.from(JSON.stringify({ ops })),
    rebuild: () => ({ body: Buffer.from(JSON.stringify({ ops: opsOf() })) }),
    harmless: true,
    onUnknown,
  });
  const results = documentsOf(documentOf(new TextDecoder().decode(body))["results"]);
  if (results.length === ops.length) return results;
  // The request was accepted, so it may have been applied.
  onUnknown();
  throw new BackupError("failed", "the response lacks the results: is this a Kvorum node?");
}

function singlePut(base: string, row: Row, nowMs: number): Request {
  const { key, value, contentType, ifRevision } = row;
  const headers: Record<string, string> = { ...copyHeaders };
  if (contentType !== undefined) headers["content-type"] = contentType;
  if (ifRevision === 0) headers["if-none-match"] = "*";
  else if (ifRevision !== undefined) headers["if-match"] = `"${ifRevision}"`;
  const query = { key: bytesOf(key), ttl: ttlOf(row, nowMs) };
  return { method: "PUT", path: `${base}/kv`, query, headers, body: bytesOf(value) };
}

/** The writes whose keys are as they would leave them. A key that one batch cannot read is read alone. */
async function heldAmong(api: Api, base: string, writes: readonly Write[]): Promise<ReadonlySet<Write>> {
  const gets = writes.map(({ key }) => ({ get: { key } }));
  // A response is most often lost because the cluster is slow, and these reads cost more than the writes did.
  const unhurried: Api = {
    ...api,
    call: (request) => api.call({ ...request, defaultTimeoutMs: longRequestMsMax }),
  };
  const results = writes.length > 1 ? await runBatch(unhurried, base, () => gets) : [];
  const held = new Set<Write>();
  for (const [i, write] of writes.entries()) {
    const found = results[i]?.["value"] as JsonBytes | null | undefined;
    if (found === undefined ? await holds(unhurried, base, write) : leaves(write, found)) held.add(write);
  }
  return held;
}

/** Whether the write would leave its key with the value `found`, which is null for an absent key. */
function leaves({ value }: Write, found: JsonBytes | null): boolean {
  if (value === undefined || found === null) return value === undefined && found === null;
  return Buffer.compare(bytesOf(value), bytesOf(found)) === 0;
}

/** Whether the key is as the write would leave it. */
async function holds(api: Api, base: string, { key, value }: Write): Promise<boolean> {
  try {
    const { body } = await api.call({ method: "GET", path: `${base}/kv`, query: { key: bytesOf(key) } });
    return value !== undefined && Buffer.compare(body, bytesOf(value)) === 0;
  } catch (error) {
    if (error instanceof BackupError && error.kind === "notFound") return value === undefined;
    throw error;
  }
}

/**
 * Checks the largest value of an input against the cluster's `max_value_bytes`. The check is skipped if the
 * settings cannot be read: a token for one keyspace may not read them, and writes also work while placement
 * is unavailable.
 * @param describe - names the value in the error
 * @throws BackupError
 */
export async function checkValueSize(cluster: Cluster, bytes: number, describe: string): Promise<void> {
  const settings = await getSettings(cluster).catch(asUndefined);
  const limit = settings?.["max_value_bytes"];
  if (typeof limit !== "number" || bytes <= limit) return;
  const fix =
    bytes > valueBytesMax
      ? `no cluster accepts more than ${valueBytesMax}`
      : `raise it with "kvorum config set max_value_bytes=${bytes}"`;
  throw new BackupError(
    "failed",
    `${describe} has ${bytes} bytes, but max_value_bytes of this cluster is ${limit}: ${fix}`,
  );
}
