/** The keys and values of the benchmarks with large data. @module */
import { createHash } from "node:crypto";
import type { Random } from "#runtime";

export const recordPrefix = "ycsb/usertable/customer-record/";
export const recordsMax = 900_000_000;

/** A key of 40 bytes. Keys sort by their numbers. */
export function recordKey(record: number): string {
  return recordPrefix + String(record).padStart(9, "0");
}

export function recordBytes(valueBytes: number): number {
  return recordKey(0).length + valueBytes;
}

/** Values are parts of one random text. It is so long that the values of a block rarely overlap. */
const offsets = 4 * 2 ** 20;

/** @returns a function that draws a value of random base64 characters */
export function valueSource(valueBytes: number): (random: Random) => string {
  const text = createHash("shake128", { outputLength: offsets + valueBytes }).digest("base64");
  return (random) => {
    const start = random.below(offsets);
    return text.slice(start, start + valueBytes);
  };
}
