/**
 * Reads what is left of a damaged store. It writes no row, because RocksDB may accept none.
 * @module
 */
import { join } from "node:path";
import { keyAfter } from "#proto";
import type { Engine, Family, Range, Rows, ScanOptions } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import { isDamage } from "../errors.ts";
import { openJournalFiles } from "../journal/node-files.ts";
import { recoverJournal } from "../journal/recovery.ts";
import { addRowTo, familyOf, kindAt } from "../journal/rows.ts";
import { lockDirectory } from "../rocks/directory-lock.ts";
import { openRocks, type RocksOptions } from "../rocks/rocks.ts";
import { OverlayBatch } from "../rows/overlay.ts";
import { checkFormat } from "./data-directory.ts";

const manyRows: ScanOptions = { limit: 256, maxBytes: 2 ** 20 };
const oneRow: ScanOptions = { limit: 1 };
/** The end of a gap is searched among the keys that are at most this much longer than its start. */
const searchBytes = 256;

type Bounded = Range & { readonly end: Uint8Array };

/** Alternating keys and values, or a range whose rows cannot be read. */
export type Salvaged = { readonly rows: readonly Uint8Array[] } | { readonly gap: Bounded };

/** The rows of RocksDB, under those of the journal. Only `get` and `scan` see both. */
class SalvageEngine extends EngineWrapper {
  readonly journaled: OverlayBatch = new OverlayBatch(this.inner);

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.journaled.get(family, key);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    return this.journaled.scan(range, options);
  }
}

/** @throws StorageError if the store cannot be opened */
export async function withDamagedStore<T>(
  dir: string,
  options: RocksOptions,
  read: (engine: Engine) => Promise<T>,
): Promise<T> {
  await checkFormat(dir);
  const unlock = lockDirectory(dir);
  try {
    const engine = new SalvageEngine(openRocks(dir, options));
    try {
      await replayInto(engine.journaled, dir);
      return await read(engine);
    } finally {
      await closeDespiteDamage(engine);
    }
  } finally {
    unlock();
  }
}

/** Log entries stay in the journal after the other rows of their file have reached the base. */
async function replayInto(batch: OverlayBatch, dir: string): Promise<void> {
  const files = await openJournalFiles(join(dir, "journal"));
  try {
    recoverJournal(files, (page, at, _position, inBase) => {
      if (!inBase || familyOf(kindAt(page, at)) === "raft") addRowTo(batch, page, at);
    });
  } finally {
    files.close(() => {});
  }
}

/** A damaged store may fail its last flush. */
export async function closeDespiteDamage(engine: Engine): Promise<void> {
  await engine.close().catch((error: unknown) => {
    if (!isDamage(error)) throw error;
  });
}

/** Reads a range in key order, and continues after each damaged part. */
export function* salvageRange(engine: Engine, range: Bounded): Generator<Salvaged> {
  for (let { start } = range; ; ) {
    const rest = { ...range, start };
    const found = tryScan(engine, rest, manyRows) ?? tryScan(engine, rest, oneRow);
    if (found === undefined) {
      start = firstReadable(engine, rest);
      yield { gap: { ...rest, end: start } };
      continue;
    }
    const last = found.rows.at(-2);
    if (last === undefined) return;
    yield found;
    start = keyAfter(last);
  }
}

function tryScan(engine: Engine, range: Range, options: ScanOptions): Rows | undefined {
  try {
    return engine.scan(range, options);
  } catch (error) {
    if (isDamage(error)) return undefined;
    throw error;
  }
}

/**
 * Finds where a scan succeeds again. The keys in the damaged part are unknown, so this is an exponential
 * search over all keys, taken as numbers.
 */
function firstReadable(engine: Engine, range: Bounded): Uint8Array {
  const digits = 2 * (Math.max(range.start.length, range.end.length) + searchBytes);
  const numberOf = (key: Uint8Array): bigint =>
    BigInt(`0x${Buffer.from(key).toString("hex").padEnd(digits, "0")}`);
  const end = numberOf(range.end);
  const keyOf = (number: bigint): Uint8Array =>
    number >= end ? range.end : Buffer.from(number.toString(16).padStart(digits, "0"), "hex");
  const fails = (number: bigint): boolean =>
    tryScan(engine, { ...range, start: keyOf(number) }, oneRow) === undefined;
  let failing = numberOf(range.start) - 1n;
  let step = 1n;
  for (; fails(failing + step); step *= 2n) failing += step;
  for (step /= 2n; step > 0n; step /= 2n) if (fails(failing + step)) failing += step;
  return keyOf(failing + 1n);
}
