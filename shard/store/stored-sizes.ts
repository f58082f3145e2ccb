/**
 * What the keys of a range occupy: their user rows and their versions. Keys are encoded keys.
 * @module
 */
import { compareBytes, encodedKeyOf, equalBytes, inRange, keyAfter, metaTags } from "#proto";
import type { Engine } from "#storage";
import { type KeySize, sampleLog } from "./log-sample.ts";
import { blocksRange, dataRange, type KeyRange, versionsRange } from "./owned-rows.ts";
import { keyOfSaved } from "./past-rows.ts";
import { VersionLog } from "./version-log.ts";

/** Each kind of row that counts, with the key of such a row. */
const liveRows = { rangeOf: dataRange, keyOf: encodedKeyOf };
const versionRows = { rangeOf: versionsRange, keyOf: keyOfSaved };
const selections = { live: [liveRows], versions: [versionRows], all: [liveRows, versionRows] };

export interface StoredSize {
  readonly bytes: number;
  /** Only keys that exist. */
  readonly keys: number;
  /** The part of `bytes` that is key history. */
  readonly versionBytes?: number;
  /** One key has all the rows, so its versions cannot be divided. */
  readonly isOneKey?: true;
}

/** What an estimate needs of a shard's key history. */
interface History {
  /** False saves the estimates of versions. */
  readonly hasVersions: boolean;
  readonly log: VersionLog;
}

export function estimateTotals(engine: Engine, shard: KeyRange, { hasVersions, log }: History): StoredSize {
  const live = engine.approximateSize(dataRange(shard));
  if (!hasVersions) return live;
  const keyedBytes = engine.approximateSize(versionsRange(shard)).bytes;
  const closedBytes = log.isEmpty ? 0 : engine.approximateSize(blocksRange(shard)).bytes;
  const versionBytes = log.sections.reduce(
    (sum, section) => sum + section.openBytes,
    keyedBytes + closedBytes,
  );
  return { keys: live.keys, bytes: live.bytes + versionBytes, versionBytes };
}

/** Like `estimateTotals`, and reads whether one key has all the rows. */
export function estimateSize(engine: Engine, shard: KeyRange, history: History): StoredSize {
  const size = estimateTotals(engine, shard, history);
  const rows = new StoredRows(engine, shard, "all");
  const first = history.hasVersions && size.keys <= 1 ? rows.edgeKey(shard, "first") : undefined;
  if (first === undefined) return size;
  const isOneKey = rows.edgeKey({ ...shard, start: keyAfter(first) }, "first") === undefined;
  return isOneKey ? { ...size, isOneKey } : size;
}

/** Estimates the versions of all shards of a node. */
export function allVersionBytes(engine: Engine): number {
  const bytesOf = (tag: number): number =>
    engine.approximateSize({ family: "meta", start: Uint8Array.of(tag), end: Uint8Array.of(tag + 1) }).bytes;
  const { shardVersions, shardVersionBlocks, shardVersionSections } = metaTags;
  return bytesOf(shardVersions) + bytesOf(shardVersionBlocks) + bytesOf(shardVersionSections);
}

/** The live keys of a range, from one of its ends. `finished` is false if the limits have left some out. */
export function liveKeysAt(
  engine: Engine,
  keys: KeyRange,
  edge: "first" | "last",
  limits: { readonly limit: number; readonly maxBytes: number },
): { readonly live: readonly Uint8Array[]; readonly finished: boolean } {
  const { rows, finished } = engine.scan(dataRange(keys), { ...limits, reverse: edge === "last" });
  const live = rows.filter((_, at) => at % 2 === 0).map((row) => Uint8Array.from(encodedKeyOf(row)));
  return { live, finished };
}

/** Measures the user rows of ranges within a shard, their versions, or both. */
export class StoredRows {
  readonly #engine: Engine;
  readonly #shard: KeyRange;
  readonly #counted: typeof selections.all;
  #logSample: readonly KeySize[] | undefined;

  constructor(engine: Engine, shard: KeyRange, selection: "live" | "versions" | "all") {
    this.#engine = engine;
    this.#shard = shard;
    this.#counted = selections[selection];
    if (selection === "live") this.#logSample = [];
  }

  /** An estimate. */
  bytes(keys: KeyRange): number {
    const loggedBytes = this.#logged(keys).reduce((sum, { bytes }) => sum + bytes, 0);
    return this.#counted.reduce(
      (sum, { rangeOf }) => sum + this.#engine.approximateSize(rangeOf(keys)).bytes,
      loggedBytes,
    );
  }

  #logged({ start, end }: KeyRange): KeySize[] {
    this.#logSample ??= sampleLog(this.#engine, new VersionLog().load(this.#engine, this.#shard));
    return this.#logSample.filter(({ key }) => inRange(key, start, end));
  }

  /** The stored size of every key of a range, in order; undefined if a kind of row exceeds the limits. */
  keySizes(
    keys: KeyRange,
    limits: { readonly limit: number; readonly maxBytes: number },
  ): readonly KeySize[] | undefined {
    const rowSizes: KeySize[] = [];
    for (const { rangeOf, keyOf } of this.#counted) {
      const { rows, finished } = this.#engine.scan(rangeOf(keys), limits);
      if (!finished) return undefined;
      for (let i = 0; i < rows.length; i += 2) {
        const row = rows[i] as Uint8Array;
        const value = rows[i + 1] as Uint8Array;
        rowSizes.push({ key: keyOf(row), bytes: row.length + value.length });
      }
    }
    rowSizes.push(...this.#logged(keys));
    const sizes: KeySize[] = [];
    for (const { key, bytes } of rowSizes.sort((a, b) => compareBytes(a.key, b.key))) {
      const last = sizes.at(-1);
      if (last === undefined || !equalBytes(last.key, key)) sizes.push({ key, bytes });
      else sizes[sizes.length - 1] = { key, bytes: last.bytes + bytes };
    }
    return sizes;
  }

  /** The first or last key of a range that has a row. A key with logged versions has a live or keyed one. */
  edgeKey(keys: KeyRange, edge: "first" | "last"): Uint8Array | undefined {
    if (keys.end.length > 0 && equalBytes(keys.start, keys.end)) return undefined;
    const found = this.#counted.flatMap(({ rangeOf, keyOf }) => {
      const [row] = this.#engine.scan(rangeOf(keys), { limit: 1, reverse: edge === "last" }).rows;
      return row === undefined ? [] : [keyOf(row).slice()];
    });
    return found.sort(compareBytes).at(edge === "first" ? 0 : -1);
  }
}
