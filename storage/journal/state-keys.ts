/**
 * Group state rows: the few rows that record a group's progress and are rewritten with each entry. The
 * classification affects only when a row is written to the base, never what is read or what survives a crash.
 * @module
 */
import { metaTags } from "#proto";
import type { Family, Range } from "../contract/engine.ts";

const stateTags: readonly number[] = [
  metaTags.hostApplied,
  metaTags.shardState,
  metaTags.shardVersionSections,
];

/** Whether the key in the `length` bytes at `at` belongs to a group state row. */
export function isStateKey(family: Family, bytes: Uint8Array, at: number, length: number): boolean {
  return family === "meta" && length > 0 && stateTags.includes(bytes[at] as number);
}

/** Whether the range may contain a group state row. */
export function mayHaveStates({ family, start, end }: Range): boolean {
  return family === "meta" && stateTags.some((tag) => (start[0] ?? 0) <= tag && tag <= (end?.[0] ?? tag));
}
