/**
 * Finds out which changes of a JSON value a schema ignores. A Standard Schema can only validate, so each
 * change is tried.
 * @module
 */
import { getOrCreate } from "../base/maps.ts";
import { stringify } from "./json-text.ts";
import { jsonTextOf } from "./origin.ts";
import { type Patch, patched, textAt } from "./patches.ts";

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

/** Tests whether an output of the schema equals this one. */
export function sameAs(output: unknown): (other: unknown) => boolean {
  const text = jsonTextOf(output);
  return (other) => jsonTextOf(other) === text;
}

/** The schema's output for a text with patches; undefined if that is invalid. Never throws. */
export async function outputWith(check: Check, encoded: string, patches: readonly Patch[]): Promise<unknown> {
  try {
    return await check(stringify(patched(encoded, patches)));
  } catch {
    return undefined;
  }
}

/**
 * Selects the fields that the schema computes whatever its input has there, unlike a default.
 * @param added - fields of the schema's output for `encoded`, with their JSON
 */
export async function computedOf<Field extends Patch & { readonly text: string | undefined }>(
  check: Check,
  encoded: string,
  added: readonly Field[],
): Promise<Set<Field>> {
  const computed = new Set<Field>();
  for (const group of byField(added).slice(0, trialsMax)) {
    const probes = group.map(({ path }) => ({ path, stored: { probe: true } }));
    const output = await outputWith(check, encoded, probes);
    for (const field of group) if (textAt(output, field.path) === field.text) computed.add(field);
  }
  return computed;
}

/** Applies the patches with which the schema's output stays the same. Never throws. */
export async function applyNeutral(
  check: Check,
  encoded: string,
  isSame: (output: unknown) => boolean,
  patches: readonly Patch[],
): Promise<Trials> {
  async function tried(base: string, some: readonly Patch[]): Promise<string | undefined> {
    try {
      const candidate = stringify(patched(base, some));
      return isSame(await check(candidate)) ? candidate : undefined;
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
export function byField<P extends Patch>(patches: readonly P[]): P[][] {
  const fields = new Map<string, P[]>();
  for (const patch of patches) {
    const field = `${patch.path.length} ${patch.path.findLast((part) => typeof part === "string")}`;
    getOrCreate(fields, field, () => []).push(patch);
  }
  return [...fields.values()];
}
