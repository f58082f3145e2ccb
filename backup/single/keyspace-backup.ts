import { type Backoff, backoffMs } from "#client/shared";
import { basePath } from "#proto/responses";
import type { Api, Query } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, hasCode, isTransient } from "../base/errors.ts";
import type { Files } from "../base/files.ts";
import { type CheckedPart, copyParts } from "../format/part-copy.ts";
import { type PartHead, PartOrder } from "../format/parts.ts";
import { checkPart, partPath, partsIn, removeUnfinishedParts, unfinishedPath } from "./part-files.ts";

/**
 * The parts that a backup copies at once. A node keeps 8 dumps open, which is enough for two backups and the
 * base of an archive.
 */
export const partsAtOnce = 3;
/** Back-off before each retry of a part. A retry reads the whole part again. */
const partBackoff: Backoff = { minMs: 200, maxMs: 5_000, growth: 5 };
const partRetriesMax = 3;
/** While the cluster is unavailable, a part has further retries until this long after its first failure. */
const outageMsMax = 60_000;
/** The time limits of a part's first response. They grow, so that a part also starts on a slow cluster. */
const openLimits: Backoff = { minMs: 5_000, maxMs: 20_000 };
const finalCodes = ["snapshot_gone", "compacted", "no_such_keyspace"];

export interface BackedUp {
  readonly keyspace: string;
  readonly parts: number;
  readonly keys: number;
  /** The times of the oldest and the newest snapshot among its parts. */
  readonly from: string;
  readonly to: string;
  /** All parts of all keyspaces show the same point in time. */
  readonly consistent?: true;
}

/** Receives the file of a complete part. */
export type PartSink = (path: string) => Promise<void>;

export interface BackupEnvironment extends Environment {
  readonly files: Files;
  /** When the operator's time limit ends, by `clock`. */
  readonly endMs: number;
  /** Receives the number of keys that have arrived. It is negative if keys must be read again. */
  readonly onKeys: (keys: number) => void;
}

interface KeyspaceJob {
  readonly api: Api;
  readonly name: string;
  readonly folder: string;
  readonly take: PartSink;
  /** Selects a snapshot or a past time; empty for the present. */
  readonly state: Query;
}

/** Writes the parts of one keyspace. Its complete parts never have a gap, so a later run can resume. */
export class KeyspaceBackup {
  readonly #context: BackupEnvironment;
  readonly #job: KeyspaceJob;
  readonly #order = new PartOrder();
  readonly #sum = { parts: 0, keys: 0, from: "", to: "" };
  #last: PartHead | undefined;
  /**
   * Whether a complete part is being added. It stays set if the part is rejected or cannot be passed on,
   * which no retry would change.
   */
  #isAdding = false;

  constructor(context: BackupEnvironment, job: KeyspaceJob) {
    this.#context = context;
    this.#job = job;
  }

  async run(): Promise<BackedUp> {
    const { files } = this.#context;
    const { name, folder } = this.#job;
    // Owner only: the backup holds data that the API serves only with a token.
    await files.createFolder(folder);
    for (const path of await partsIn(files, folder))
      if (!this.#isComplete) await this.#add(await checkPart(files, path), path);
    try {
      while (!this.#isComplete) await this.#advance();
    } finally {
      await removeUnfinishedParts(files, folder);
    }
    return { keyspace: name, ...this.#sum };
  }

  get hasParts(): boolean {
    return this.#last !== undefined;
  }

  get #isComplete(): boolean {
    return this.#last?.end === "";
  }

  /** Adds at least one part. */
  async #advance(): Promise<void> {
    const { log, sleep, clock, endMs } = this.#context;
    let untilMs: number | undefined;
    for (let retries = 0; ; retries++) {
      try {
        return await this.#copy(retries);
      } catch (error) {
        const nowMs = clock.nowMs();
        untilMs ??= nowMs + outageMsMax;
        const isFinal = this.#isAdding || nowMs >= endMs || finalCodes.some((code) => hasCode(error, code));
        const mayRetry = retries < partRetriesMax || (isTransient(error) && nowMs < untilMs);
        if (isFinal || !mayRetry || !(error instanceof BackupError)) throw error;
        log(`${this.#job.name}: ${error.message}; retrying`);
        await sleep(backoffMs(partBackoff, retries));
      }
    }
  }

  async #copy(retries: number): Promise<void> {
    const { files, onKeys } = this.#context;
    const { api, name, folder, state } = this.#job;
    const firstNumber = this.#sum.parts + 1;
    const earlierKeys = this.#sum.keys;
    let receivedKeys = 0;
    await copyParts({
      start: this.#last?.end ?? "",
      partsAtOnce,
      isFirstOnly: retries > 0,
      onRows: (rows) => {
        receivedKeys += rows;
        onKeys(rows);
      },
      open: (start) => {
        const query = { part: start === "" ? undefined : start, ...state };
        return api.lines({
          method: "GET",
          path: `${basePath(name)}/backup`,
          query,
          defaultTimeoutMs: backoffMs(openLimits, retries),
        });
      },
      store: async (pieces, index) => {
        const path = partPath(folder, firstNumber + index);
        await files.write(unfinishedPath(path), pieces);
        return async (part) => {
          await files.rename(unfinishedPath(path), path);
          await this.#add(part, path);
        };
      },
    }).finally(() => onKeys(this.#sum.keys - earlierKeys - receivedKeys));
  }

  async #add({ head, keys }: CheckedPart, path: string): Promise<void> {
    this.#isAdding = true;
    if (this.#last !== undefined) checkSameHistory(this.#last, head);
    this.#order.add(head);
    await this.#job.take(path);
    this.#isAdding = false;
    this.#last = head;
    const sum = this.#sum;
    sum.parts += 1;
    sum.keys += keys;
    if (sum.from === "" || head.at < sum.from) sum.from = head.at;
    if (head.at > sum.to) sum.to = head.at;
  }
}

/**
 * Parts of different histories describe no state that ever existed, and their boundaries may not even refer
 * to the same keys.
 * @throws BackupError
 */
function checkSameHistory(previous: PartHead, next: PartHead): void {
  // A resumed backup may have parts of a release that recorded no origin.
  const { origin = next.origin, partition } = previous;
  if (partition === next.partition && origin === next.origin) return;
  throw new BackupError(
    "failed",
    `keyspace ${next.keyspace} was recovered or re-created after this backup started, or this is another cluster: start a new backup, in an empty directory`,
  );
}
