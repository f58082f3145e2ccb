import { compareBytes, encodedKeyOf, equalBytes, isBefore, type KeyBounds, revisionOfRow } from "#proto";
import { partitionPoint } from "#runtime";
import type { ScanOptions } from "#storage";
import type { Budget } from "./budget.ts";
import type { LogReader } from "./log-reader.ts";
import { dataRange } from "./owned-rows.ts";
import type { RowSource } from "./ranges.ts";

/** After this many live rows, a reader tries the end of the log in their place. */
const liveRowsMin = 64;

/** An encoded key, and a revision that names its last run of logged versions if it has one. */
export interface Head {
  readonly key: Uint8Array;
  readonly revision: number;
}

interface HeadsPage {
  /** Ascending. */
  readonly heads: readonly Head[];
  /** The last key that the budget has allowed, if it has ended first. */
  readonly lastKey: Uint8Array | undefined;
  /** Charges the rows that were read to another budget. */
  spend(budget: Budget): void;
}

/**
 * Finds the keys of a range that may have logged versions from some time on. Their live rows show them. A
 * large range with few changes has many rows and a short end of the log, so it is then read from the log.
 */
export class LogHeads {
  readonly #source: RowSource;
  readonly #keyspace: number;
  readonly #log: LogReader;
  #liveRows = 0;
  /** The heads of the whole shard, from the earliest time that has been requested. */
  #recent: readonly Head[] | "unread" | "too many" = "unread";

  constructor(source: RowSource, keyspace: number, log: LogReader) {
    this.#source = source;
    this.#keyspace = keyspace;
    this.#log = log;
  }

  /** @param oldestMicros - must not fall between calls */
  of(keys: KeyBounds, oldestMicros: number, budget: Budget): HeadsPage {
    const recent = this.#recentOf(keys, oldestMicros);
    if (recent !== undefined) return { heads: recent, lastKey: undefined, spend: () => {} };
    const heads: Head[] = [];
    const sizes: number[] = [];
    const last = budget.walk(this.#source, dataRange({ ...keys, keyspace: this.#keyspace }), (row, value) => {
      const revision = revisionOfRow(value);
      if (revision >= oldestMicros) heads.push({ key: encodedKeyOf(row), revision });
      sizes.push(row.length + value.length);
    });
    this.#liveRows += last === undefined ? sizes.length : liveRowsMin;
    const spend = (other: Budget): void => {
      for (const bytes of sizes) other.spendRow(bytes);
    };
    return { heads, lastKey: last && encodedKeyOf(last), spend };
  }

  /** The first key of a range that may have a head, with its live row if that was read. */
  probe(keys: KeyBounds, oldestMicros: number, options: ScanOptions): [key?: Uint8Array, row?: Uint8Array] {
    const recent = this.#recentOf(keys, oldestMicros);
    if (recent !== undefined) return recent[0] === undefined ? [] : [recent[0].key];
    const [row, value] = this.#source.scan(dataRange({ ...keys, keyspace: this.#keyspace }), options).rows;
    this.#liveRows += 1;
    return row === undefined || value === undefined ? [] : [encodedKeyOf(row), value];
  }

  /** @returns undefined if the live rows must be read */
  #recentOf({ start, end }: KeyBounds, oldestMicros: number): readonly Head[] | undefined {
    if (!this.#log.mayHaveRecordsFrom(oldestMicros)) return [];
    if (this.#recent === "unread" && this.#liveRows >= liveRowsMin)
      this.#recent = this.#readRecent(oldestMicros);
    const recent = this.#recent;
    if (typeof recent === "string") return undefined;
    const first = partitionPoint(recent, ({ key }) => compareBytes(key, start) < 0);
    const afterLast = partitionPoint(recent, ({ key }) => isBefore(key, end));
    return recent.slice(first, afterLast);
  }

  #readRecent(oldestMicros: number): readonly Head[] | "too many" {
    const records = this.#log.recordsFrom(oldestMicros);
    if (records === undefined) return "too many";
    const puts = records.map(({ key, revision }) => ({ key, revision }));
    puts.sort((a, b) => compareBytes(a.key, b.key) || b.revision - a.revision);
    return puts.filter(({ key }, at) => at === 0 || !equalBytes(key, (puts[at - 1] as Head).key));
  }
}
