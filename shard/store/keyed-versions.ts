import type { KeyBounds } from "#proto";
import type { Range } from "#storage";
import type { Budget } from "./budget.ts";
import { versionsRange } from "./owned-rows.ts";
import type { RowSource } from "./ranges.ts";
import { KeyedVersion } from "./saved-version.ts";
import { versionRow } from "./versions.ts";

/** Some versions of one key, and the direction in which to read them. Both commit times are inclusive. */
export interface Chain {
  /** Encoded. */
  readonly key: Uint8Array;
  readonly oldestMicros?: number;
  readonly newestMicros?: number;
  readonly isNewestFirst?: boolean;
}

/** The versions that a budget has allowed, and whether it has ended before their range did. */
export interface VersionPage<Saved> {
  readonly versions: readonly Saved[];
  readonly isCut: boolean;
}

/** The versions of one keyspace that have rows of their own. `VersionReader` adds those of the log. */
export class KeyedVersions {
  readonly #source: RowSource;
  readonly #keyspace: number;

  constructor(source: RowSource, keyspace: number) {
    this.#source = source;
    this.#keyspace = keyspace;
  }

  /** The first version of a chain, by one seek. */
  first(chain: Chain): KeyedVersion | undefined {
    const options = { limit: 1, reverse: chain.isNewestFirst === true };
    const [row, value] = this.#source.scan(this.#rangeOf(chain), options).rows;
    return row && value && new KeyedVersion(row, value);
  }

  ofChain(chain: Chain, budget: Budget): VersionPage<KeyedVersion> {
    return this.#read(this.#rangeOf(chain), budget, chain.isNewestFirst === true);
  }

  /** By key, and each key's oldest first. */
  ofKeys(keys: KeyBounds, budget: Budget): VersionPage<KeyedVersion> {
    return this.#read(versionsRange({ ...keys, keyspace: this.#keyspace }), budget, false);
  }

  #read(range: Range, budget: Budget, reverse: boolean): VersionPage<KeyedVersion> {
    const versions: KeyedVersion[] = [];
    const take = (row: Uint8Array, value: Uint8Array): void => {
      versions.push(new KeyedVersion(row, value));
    };
    return { versions, isCut: budget.walk(this.#source, range, take, reverse) !== undefined };
  }

  #rangeOf({ key, oldestMicros = 0, newestMicros = Number.POSITIVE_INFINITY }: Chain): Range {
    const start = versionRow(this.#keyspace, key, oldestMicros);
    return { family: "meta", start, end: versionRow(this.#keyspace, key, newestMicros + 1) };
  }
}
