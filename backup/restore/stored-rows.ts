/**
 * Reads the keys that a restore would change, and compares them with the source's.
 * @module
 */

import { asDocument, bytesOf, type Document } from "#proto/responses";
import { type Api, pagesOf } from "../base/cluster.ts";
import { BackupError } from "../base/errors.ts";
import { patientApi } from "../base/patient-api.ts";
import type { JsonBytes, Row } from "../format/rows.ts";
import { type Pacing, pauseOrThrow, runBatch } from "./bulk-put.ts";

/** A restored TTL counts from its write, so its end differs by the request's latency and the clocks' skew. */
const expiryToleranceMs = 5_000;
const pageRows = 5_000;

/** A key in the cluster, with the fields of the API. */
export interface StoredRow {
  readonly value: JsonBytes;
  readonly revision: number;
  readonly content_type?: string;
  readonly expires?: string;
  readonly lease?: string;
  readonly outlives_lease?: boolean;
}

export interface ScannedRow extends StoredRow {
  readonly key: JsonBytes;
}

/** Whether the key is deleted when its lease ends. Backups and archives omit such a key. */
export function endsWithLease({ lease, outlives_lease: outlives }: StoredRow): boolean {
  return lease !== undefined && outlives !== true;
}

/** Whether writing `row` would change only the key's revision. */
export function isSameRow(row: Row, stored: StoredRow): boolean {
  const { value, contentType = "application/octet-stream", expiresMs } = row;
  const isSameExpiry =
    expiresMs === undefined || stored.expires === undefined
      ? expiresMs === stored.expires
      : Math.abs(expiresMs - Date.parse(stored.expires)) <= expiryToleranceMs;
  if (!isSameExpiry || contentType !== stored.content_type || endsWithLease(stored)) return false;
  return value === stored.value || Buffer.compare(bytesOf(value), bytesOf(stored.value)) === 0;
}

/** Whether a restore of `row` can have left this key. A write that was delayed ends its TTL later. */
export function isCopyOf(row: Row, stored: StoredRow): boolean {
  if (row.expiresMs === undefined || stored.expires === undefined) return isSameRow(row, stored);
  return isSameRow({ ...row, expiresMs: Math.max(row.expiresMs, Date.parse(stored.expires)) }, stored);
}

/** The keys of one keyspace. Every method throws a BackupError if the cluster fails. */
export class StoredRows {
  readonly #pacing: Pacing;
  readonly #api: Api;
  readonly #base: string;

  /** @param base - the keyspace's path */
  constructor(pacing: Pacing, api: Api, base: string) {
    this.#pacing = pacing;
    this.#api = patientApi(api);
    this.#base = base;
  }

  /**
   * Whether no key has the prefix. It is false if the scan fails: a token for a prefix may write its keys,
   * but not scan all.
   */
  async isEmpty(prefix = ""): Promise<boolean> {
    const query = { prefix, limit: "1", keys_only: "true" };
    try {
      for await (const _ of await this.#api.lines({ method: "GET", path: `${this.#base}/scan`, query }))
        return false;
      return true;
    } catch (error) {
      if (error instanceof BackupError) return false;
      throw error;
    }
  }

  /** Whether more than `keys` keys have the prefix. It is false if the count fails. */
  async hasMoreThan(keys: number, prefix = ""): Promise<boolean> {
    const path = `${this.#base}/count`;
    let total = 0;
    let cursor: string | undefined;
    try {
      do {
        const page = asDocument(await this.#api.json({ method: "GET", path, query: { prefix, cursor } }));
        total += Number(page["count"] ?? 0);
        cursor = typeof page["cursor"] === "string" && page["cursor"] !== "" ? page["cursor"] : undefined;
      } while (cursor !== undefined && total <= keys);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
    }
    return total > keys;
  }

  /** The keys with a prefix, in order and in pages. */
  scan(prefix: JsonBytes = "", limit: number = pageRows): AsyncIterable<readonly ScannedRow[]> {
    return pagesOf(this.#api, `${this.#base}/scan`, { prefix: bytesOf(prefix), limit: String(limit) });
  }

  /**
   * @param rows - at most one batch
   * @returns for each row its key's state; undefined if the key is absent
   */
  async get(rows: readonly Row[]): Promise<readonly (StoredRow | undefined)[]> {
    const found = rows.map((): StoredRow | undefined => undefined);
    const startMs = this.#pacing.clock.nowMs();
    for (let tries = 0, open = [...rows.entries()]; open.length > 0;) {
      const results = await this.#getOnce(open.map(([, { key }]) => key));
      const failed: typeof open = [];
      let trouble: readonly [Document, JsonBytes] | undefined;
      for (const [at, [i, row]] of open.entries()) {
        const { error, ...fields } = results[at] ?? {};
        const problem = asDocument(error);
        if (error === undefined) found[i] = isStored(fields) ? fields : undefined;
        // A response holds 16 MiB of values. The rest fit a later one, except for a value that exceeds it.
        else if (problem["code"] === "request_too_large" && at === 0)
          found[i] = await this.#getLarge(row.key);
        else failed.push([i, row]);
        if (error !== undefined && problem["code"] !== "request_too_large") trouble ??= [problem, row.key];
      }
      if (trouble !== undefined)
        await pauseOrThrow(this.#pacing, { tries: tries++, startMs }, ...trouble, false);
      open = failed;
    }
    return found;
  }

  async #getOnce(keys: readonly JsonBytes[]): Promise<readonly Document[]> {
    const ops = keys.map((key) => ({ get: { key } }));
    try {
      return await runBatch(this.#api, this.#base, () => ops);
    } catch (error) {
      // The request is a POST, but it has no effect that could be in doubt.
      const isInDoubt = error instanceof BackupError && error.kind === "unknown";
      throw isInDoubt ? new BackupError("unavailable", error.message) : error;
    }
  }

  async #getLarge(key: JsonBytes): Promise<StoredRow | undefined> {
    for await (const [first] of this.scan(key, 1))
      if (first !== undefined)
        return Buffer.compare(bytesOf(first.key), bytesOf(key)) === 0 ? first : undefined;
    return undefined;
  }
}

function isStored(fields: Document): fields is Document & StoredRow {
  return fields["value"] !== null && fields["value"] !== undefined;
}
