import { basePath, plainText } from "#proto/responses";
import type { Api } from "../base/cluster.ts";
import { BackupError } from "../base/errors.ts";
import { isExpired, type Row } from "../format/rows.ts";
import { type Pacing, putAll, type Write } from "./bulk-put.ts";
import type { SavedRow } from "./section.ts";
import { orderOf } from "./sorted-rows.ts";
import {
  endsWithLease,
  isCopyOf,
  isSameRow,
  type ScannedRow,
  type StoredRow,
  StoredRows,
} from "./stored-rows.ts";
import { WrittenStructures } from "./structures.ts";

/** The numbers of keys that a restore has planned, skipped and written. */
export class Counts {
  /** Planned writes: the cluster lacks the key, has another row, or has a key that the source lacks. */
  missing = 0;
  differing = 0;
  extra = 0;
  /** Not written: the cluster has the source's row. */
  unchanged = 0;
  /** Not written: the cluster has another row from a later write. */
  newer = 0;
  /** Not written: a client changed the key during the restore. */
  raced = 0;
  expired = 0;
  /** Acknowledged writes (R81). */
  restored = 0;
  deleted = 0;
  /** Writes without a definite response. */
  unknown = 0;

  static sum(all: readonly Counts[]): Counts {
    const sum = new Counts();
    for (const name of Object.keys(sum) as Exclude<keyof Counts, "planned">[])
      for (const one of all) sum[name] += one[name];
    return sum;
  }

  get planned(): number {
    return this.missing + this.differing + this.extra;
  }
}

/** A write, with the revision that its row has in the source if it replaces only older rows. */
type PlannedWrite = Write & { readonly revision?: number };

/** One key in the source and in the cluster. At least one of them has it. */
interface Pair {
  readonly row: SavedRow | undefined;
  readonly stored: ScannedRow | undefined;
}

/** The refusal of a restore whose result would be neither the source's state nor the cluster's. */
export function mixtureError(what: string, toReplace = "pass --overwrite"): BackupError {
  const lines = [
    `${what}, so the result would mix two states`,
    `to replace the cluster's keys with the source's, ${toReplace}`,
    "to keep them, and put only the keys that are missing or older, pass --merge",
  ];
  return new BackupError("failed", lines.join("\n  "));
}

/**
 * A keyspace that a restore writes. Every write is conditional on a revision that the restore has seen, so it
 * never replaces a row that was not compared, and a retry can recognize its own write (R81).
 */
export class Target {
  readonly name: string;
  readonly counts: Counts = new Counts();
  /** The collections and queues that may be inconsistent, even if the restore completes. */
  readonly structures: WrittenStructures = new WrittenStructures();
  /** The keys with this prefix come from one time. Undefined if the source is not of one time. */
  exactPrefix: string | undefined;
  readonly #context: Pacing;
  readonly #api: Api;
  readonly #stored: StoredRows;
  /** The selection had no key when the restore started, so no key needs a read. */
  #wasEmpty = true;

  constructor(context: Pacing, api: Api, name: string) {
    this.name = name;
    this.#context = context;
    this.#api = api;
    this.#stored = new StoredRows(context, api, basePath(name));
  }

  get wasEmpty(): boolean {
    return this.#wasEmpty;
  }

  /** Checks whether the selection is empty. Call it first, if the keyspace exists. */
  async inspect(prefix: string | undefined): Promise<void> {
    this.#wasEmpty = await this.#stored.isEmpty(prefix);
  }

  /**
   * Whether the selection has a key that the source lacks. To be called last. It stops counting above the
   * source's keys, so a small source never costs a scan of a large keyspace.
   * @param isWritten - false after a dry run
   */
  async hasOtherKeys(prefix: string | undefined, isWritten: boolean): Promise<boolean> {
    const { restored, differing, unchanged, newer, raced } = this.counts;
    const shared = (isWritten ? restored : differing) + unchanged + newer + raced;
    return !this.#wasEmpty && (await this.#stored.hasMoreThan(shared, prefix));
  }

  /**
   * @param replacesOlder - false if the cluster's revisions cannot be compared with the source's
   * @returns the writes for those rows of a batch that are missing or older in the cluster
   */
  async planMissing(batch: readonly SavedRow[], replacesOlder: boolean): Promise<readonly PlannedWrite[]> {
    const rows = batch.filter((row) => !isExpired(row, this.#context.clock));
    this.counts.expired += batch.length - rows.length;
    const found = this.#wasEmpty ? [] : await this.#stored.get(rows);
    const writes: PlannedWrite[] = [];
    for (const [i, row] of rows.entries()) {
      const stored = found[i];
      if (stored === undefined || (replacesOlder && stored.revision < row.revision))
        writes.push(this.#put(replacesOlder ? row : { ...row, revision: 0 }, stored));
      else this.counts[isSameRow(row, stored) ? "unchanged" : "newer"] += 1;
    }
    return writes;
  }

  /**
   * @param sorted - all rows of the source with `prefix`, in key order
   * @param overwrites - false allows only the writes of missing keys
   * @returns the writes that make the keys with `prefix` equal to those rows
   * @throws BackupError if that takes a write that is not allowed
   */
  async *planEqual(
    sorted: AsyncIterable<readonly SavedRow[]>,
    prefix: string | undefined,
    overwrites: boolean,
  ): AsyncIterable<readonly Write[]> {
    for await (const pairs of this.#join(sorted, prefix))
      yield pairs.flatMap((pair) => (overwrites ? this.#overwrite(pair) : this.#complete(pair)));
  }

  /** Joins the source's rows with a scan of the cluster. */
  async *#join(
    sorted: AsyncIterable<readonly SavedRow[]>,
    prefix: string | undefined,
  ): AsyncIterable<readonly Pair[]> {
    const source = sorted[Symbol.asyncIterator]();
    let rows: readonly SavedRow[] = [];
    let next = 0;
    const pairs: Pair[] = [];
    // The last element stands for the end of the scan, and follows every key.
    for await (const page of this.#pages(prefix)) {
      for (const stored of page) {
        const order = stored === undefined ? undefined : orderOf(stored.key);
        let match: SavedRow | undefined;
        while (match === undefined) {
          const row = rows[next];
          if (row === undefined) {
            const more = await source.next();
            if (more.done === true) break;
            rows = more.value;
            next = 0;
            yield pairs.splice(0);
            continue;
          }
          const own = order === undefined ? "" : orderOf(row.key);
          if (order !== undefined && own > order) break;
          next += 1;
          if (own === order) match = row;
          else pairs.push({ row, stored: undefined });
        }
        if (stored !== undefined) pairs.push({ row: match, stored });
      }
      yield pairs.splice(0);
    }
  }

  /**
   * Writes a batch and counts the outcomes.
   * @throws BackupError
   */
  async write(batch: readonly PlannedWrite[], merges: boolean): Promise<void> {
    if (batch.length === 0) return;
    const { outcomes, error } = await putAll(this.#context, this.#api, basePath(this.name), batch);
    const { counts } = this;
    const again: PlannedWrite[] = [];
    const raced: Row[] = [];
    const { exactPrefix } = this;
    // Keys that were there before may have writers.
    const isExact = (start: string): boolean =>
      this.#wasEmpty && counts.raced === 0 && exactPrefix !== undefined && start.startsWith(exactPrefix);
    for (const [i, write] of batch.entries()) {
      const outcome = outcomes[i];
      if (outcome?.kind === "written" || outcome?.kind === "unknown") this.structures.add(write.key, isExact);
      if (outcome?.kind === "written") counts[write.value === undefined ? "deleted" : "restored"] += 1;
      else if (outcome?.kind === "unknown") counts.unknown += 1;
      else if (outcome?.kind !== "conflict") continue;
      else if (write.value === undefined) counts[outcome.revision === 0 ? "unchanged" : "raced"] += 1;
      else if (stillApplies(write, outcome.revision, merges))
        again.push({ ...write, ifRevision: outcome.revision });
      else raced.push({ ...write, value: write.value });
    }
    counts.raced += raced.length;
    if (error !== undefined) throw error;
    if (!merges) await this.#acceptCopies(raced);
    await this.write(again, merges);
  }

  /** The writes of a run that was killed can arrive after its repetition has compared their keys. */
  async #acceptCopies(raced: readonly Row[]): Promise<void> {
    const found = await this.#stored.get(raced);
    const copies = raced.filter((row, i) => found[i] !== undefined && isCopyOf(row, found[i])).length;
    this.counts.raced -= copies;
    this.counts.unchanged += copies;
  }

  async *#pages(prefix: string | undefined): AsyncIterable<readonly (ScannedRow | undefined)[]> {
    if (!this.#wasEmpty) yield* this.#stored.scan(prefix);
    yield [undefined];
  }

  #overwrite({ row, stored }: Pair): readonly Write[] {
    if (row !== undefined && !isExpired(row, this.#context.clock)) {
      if (stored === undefined || !isSameRow(row, stored)) return [this.#put(row, stored)];
      this.counts.unchanged += 1;
      return [];
    }
    if (row !== undefined) this.counts.expired += 1;
    if (stored === undefined || endsWithLease(stored)) return [];
    this.counts.extra += 1;
    return [{ key: stored.key, ifRevision: stored.revision }];
  }

  /** Accepts only the keys that an earlier run can have written, also if their TTL has just ended. */
  #complete({ row, stored }: Pair): readonly Write[] {
    if (stored === undefined) return this.#overwrite({ row, stored });
    const hasExpired = row !== undefined && isExpired(row, this.#context.clock);
    if (hasExpired) this.counts.expired += 1;
    if (row !== undefined && isCopyOf(row, stored)) {
      if (!hasExpired) this.counts.unchanged += 1;
      return [];
    }
    const isLacking = row === undefined || hasExpired;
    if (isLacking && endsWithLease(stored)) return [];
    const how = isLacking ? "is not in the source" : "differs from the source's";
    throw mixtureError(`the key ${plainText(stored.key)} in keyspace ${this.name} ${how}`);
  }

  #put(row: SavedRow, stored: StoredRow | undefined): PlannedWrite {
    this.counts[stored === undefined ? "missing" : "differing"] += 1;
    const { key, value, contentType, ttlMs, expiresMs, revision } = row;
    return { key, value, contentType, ttlMs, expiresMs, revision, ifRevision: stored?.revision ?? 0 };
  }
}

/** Whether a put that found its key at another revision is sent again. */
function stillApplies({ ifRevision, revision = 0 }: PlannedWrite, found: number, merges: boolean): boolean {
  // The row that was to be replaced may have expired.
  if (!merges) return found === 0;
  return ifRevision === 0 && found > 0 && found < revision;
}
