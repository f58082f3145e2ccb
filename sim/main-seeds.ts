/**
 * The record of the seeds that caught the mutants last. It only orders a hunt's seeds, so a stale or missing
 * entry costs time and changes no result.
 * @module
 */
import { readFileSync, writeFileSync } from "node:fs";

/** By the name of the mutant. */
export type SeedRecord = ReadonlyMap<string, number>;

/** The record in the source tree. This program itself runs from `dist/`. */
export const recordUrl: URL = new URL("../../sim/mutants/seeds.json", import.meta.url);

/** @param warn - called if the file is missing or is no JSON object, in which case the record is empty */
export function readSeeds(file: URL, warn: (line: string) => void): SeedRecord {
  try {
    const entries = Object.entries<number>(JSON.parse(readFileSync(file, "utf8")));
    return new Map(entries.filter(([, seed]) => Number.isSafeInteger(seed) && seed > 0));
  } catch (error) {
    warn(`warning: every hunt starts at seed 1, because the recorded seeds cannot be read: ${error}`);
    return new Map();
  }
}

/**
 * Omits seed 1, at which a hunt starts anyway.
 * @param names - of all mutants. The entries of other names are dropped.
 */
export function writeSeeds(file: URL, record: SeedRecord, names: readonly string[]): void {
  const entries = names.toSorted().map((name) => [name, record.get(name) ?? 1] as const);
  const later = entries.filter(([, seed]) => seed !== 1);
  writeFileSync(file, `${JSON.stringify(Object.fromEntries(later), undefined, 2)}\n`);
}
