/**
 * Reads a range of a store in which some blocks are unreadable.
 * @module
 */
import { keyAfter } from "#proto";
import type { Range, Rows, ScanOptions } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { keyText } from "../rows/key-text.ts";
import { type Change, inOrder, overlaid, pageOf, rowsOf } from "../rows/merged-rows.ts";
import type { RowSource } from "./reading-engine.ts";

const manyRows: ScanOptions = { limit: 256, maxBytes: 2 ** 20 };
const oneRow: ScanOptions = { limit: 1 };
/** The end of a gap is searched among the keys that are at most this much longer than its start. */
const searchBytesMax = 256;
/** The same limit for the first search, which is kept short because each byte costs 16 scans. */
const searchBytesMin = 8;

export type BoundedRange = Range & { readonly end: Uint8Array };

/** Alternating keys and values, or a range in which RocksDB's rows cannot be read, with its error. */
export type Salvaged =
  { readonly rows: readonly Uint8Array[] } | { readonly gap: BoundedRange; readonly reason: string };

/**
 * Reads a range in key order, and continues after each damaged part.
 * @param changes - the journal's changes in the range. Those within a gap are yielded after it
 */
export function* salvageRange(base: RowSource, changes: Change[], range: BoundedRange): Generator<Salvaged> {
  const newer = inOrder(changes, false);
  let next = newer.next();
  /** Merges RocksDB's rows with the changes before `end`. */
  function* merge(rows: readonly Uint8Array[], end: Uint8Array): Generator<Salvaged> {
    const endText = keyText(end);
    const taken: Change[] = [];
    for (; next.done !== true && next.value.text < endText; next = newer.next()) taken.push(next.value);
    const page = pageOf(overlaid(rowsOf({ rows }), taken, false), { limit: Number.POSITIVE_INFINITY });
    if (page.rows.length > 0) yield { rows: page.rows };
  }
  for (let { start } = range; ;) {
    const rest = { ...range, start };
    let found = tryScan(base, rest, manyRows);
    if (found instanceof Error) found = tryScan(base, rest, oneRow);
    if (found instanceof Error) {
      start = firstReadable(base, rest);
      yield { gap: { ...rest, end: start }, reason: reasonOf(found) };
      yield* merge([], start);
      continue;
    }
    const last = found.rows.at(-2);
    if (last === undefined) return yield* merge([], range.end);
    start = keyAfter(last);
    yield* merge(found.rows, start);
  }
}

function tryScan(base: RowSource, range: Range, options: ScanOptions): Rows | StorageError {
  try {
    return base.scan(range, options);
  } catch (error) {
    if (StorageError.is(error, "read_failed")) return error;
    throw error;
  }
}

/** RocksDB's report. It names files by their paths in the shadow, which mean nothing to the operator. */
function reasonOf({ cause, message }: StorageError): string {
  const report = cause instanceof Error ? cause.message : message;
  return report.replace(/\S*\/(\d+\.(?:sst|blob))/g, "rocksdb/$1");
}

/** Finds where a scan succeeds again. */
function firstReadable(base: RowSource, range: BoundedRange): Uint8Array {
  const fails = (start: Uint8Array): boolean => tryScan(base, { ...range, start }, oneRow) instanceof Error;
  const { failing, readable } = searchKeys(range, searchBytesMin, fails);
  const isExact = fails(Buffer.concat([failing, Buffer.alloc(searchBytesMax, 0xff)]));
  return isExact ? readable : searchKeys(range, searchBytesMax, fails).readable;
}

/**
 * The keys in a damaged part are unknown, so this is an exponential search over all keys of one length, taken
 * as numbers. It returns two adjacent ones.
 */
function searchKeys(
  range: BoundedRange,
  moreBytes: number,
  fails: (start: Uint8Array) => boolean,
): { readonly failing: Uint8Array; readonly readable: Uint8Array } {
  const digits = 2 * (Math.max(range.start.length, range.end.length) + moreBytes);
  const numberOf = (key: Uint8Array): bigint =>
    BigInt(`0x${Buffer.from(key).toString("hex").padEnd(digits, "0")}`);
  const end = numberOf(range.end);
  const keyOf = (number: bigint): Uint8Array =>
    number >= end ? range.end : Buffer.from(number.toString(16).padStart(digits, "0"), "hex");
  let failing = numberOf(range.start) - 1n;
  let step = 1n;
  for (; fails(keyOf(failing + step)); step *= 2n) failing += step;
  for (step /= 2n; step > 0n; step /= 2n) if (fails(keyOf(failing + step))) failing += step;
  return { failing: keyOf(failing), readable: keyOf(failing + 1n) };
}
