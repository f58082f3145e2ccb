/**
 * Finds out which changes of a JSON value a schema ignores. A Standard Schema can only validate, so each
 * change is tried.
 * @module
 */
import { getOrCreate } from "../base/maps.ts";
import { stringify } from "./json-text.ts";
import { jsonTextOf } from "./origin.ts";
import { type Patch, patched } from "./patches.ts";

/** The fields of one value that are tried one by one. Each costs a validation of the whole value. */
export const trialsMax = 64;

/** Validates a JSON text to write, and returns the schema's output for it. */
export type Check = (encoded: string) => Promise<unknown>;

export interface Trials {
  /** The text with the accepted patches. */
  readonly encoded: string;
  /** One patch of each field that was accepted, or rejected. */
  readonly accepted: readonly Patch[];
  readonly rejected: readonly Patch[];
  /** Some fields were not tried. */
  readonly isCut: boolean;
}

/**
 * Applies the patches with which the schema still gives `output`. Never throws.
 * @param output - undefined accepts every valid result
 */
export async function applyNeutral(
  check: Check,
  encoded: string,
  output: { readonly value: unknown } | undefined,
  patches: readonly Patch[],
): Promise<Trials> {
  const expected = output && jsonTextOf(output.value);
  async function tried(base: string, some: readonly Patch[]): Promise<string | undefined> {
    try {
      const candidate = stringify(patched(base, some));
      const result = await check(candidate);
      return output === undefined || jsonTextOf(result) === expected ? candidate : undefined;
    } catch {
      return undefined;
    }
  }
  const fields = byField(patches);
  const whole = fields.length === 0 ? encoded : await tried(encoded, patches);
  if (whole !== undefined)
    return {
      encoded: whole,
      accepted: fields.flatMap((field) => field.slice(0, 1)),
      rejected: [],
      isCut: false,
    };
  const trials = {
    encoded,
    accepted: [] as Patch[],
    rejected: [] as Patch[],
    isCut: fields.length > trialsMax,
  };
  for (const field of fields.slice(0, trialsMax)) {
    const candidate = await tried(trials.encoded, field);
    trials[candidate === undefined ? "rejected" : "accepted"].push(...field.slice(0, 1));
    trials.encoded = candidate ?? trials.encoded;
  }
  return trials;
}

/** Groups the patches by depth and name, so that one field of all elements of an array takes one trial. */
function byField(patches: readonly Patch[]): Patch[][] {
  const fields = new Map<string, Patch[]>();
  for (const patch of patches) {
    const field = `${patch.path.length} ${patch.path.findLast((part) => typeof part === "string")}`;
    getOrCreate(fields, field, () => []).push(patch);
  }
  return [...fields.values()];
}
