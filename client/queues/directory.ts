/**
 * Finds queues and pages through their failed jobs, for `kvorum queues` and the dashboard. The client does
 * not import this file, so applications do not bundle it.
 * @module
 */
import { ignore } from "../arguments/check.ts";
import { badParameter } from "../base/errors.ts";
import type { Keys } from "../base/types.ts";
import { escapeKey, textOf } from "../values/bytes.ts";
import { bytes, type Codec } from "../values/codec.ts";
import { shortText } from "./jobs/arguments.ts";
import { parseError } from "./jobs/errors.ts";
import {
  dateOf,
  errorKey,
  idOf,
  parseName,
  partitionPrefix,
  partitionsIn,
  priorityOf,
} from "./jobs/layout.ts";
import type { QueueOptions } from "./jobs/types.ts";
import { recordPrefix } from "./schedules.ts";
import type { FailedJob, JobInfo, Queue } from "./types.ts";

/** The keys that one request of `names` reads. They cover many small queues, or the start of a large one. */
const sampleKeys = 100;

export interface DirectoryPage<Item> {
  readonly items: readonly Item[];
  /** The cursor of the next page; null after the last page, which may be empty. */
  readonly cursor: string | null;
}

interface Payload {
  readonly value: Uint8Array;
  readonly contentType: string;
}

export type FoundJob = JobInfo<unknown> & Payload;

export interface QueueStatus {
  readonly isPaused: boolean;
  /** The number of the queue's schedules. */
  readonly schedules: number;
}

export interface ListedJob extends FailedJob<Uint8Array> {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly priority: number;
  /** The whole key that holds the payload. */
  readonly key: string;
}

interface Client extends Pick<Keys<unknown>, "at"> {
  queue<T>(name: string, codec: Codec<T>, options?: QueueOptions): Queue<T>;
}

/** A codec of raw payloads that keeps the content type, which `bytes` drops. */
const payload: Codec<Payload> = {
  contentType: bytes.contentType,
  encode: ({ value }) => value,
  decode: (value, contentType) => ({ value, contentType }),
};

/** The start of the keys of all queues with this `prefix` option. */
export function directoryPrefix(prefix: string): string {
  return `${prefix}queues/{`;
}

/**
 * Lets a caller reject a list before it changes any job.
 * @throws KvorumError `bad_parameter`
 */
export function checkIds(ids: readonly string[]): void {
  for (const id of ids) shortText(id, "id", ignore);
}

/** The queues of one keyspace that have the same `prefix` option. */
export class QueueDirectory {
  readonly #client: Client;
  readonly #prefix: string;

  constructor(client: Client, prefix = "") {
    this.#client = client;
    this.#prefix = prefix;
  }

  /** @throws KvorumError `bad_parameter` for an invalid name or prefix */
  open(name: string): Queue<Uint8Array> {
    return this.#client.queue(name, bytes, { prefix: this.#prefix });
  }

  /** Whether a job was ever added to the queue, or a worker has served it. */
  async has(name: string): Promise<boolean> {
    return (await this.#partitions(name)) > 0;
  }

  /** Reads whether a queue is paused, and counts its schedules. The cost does not depend on its jobs. */
  async status(name: string): Promise<QueueStatus> {
    const keys = this.#client.at(partitionPrefix(this.#prefix, name, 0), bytes);
    const [isPaused, schedules] = await Promise.all([
      this.open(name).isPaused(),
      keys.count({ prefix: recordPrefix }),
    ]);
    return { isPaused, schedules };
  }

  /** Like `Queue.get`, with the payload's content type. */
  async job(name: string, id: string): Promise<FoundJob | null> {
    const job = await this.#client.queue(name, payload, { prefix: this.#prefix }).get(id);
    return job?.value === undefined ? null : { ...job, ...job.value };
  }

  /**
   * Lists names in key order. No registry exists, so each request skips the rest of the last queue's keys.
   */
  async names(limit: number, cursor = ""): Promise<DirectoryPage<string>> {
    const keys = this.#client.at(directoryPrefix(this.#prefix), bytes);
    const items: string[] = [];
    for (let start = cursor; ;) {
      const sample = await keys.scan({ start }, { keysOnly: true, limit: sampleKeys }).toArray();
      for (const { key } of sample) {
        const name = queueOf(key);
        if (name !== undefined && name !== items.at(-1)) {
          if (items.length === limit) return { items, cursor: start };
          items.push(name);
        }
        // "0" follows "/". Other keys under this prefix are skipped in the same way.
        start = key.includes("/") ? key.replace(/\/.*/s, "0") : `${key}\0`;
      }
      if (sample.length < sampleKeys) return { items, cursor: null };
    }
  }

  /**
   * Lists failed jobs in the order of `Queue.failed`. Large payloads make a page shorter than `limit`.
   * @throws KvorumError `bad_parameter` for an invalid cursor
   */
  async failed(name: string, limit: number, cursor = "0."): Promise<DirectoryPage<ListedJob>> {
    const [, first, position] = /^(\d{1,2})\.(.*)$/s.exec(cursor) ?? [];
    if (first === undefined) throw badParameter("the cursor is not from a listing of failed jobs");
    const partitions = await this.#partitions(name);
    const items: ListedJob[] = [];
    for (let at = Number(first), from = position; at < partitions; at++, from = undefined) {
      if (items.length >= limit) return { items, cursor: `${at}.` };
      const page = await this.#failedIn(partitionPrefix(this.#prefix, name, at), limit - items.length, from);
      items.push(...page.items);
      if (page.cursor !== null) return { items, cursor: `${at}.${page.cursor}` };
    }
    return { items, cursor: null };
  }

  async #failedIn(
    prefix: string,
    limit: number,
    from: string | undefined,
  ): Promise<DirectoryPage<ListedJob>> {
    const keys = this.#client.at(prefix, bytes);
    const pages = keys.scan({ prefix: "failed/" }, { limit, cursor: from || undefined }).pages();
    for await (const { entries, cursor } of pages) {
      const first = entries[0];
      const last = entries.at(-1);
      if (first === undefined || last === undefined) continue;
      const range = { start: errorKey(first.key), end: `${errorKey(last.key)}\0` };
      const errors = new Map((await keys.scan(range).toArray()).map(({ key, value }) => [key, value]));
      const items = entries.map(({ key, value, contentType }) => {
        const name = parseName(key);
        const error = textOf(errors.get(errorKey(key)) ?? "");

        return {
          id: idOf(name),
          attempts: name.used,
          priority: priorityOf(name.nonce),
          ...parseError(error),
          failedAt: dateOf(name.time),
          value,
          contentType,
          key: prefix + key,
        };
      });
      return { items, cursor };
    }
    return { items: [], cursor: null };
  }

  /** The number of a queue's partitions; 0 if the queue does not exist. */
  async #partitions(name: string): Promise<number> {
    shortText(name, "queue", ignore);
    const keys = this.#client.at(partitionPrefix(this.#prefix, name, 0), bytes);
    const records = await keys.scan({ prefix: "partitions/" }, { keysOnly: true }).toArray();
    return Math.max(0, ...records.map(({ key }) => partitionsIn(key)));
  }
}

/**
 * @param key - the key without `directoryPrefix`
 * @returns undefined if it is not the key of a queue
 */
function queueOf(key: string): string | undefined {
  const escaped = /^([^/]+)\/\d+\}\//.exec(key)?.[1] ?? "";
  try {
    const name = decodeURIComponent(escaped);
    shortText(name, "queue", ignore);
    return escapeKey(name) === escaped ? name : undefined;
  } catch {
    return undefined;
  }
}
