import type { Engine, Range } from "../engine.ts";
import { countedRowsMax, countedSize } from "../rocks/counted-size.ts";
import { deletionsMax, type Memtable } from "./memtable.ts";
import { rowEnd, rowHeaderBytes } from "./rows.ts";
import { mayHaveStates } from "./state-keys.ts";

/** A range is as large as the base says where that is so many times what may be newer. */
const negligibleTimes = 16;
/** Where a range has more changes than these, what they replace is judged by so many of them. */
const comparedMax = 256;
/** Entries that are looked at to know what all weigh. */
const weighedMax = 16;

interface Size {
  readonly bytes: number;
  readonly keys: number;
}

/**
 * The size of a range, roughly: the base's guess, corrected by what is newer.
 * @param backlogBytes - what may not have reached the base weighs less, but for entries and states
 */
export function mergedSize(
  engine: Engine,
  base: Engine,
  memtable: Memtable,
  range: Range,
  backlogBytes: number,
): Size {
  const guess = base.approximateSize(range);
  const mayWaitLonger = range.family === "raft" || mayHaveStates(range);
  if (!mayWaitLonger && guess.bytes >= negligibleTimes * backlogBytes) return guess;
  const entries = range.family === "raft" ? entriesSize(memtable, range) : { bytes: 0, keys: 0 };
  const changes = memtable.ordinary(range);
  if (changes.length === 0) return { bytes: guess.bytes + entries.bytes, keys: guess.keys + entries.keys };
  const compared = spread(changes, comparedMax);
  const times = changes.length / compared.length;
  const replaced = base.getMany(
    range.family,
    compared.map(({ key }) => key),
  );
  let bytes = guess.bytes + entries.bytes;
  let keys = guess.keys + entries.keys;
  for (const [i, { text, value }] of compared.entries()) {
    const old = replaced[i];
    bytes += times * (sizeOf(text, value) - sizeOf(text, old));
    keys += times * ((value === undefined ? 0 : 1) - (old === undefined ? 0 : 1));
  }
  // What seems small, or much smaller than its changes, is counted. The count walks over the base's tombstones, so it
  // is done only for as many deletions as are hurried to the base: an idle node has fewer.
  const seemsSmall = times > 1 && keys < Math.max(countedRowsMax, changes.length / 8);
  if (seemsSmall && changes.filter(({ value }) => value === undefined).length > deletionsMax) {
    const { finished, ...counted } = countedSize(engine, range);
    if (finished) return counted;
  }
  return { bytes: Math.max(0, Math.round(bytes)), keys: Math.max(0, Math.round(keys)) };
}

function entriesSize({ logs, reader }: Memtable, range: Range): Size {
  const positions = [...logs.rows(range, false)].map(({ position }) => position);
  const weighed = spread(positions, weighedMax);
  let bytes = 0;
  for (const position of weighed) {
    const { page, at } = reader.find(position);
    bytes += rowEnd(page, at) - at - rowHeaderBytes;
  }
  const times = positions.length / Math.max(1, weighed.length);
  return { bytes: Math.round(times * bytes), keys: positions.length };
}

/** At most `max` of `all`, evenly spread. */
function spread<T>(all: readonly T[], max: number): readonly T[] {
  const step = Math.ceil(all.length / max);
  return step <= 1 ? all : all.filter((_, at) => at % step === 0);
}

function sizeOf(text: string, value: Uint8Array | undefined): number {
  return value === undefined ? 0 : text.length + value.length;
}
