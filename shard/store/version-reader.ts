/**
 * Reads the versions of keys, keyed and logged ones alike. Listings, the conditions of an undo and purges
 * read them only here, so none of them depends on where a version is stored.
 *
 * A key's consecutive logged versions form a *run*. Each names its predecessor, by the revision of the row
 * that it replaced. The newest is named by the keyed version after the run, or else by the live row (R142).
 * @module
 */
import { compareBytes, dataKey, equalBytes, type KeyBounds, keyAfter, noBytes, revisionOfRow } from "#proto";
import { type Rows, readEach, type ScanOptions } from "#storage";
import type { Budget } from "./budget.ts";
import { type Chain, KeyedVersions, type VersionPage } from "./keyed-versions.ts";
import { blockBytesMax } from "./log-blocks.ts";
import { type Head, LogHeads } from "./log-heads.ts";
import { LogReader } from "./log-reader.ts";
import { versionsRange } from "./owned-rows.ts";
import { isSameKey, keyOfSaved } from "./past-rows.ts";
import type { RowSource } from "./ranges.ts";
import { type KeyedVersion, LoggedVersion, type SavedVersion } from "./saved-version.ts";
import type { RowWriter } from "./state-rows.ts";
import type { VersionLog } from "./version-log.ts";
import { versionRow } from "./versions.ts";

/** Where a shard's versions are. */
export interface VersionSource {
  readonly rows: RowSource;
  readonly keyspace: number;
  readonly log: VersionLog;
}

/** The commit times that a caller needs; both inclusive. */
type Times = Pick<Chain, "oldestMicros" | "newestMicros">;

/** What leads to the versions of one key. */
interface KeyEntry extends Head {
  readonly keyed: KeyedVersion[];
}

/** The versions of one shard, for one request or command. */
export class VersionReader {
  readonly keyed: KeyedVersions;
  readonly #source: VersionSource;
  readonly #log: LogReader;
  readonly #heads: LogHeads;
  readonly #blockCostBytes: number;

  /** @param blockCostBytes - what a budget is charged for each block of the log that is loaded */
  constructor(source: VersionSource, blockCostBytes: number = blockBytesMax) {
    this.keyed = new KeyedVersions(source.rows, source.keyspace);
    this.#source = source;
    this.#log = new LogReader(source.rows, source.log);
    this.#heads = new LogHeads(source.rows, source.keyspace, this.#log);
    this.#blockCostBytes = blockCostBytes;
  }

  /** A key's first version after a commit time. */
  next(key: Uint8Array, afterMicros: number): SavedVersion | undefined {
    const keyed = this.keyed.first({ key, oldestMicros: afterMicros + 1 });
    return this.#runBefore(key, keyed, afterMicros).at(-1) ?? keyed;
  }

  /** A key's logged versions between a commit time and its next keyed version, oldest first. */
  runAfter(key: Uint8Array, afterMicros: number): SavedVersion[] {
    return this.#runUpTo({ key, newestMicros: afterMicros }, afterMicros).reverse();
  }

  /**
   * Reads the versions of one key. A page never separates a run from the keyed version that names it. After a
   * cut, the caller resumes at the commit time that follows the last.
   */
  ofChain(chain: Chain, budget: Budget): VersionPage<SavedVersion> {
    if (this.#source.log.isEmpty) return this.keyed.ofChain(chain, budget);
    return chain.isNewestFirst === true ? this.#newestFirst(chain, budget) : this.#oldestFirst(chain, budget);
  }

  /**
   * Visits the versions of each of a range of encoded keys, oldest first. Of those outside `times`, a key has
   * at least the first later one.
   * @returns the key at which the budget has ended, which was not visited
   */
  walkKeys(
    keys: KeyBounds,
    budget: Budget,
    visit: (key: Uint8Array, versions: SavedVersion[]) => void,
    times: Times = {},
  ): Uint8Array | undefined {
    const { heads, lastKey, spend } = this.#heads.of(keys, times.oldestMicros ?? 0, budget.copy());
    const headed = lastKey === undefined ? keys : { ...keys, end: keyAfter(lastKey) };
    const { versions, isCut } = this.keyed.ofKeys(headed, budget.copy());
    const cutKey = isCut ? versions.at(-1)?.key : lastKey;
    let rest: Uint8Array | undefined;
    // The runs of different keys are independent, so their blocks are fetched together (R101).
    readEach(entriesOf(versions, heads, cutKey), (entry) => {
      if (rest !== undefined) return;
      const chain = this.#chainOf(entry, times, budget);
      if (chain === undefined) rest = entry.key;
      else if (chain.length > 0) visit(entry.key, chain);
    });
    spend(budget);
    return rest ?? cutKey;
  }

  /** Stores the erasures of logged versions. It must follow them before the command ends. */
  writeErasures(tx: RowWriter): void {
    this.#log.write(tx);
  }

  /** The probe with which a walk over slots finds the next key that may have versions, and reads ahead. */
  probe(oldestMicros = 0): {
    scan(keys: KeyBounds, options: ScanOptions): Rows;
    keyOf(row: Uint8Array): Uint8Array;
  } {
    const { rows, keyspace } = this.#source;
    const scan = (keys: KeyBounds, options: ScanOptions): Rows => {
      const keyed = rows.scan(versionsRange({ ...keys, keyspace }), options);
      const [key, value = noBytes] = this.#heads.probe(keys, oldestMicros, options);
      if (key === undefined) return keyed;
      const row = versionRow(keyspace, key, 0);
      const isFirst = keyed.rows[0] === undefined || compareBytes(row, keyed.rows[0]) < 0;
      return isFirst ? { rows: [row, value], finished: false } : keyed;
    };
    return { scan, keyOf: keyOfSaved };
  }

  #oldestFirst(chain: Chain, budget: Budget): VersionPage<SavedVersion> {
    const { key, oldestMicros = 0, newestMicros = Number.POSITIVE_INFINITY } = chain;
    const page = this.keyed.ofChain(chain, budget.copy());
    const versions: SavedVersion[] = [];
    let afterMicros = oldestMicros - 1;
    for (const keyed of page.versions) {
      versions.push(...this.#runBefore(key, keyed, afterMicros, budget).reverse(), keyed);
      budget.spendRow(keyed.bytes);
      if (budget.isSpent) return { versions, isCut: true };
      afterMicros = keyed.micros;
    }
    if (page.isCut) return { versions, isCut: true };
    const lastRun = this.#runUpTo(chain, afterMicros).filter(({ micros }) => micros <= newestMicros);
    return { versions: [...versions, ...lastRun.reverse()], isCut: false };
  }

  #newestFirst(chain: Chain, budget: Budget): VersionPage<SavedVersion> {
    const { key, oldestMicros = 0, newestMicros = Number.POSITIVE_INFINITY } = chain;
    const page = this.keyed.ofChain(chain, budget.copy());
    const last = page.isCut ? page.versions.at(-1) : undefined;
    const beyond = last && this.keyed.first({ ...chain, newestMicros: last.micros - 1 });
    // A touch keeps its row's revision, so the chain of revisions does not end there by itself.
    const startOf = (at: number): number => (page.versions[at] ?? beyond)?.micros ?? oldestMicros - 1;
    const firstRun = this.#runUpTo(chain, startOf(0)).filter(({ micros }) => micros <= newestMicros);
    const versions: SavedVersion[] = firstRun;
    for (const [at, keyed] of page.versions.entries()) {
      versions.push(keyed, ...this.#runBefore(key, keyed, startOf(at + 1), budget));
      budget.spendRow(keyed.bytes);
      if (budget.isSpent) return { versions, isCut: true };
    }
    return { versions, isCut: page.isCut };
  }

  /** @returns undefined if the budget has ended before the key's last version */
  #chainOf({ key, keyed, revision }: KeyEntry, times: Times, budget: Budget): SavedVersion[] | undefined {
    const { oldestMicros = 0, newestMicros = Number.POSITIVE_INFINITY } = times;
    const versions: SavedVersion[] = [];
    let afterMicros = oldestMicros - 1;
    for (const version of keyed) {
      const isNeeded = afterMicros <= newestMicros && afterMicros < version.micros;
      if (isNeeded) versions.push(...this.#runBefore(key, version, afterMicros, budget).reverse());
      versions.push(version);
      budget.spendRow(version.bytes);
      if (budget.isSpent) return undefined;
      afterMicros = Math.max(afterMicros, version.micros);
    }
    if (revision <= afterMicros || afterMicros > newestMicros) return versions;
    if (budget.isSpent) return undefined;
    return versions.concat(this.#run(key, revision, afterMicros, budget).reverse());
  }

  /** The run that is the last one of a chain, with its versions beyond the chain's end. */
  #runUpTo({ key, newestMicros = Number.POSITIVE_INFINITY }: Chain, afterMicros: number): LoggedVersion[] {
    if (this.#source.log.isEmpty) return [];
    const hasEnd = Number.isFinite(newestMicros);
    const following = hasEnd ? this.keyed.first({ key, oldestMicros: newestMicros + 1 }) : undefined;
    return this.#runBefore(key, following, afterMicros);
  }

  /** @param keyed - the version that follows the run; undefined for the live row */
  #runBefore(
    key: Uint8Array,
    keyed: KeyedVersion | undefined,
    afterMicros: number,
    budget?: Budget,
  ): LoggedVersion[] {
    const { rows, keyspace, log } = this.#source;
    if (log.isEmpty) return [];
    const row = keyed === undefined ? rows.get("data", dataKey(keyspace, key)) : keyed.decode().previous;
    return this.#run(key, revisionOfRow(row), afterMicros, budget);
  }

  /** The logged versions after a commit time, newest first, from that of a revision backwards. */
  #run(key: Uint8Array, newestRevision: number, afterMicros: number, budget?: Budget): LoggedVersion[] {
    const versions: LoggedVersion[] = [];
    const seeksBefore = this.#log.seeks;
    try {
      this.#log.follow(key, newestRevision, afterMicros, (record) => {
        const version = new LoggedVersion(key, record, this.#log);
        versions.push(version);
        budget?.spendRow(0);
        return version.decode().previous;
      });
    } finally {
      // A block that misses is charged too, so an attempt fetches no more than its repetition can use (R101).
      budget?.spendBytes((this.#log.seeks - seeksBefore) * this.#blockCostBytes);
    }
    return versions;
  }
}

/**
 * Joins keyed versions and heads by key. Both ascend.
 * @param cutKey - the first key to leave out
 */
function entriesOf(
  versions: readonly KeyedVersion[],
  heads: readonly Head[],
  cutKey: Uint8Array | undefined,
): KeyEntry[] {
  const entries: KeyEntry[] = [];
  let at = 0;
  const addHeadsBefore = (key: Uint8Array | undefined): void => {
    for (let head = heads[at]; head !== undefined; head = heads[++at]) {
      if (key !== undefined && compareBytes(head.key, key) >= 0) return;
      entries.push({ key: head.key, revision: head.revision, keyed: [] });
    }
  };
  let previous: KeyedVersion | undefined;
  for (const version of versions) {
    if (previous === undefined || !isSameKey(previous.row, version.row)) {
      const { key } = version;
      if (cutKey !== undefined && equalBytes(key, cutKey)) break;
      addHeadsBefore(key);
      const head = heads[at];
      const isOwn = head !== undefined && equalBytes(head.key, key);
      if (isOwn) at += 1;
      entries.push({ key, revision: isOwn ? head.revision : 0, keyed: [] });
    }
    entries.at(-1)?.keyed.push(version);
    previous = version;
  }
  addHeadsBefore(cutKey);
  return entries;
}
