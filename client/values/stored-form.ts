/**
 * Decides what a write through a schema stores (R98). That is the schema's input, because each read applies
 * the schema again, with its defaults and without the fields that it does not declare.
 * @module
 */
import { ignore } from "../arguments/check.ts";
import { reject, stringify } from "./json-text.ts";
import { isContainer, jsonFormOf, type Origin, traceOrigin } from "./origin.ts";
import { nameOf, type Patch, partAt, patched, removalsIn, textAt } from "./patches.ts";
import { applyNeutral, type Check, computedOf, hasPresentTime, outputWith, sameAs } from "./trials.ts";

/** The steps of a schema's codec that a write needs. */
export interface Writer {
  readonly check: Check;
  /** The caller's inverse of the schema, which returns JSON text. */
  readonly invert?: ((output: unknown) => string) | undefined;
}

export interface Writing {
  /** The wall time, if the caller may repeat the write under its own key, which needs the same bytes. */
  readonly repeatableMs?: number | undefined;
  /** The stored forms that the input has got back, in place of what a read has returned for them. */
  readonly untouched?: readonly Patch[];
}

interface Differences {
  /** They add the fields that only the output has, or that are null in the input. */
  readonly defaults: (Patch & { readonly text: string })[];
  /** They remove the fields that only the input has. */
  readonly removals: Patch[];
  /** The objects of the input that the output has in another form or place, if at all. */
  readonly converted: Patch[];
  /** The fields with a value for which the output has undefined. */
  readonly ignored: Patch["path"][];
}

/**
 * @param encoded - the schema's input
 * @returns the JSON text to store
 * @throws KvorumError `invalid_value` unless all reads of that text agree, and a write of their result would
 *   read the same again
 */
export async function storedFormOf(
  { check, invert }: Writer,
  encoded: string,
  { repeatableMs, untouched = [] }: Writing,
): Promise<string> {
  const output = await check(encoded);
  const stored = invert?.(output);
  const input: unknown = JSON.parse(encoded);
  if (stored === undefined ? isUnchanged(input, output) : stored === encoded) return encoded;
  const isSame = sameAs(output);
  const found: Differences = { defaults: [], removals: [], converted: [], ignored: [] };
  collect(traceOrigin(input, output, "", { part: ignore, element: ignore }), [], found);
  // `isSame` lets a time advance, so only its value shows a default such as `Date.now()`.
  if (
    repeatableMs !== undefined &&
    (found.defaults.some(({ text }) => hasPresentTime(text, repeatableMs)) || !isSame(await check(encoded)))
  )
    reject("a generated default cannot be repeated with idempotencyKey; set the field");
  if (stored !== undefined)
    return isSame(await check(stored))
      ? stored
      : reject("the option encode is not the inverse of the schema");
  const defaults = await storable(check, encoded, found.defaults);
  const completed = await applyNeutral(check, encoded, isSame, defaults);
  const outer = await applyNeutral(check, completed.encoded, isSame, found.removals);
  const left: unknown = JSON.parse(outer.encoded);
  if (isUnchanged(left, output)) return outer.encoded;
  if (!isSame(await check(outer.encoded)))
    reject("the schema gives another value for each read; compute random values outside it");
  const keptForms = untouched.map(({ path }) => ({ path, stored: partAt(left, path) }));
  // The positions of the forms do not fit an array that the schema sorts, which may need none.
  if ((await changesAgain(check, output, keptForms)) && ((await changesAgain(check, output, [])) ?? true))
    needsInverse();
  const kept = new Set(untouched.map(({ path }) => `${path}`));
  for (const path of found.ignored) if (!kept.has(`${path}`)) needsInverse(path);
  const nested = found.converted.filter(({ path }) => textAt(left, path) !== undefined).flatMap(removalsIn);
  return (await applyNeutral(check, outer.encoded, isSame, nested)).encoded;
}

/**
 * Whether a write of the output, with the patches, would be read as another value.
 * @returns undefined if that write would be rejected, which is safe
 */
async function changesAgain(
  check: Check,
  output: unknown,
  patches: readonly Patch[],
): Promise<boolean | undefined> {
  try {
    return !sameAs(output)(await check(stringify(patched(stringify(output, true), patches))));
  } catch {
    return undefined;
  }
}

/** @throws KvorumError `invalid_value` */
export function needsInverse(path?: Patch["path"]): never {
  return reject(
    `the schema changes its own output, so ${nameOf(path)} cannot be stored; pass its inverse as { encode }`,
  );
}

/** Whether the output has the JSON form of the input. It is cheap enough for every write. */
function isUnchanged(input: unknown, output: unknown): boolean {
  if (input === output) return true;
  const seen = jsonFormOf(output);
  if (!isContainer(input) || !isContainer(seen)) return input === seen;
  return (
    Object.keys(input).every(
      (field) => Object.hasOwn(seen, field) && isUnchanged(input[field], seen[field]),
    ) && Object.keys(seen).every((field) => seen[field] === undefined || Object.hasOwn(input, field))
  );
}

/** Omits the fields that the schema computes, which may be secrets, and the defaults that it transforms. */
async function storable(check: Check, encoded: string, added: Differences["defaults"]): Promise<Patch[]> {
  const computed = await computedOf(check, encoded, added);
  const defaults = added.filter((field) => !computed.has(field));
  const output = defaults.length < 2 ? undefined : await outputWith(check, encoded, defaults);
  return output === undefined ? defaults : defaults.filter(({ path, text }) => textAt(output, path) === text);
}

function collect(origin: Origin | undefined, path: Patch["path"], found: Differences): void {
  if (origin?.kind === "object") {
    for (const [field, stored] of origin.stripped) {
      found.removals.push({ path: [...path, field], stored: undefined });
      found.converted.push({ path: [...path, field], stored });
    }
    for (const [field, text] of origin.added)
      found.defaults.push({ path: [...path, field], stored: JSON.parse(text), text });
    for (const [field, child] of origin.fields) collect(child, [...path, field], found);
  } else if (origin?.kind === "array") {
    for (const [i, element] of origin.elements.entries()) collect(element.origin, [...path, i], found);
  } else if (origin?.stored === null && origin.text !== undefined) {
    found.defaults.push({ path, stored: JSON.parse(origin.text), text: origin.text });
  } else if (origin !== undefined) {
    found.converted.push({ path, stored: origin.stored });
    if (origin.isIgnored) found.ignored.push(path);
  }
}
