/**
 * States: the few rows in which a group says how far it is, written anew with each of its entries. Which rows count as
 * such decides when they go to the base, never what is read or survives.
 * @module
 */
import { metaTags } from "#proto";
import type { Family, Range } from "../engine.ts";

const stateTags: readonly number[] = [metaTags.hostApplied, metaTags.shardState];

/** Of the key of `length` bytes from `at` on. */
export function isStateKey(family: Family, bytes: Uint8Array, at: number, length: number): boolean {
  return family === "meta" && length > 0 && stateTags.includes(bytes[at] as number);
}

/** Whether a state may lie in the range. */
export function mayHaveStates({ family, start, end }: Range): boolean {
  return family === "meta" && stateTags.some((tag) => (start[0] ?? 0) <= tag && tag <= (end?.[0] ?? tag));
}
