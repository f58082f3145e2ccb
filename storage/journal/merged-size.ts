import type { Engine, Range, RangeSize } from "../contract/engine.ts";
import { missed } from "../contract/fetch.ts";
import { countedRowsMax, countedSize } from "../rows/counted-size.ts";
import { deletionsMax } from "./deletion-runs.ts";
import type { Memtable } from "./memtable.ts";
import { rowEnd, rowHeaderBytes } from "./rows.ts";
import { mayHaveStates } from "./state-keys.ts";

/** The base's estimate is used uncorrected if it is this many times the write-behind backlog. */
const negligibleTimes = 16;
/** With more changes than this, the rows that they replace are estimated from a sample of this size. */
const comparedMax = 256;
/** Log entries sampled to estimate their average size. */
const entrySamplesMax = 16;

/**
 * Estimates the size of a range: the base's estimate, corrected by the memtable.
 * @param backlogBytes - an upper bound on the rows that have not reached the base, except log entries and
 *   state rows
 */
export function mergedSize(
  engine: Engine,
  base: Engine,
  memtable: Memtable,
  range: Range,
  backlogBytes: number,
): RangeSize {
  const estimate = base.approximateSize(range);
  const mayWaitLonger = range.family === "raft" || mayHaveStates(range);
  if (!mayWaitLonger && estimate.bytes >= negligibleTimes * backlogBytes) return estimate;
  const entries = range.family === "raft" ? entriesSize(memtable, range) : { bytes: 0, keys: 0 };
  const changes = memtable.positions(range);
  if (changes.length === 0)
    return { bytes: estimate.bytes + entries.bytes, keys: estimate.keys + entries.keys };
  const compared = sample(changes, comparedMax).map((position) => memtable.changeAt(position));
  const scale = changes.length / compared.length;
  const rowFetch = base.fetches.begin();
  const meanBytes = estimate.bytes / Math.max(1, estimate.keys);
  let bytes = estimate.bytes + entries.bytes;
  let keys = estimate.keys + entries.keys;
  for (const { text, key, bytes: newBytes } of compared) {
    // A row that is not in memory has passed a Bloom filter, so it probably exists. It is not worth a fetch.
    const old = rowFetch.attempt(() => base.getMany(range.family, [key])[0]);
    bytes += scale * ((newBytes ?? 0) - (old === missed ? meanBytes : sizeOf(text, old)));
    keys += scale * ((newBytes === undefined ? 0 : 1) - (old === undefined ? 0 : 1));
  }
  // Count a range that seems small, or much smaller than its changes. A count walks over the base's
  // tombstones, so it runs only with more than `deletionsMax` pending deletes, which an idle node never has.
  const seemsSmall = scale > 1 && keys < Math.max(countedRowsMax, changes.length / 8);
  const isDelete = (position: number): boolean => memtable.changeAt(position).bytes === undefined;
  if (seemsSmall && changes.filter(isDelete).length > deletionsMax) {
    const { finished, ...counted } = countedSize(engine, range);
    if (finished) return counted;
  }
  return { bytes: Math.max(0, Math.round(bytes)), keys: Math.max(0, Math.round(keys)) };
}

function entriesSize({ logs, reader }: Memtable, range: Range): RangeSize {
  const entries = [...logs.rows(range, false)];
  const sampled = sample(entries, entrySamplesMax);
  let bytes = 0;
  for (const entry of sampled) {
    const { page, at } = reader.findEntry(entry);
    bytes += rowEnd(page, at) - at - rowHeaderBytes;
  }
  const scale = entries.length / Math.max(1, sampled.length);
  return { bytes: Math.round(scale * bytes), keys: entries.length };
}

/** Returns at most `max` evenly spaced elements. */
function sample<T>(all: readonly T[], max: number): readonly T[] {
  const step = Math.ceil(all.length / max);
  return step <= 1 ? all : all.filter((_, at) => at % step === 0);
}

function sizeOf(text: string, value: Uint8Array | undefined): number {
  return value === undefined ? 0 : text.length + value.length;
}
