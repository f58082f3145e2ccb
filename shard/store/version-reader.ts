/**
 * Reads the versions of keys. Listings, the conditions of an undo, renewals and purges read them only here,
 * so none of them depends on where a version is stored.
 * @module
 */
import type { KeyBounds } from "#proto";
import type { Range, Rows, ScanOptions } from "#storage";
import type { Budget } from "./budget.ts";
import { versionsRange } from "./owned-rows.ts";
import { isSameKey, keyOfSaved, timeOfSaved } from "./past-rows.ts";
import type { RowBatch, RowSource } from "./ranges.ts";
import { decodeVersion, type Version, versionRow, withoutPrevious } from "./versions.ts";

/** Some versions of one key, and the direction in which to read them. Both commit times are inclusive. */
export interface Chain {
  /** Encoded. */
  readonly key: Uint8Array;
  readonly oldestMicros?: number;
  readonly newestMicros?: number;
  readonly isNewestFirst?: boolean;
}

/** A version that a reader has found. It decodes on demand, because a listing passes most by their time. */
export class SavedVersion {
  readonly micros: number;
  readonly #row: Uint8Array;
  readonly #value: Uint8Array;

  constructor(row: Uint8Array, value: Uint8Array) {
    this.micros = timeOfSaved(row);
    this.#row = row;
    this.#value = value;
  }

  /** @throws ProtocolError */
  encodedKey(): Uint8Array {
    return keyOfSaved(this.#row);
  }

  /** @throws ProtocolError */
  decode(): Version {
    return decodeVersion(this.#value);
  }

  hasKeyOf(other: SavedVersion): boolean {
    return isSameKey(this.#row, other.#row);
  }

  erase(batch: RowBatch): void {
    batch.delete("meta", this.#row);
  }

  /** Erases the row that the change replaced, and keeps the change. */
  erasePrevious(batch: RowBatch): void {
    batch.put("meta", this.#row, withoutPrevious(this.#value));
  }
}

type Visit = (saved: SavedVersion) => void;

/**
 * The versions of one keyspace. A walk charges each version to its budget, and returns the last one if the
 * budget ends first. The caller resumes at the next commit time, because a key has one version per time.
 */
export class VersionReader {
  readonly #source: RowSource;
  readonly #keyspace: number;

  constructor(source: RowSource, keyspace: number) {
    this.#source = source;
    this.#keyspace = keyspace;
  }

  /** The first version of a chain, by one seek. */
  first(chain: Chain): SavedVersion | undefined {
    const options = { limit: 1, reverse: chain.isNewestFirst === true };
    const [row, value] = this.#source.scan(this.#rangeOf(chain), options).rows;
    return row && value && new SavedVersion(row, value);
  }

  /** Visits the versions of one key. */
  walkChain(chain: Chain, budget: Budget, visit: Visit): SavedVersion | undefined {
    return this.#walk(this.#rangeOf(chain), budget, visit, chain.isNewestFirst === true);
  }

  /** Visits the versions of a range of encoded keys: by key, and each key's oldest first. */
  walkKeys(keys: KeyBounds, budget: Budget, visit: Visit): SavedVersion | undefined {
    return this.#walk(versionsRange({ ...keys, keyspace: this.#keyspace }), budget, visit, false);
  }

  /** The probe with which a walk over slots finds the next key that has versions, and reads ahead (R101). */
  readonly probe: {
    scan(keys: KeyBounds, options: ScanOptions): Rows;
    keyOf(row: Uint8Array): Uint8Array;
  } = {
    scan: (keys, options) => this.#source.scan(versionsRange({ ...keys, keyspace: this.#keyspace }), options),
    keyOf: keyOfSaved,
  };

  #walk(range: Range, budget: Budget, visit: Visit, reverse: boolean): SavedVersion | undefined {
    let last: SavedVersion | undefined;
    const visitRow = (row: Uint8Array, value: Uint8Array): void => {
      last = new SavedVersion(row, value);
      visit(last);
    };
    return budget.walk(this.#source, range, visitRow, reverse) && last;
  }

  #rangeOf({ key, oldestMicros = 0, newestMicros = Number.POSITIVE_INFINITY }: Chain): Range {
    const start = versionRow(this.#keyspace, key, oldestMicros);
    return { family: "meta", start, end: versionRow(this.#keyspace, key, newestMicros + 1) };
  }
}
