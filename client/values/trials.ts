/**
 * Finds out which changes of a JSON value a schema ignores. A Standard Schema can only validate, so each
 * change is tried.
 * @module
 */
import { classOf } from "../arguments/check.ts";
import { getOrCreate } from "../base/maps.ts";
import { reject, stringify } from "./json-text.ts";
import { jsonTextOf } from "./origin.ts";
import { type Patch, patched, textAt } from "./patches.ts";

/** The fields of one value that are tried one by one. Each costs a validation of the whole value. */
export const trialsMax = 64;

/** Validates a JSON text to write, and returns the schema's output for it. */
export type Check = (encoded: string) => Promise<unknown>;

export interface Trials {
  /** The text with the accepted patches. */
  readonly encoded: string;
  readonly rejected: readonly Patch[];
}

/** A value that no field of a schema expects. A field that accepts it with no effect is not read. */
const probe = { probe: true };

/** The times in a JSON text: ISO, or Unix seconds or milliseconds. */
const times = /\d{4}-\d\d-\d\dT[\d:.]+Z|\b[12]\d{9}(\d{3})?\b/g;

/** The most by which two readings of the clock differ within one write. */
const driftMsMax = 60_000;

function msOf(time: string): number {
  return Date.parse(time) || Number(time.padEnd(13, "0"));
}

function isShortlyBefore(time: string, laterMs: number): boolean {
  return Math.floor((laterMs - msOf(time)) / driftMsMax) === 0;
}

/** Whether a JSON text has a time that may be a reading of the clock, shortly before or after `nowMs`. */
export function hasPresentTime(text: string, nowMs: number): boolean | undefined {
  return text.match(times)?.some((time) => isShortlyBefore(time, nowMs + driftMsMax / 2));
}

/**
 * Whether two JSON texts are equal, except that the times of the later one may have advanced. A schema may
 * read the clock, and no outcome may depend on whether that ticks between two validations.
 */
export function isSameText(earlier = "", later = ""): boolean {
  if (earlier === later) return true;
  const after = later.match(times);
  const advanced = earlier.replace(times, (time) => {
    const next = after?.shift() ?? time;
    return isShortlyBefore(time, msOf(next)) ? next : time;
  });
  return advanced === later;
}

/** Tests whether a later output equals this one, also in the parts that JSON cannot represent. */
export function sameAs(output: unknown): (other: unknown) => boolean {
  const text = jsonTextOf(output, comparable);
  return (other) => isSameText(text, jsonTextOf(other, comparable));
}

function comparable(_: string, field: unknown): unknown {
  if (typeof field === "bigint") return `${field}`;
  return typeof field === "object" && /^(Map|Set)$/.test(classOf(field))
    ? [...(field as Set<unknown>)]
    : field;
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
    const probes = group.map(({ path }) => ({ path, stored: probe }));
    const output = await outputWith(check, encoded, probes);
    for (const field of group) if (isSameText(field.text, textAt(output, field.path))) computed.add(field);
  }
  return computed;
}

/**
 * Applies the patches with which the schema's output stays the same. A field is removed only if the schema
 * also ignores a probe there, because it may declare a field that its output does not show.
 * @throws KvorumError `invalid_value` if that takes more than `trialsMax` trials
 */
export async function applyNeutral(
  check: Check,
  encoded: string,
  isSame: (output: unknown) => boolean,
  patches: readonly Patch[],
): Promise<Trials> {
  async function tried(base: string, some: readonly Patch[]): Promise<string | undefined> {
    try {
      const candidate = stringify(patched(base, some));
      if (!isSame(await check(candidate))) return undefined;
      const probes = some.flatMap(({ path, stored }) =>
        stored === undefined ? { path, stored: probe } : [],
      );
      return probes.length === 0 || isSame(await outputWith(check, base, probes)) ? candidate : undefined;
    } catch {
      return undefined;
    }
  }
  const whole = patches.length === 0 ? encoded : await tried(encoded, patches);
  if (whole !== undefined) return { encoded: whole, rejected: [] };
  const fields = byField(patches);
  if (fields.length > trialsMax)
    reject(`the schema converts or strips more than ${trialsMax} fields; pass its inverse as { encode }`);
  const trials = { encoded, rejected: [] as Patch[] };
  for (const field of fields) {
    const candidate = await tried(trials.encoded, field);
    if (candidate === undefined) trials.rejected = trials.rejected.concat(field);
    else trials.encoded = candidate;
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
