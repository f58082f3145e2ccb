/**
 * The value that a read-modify-write writes is an output of its schema, but is stored as the schema's input.
 * This module keeps the parts that the caller has not changed from being changed by that (R98).
 * @module
 */
import { getOrCreate } from "../base/maps.ts";
import { stringify } from "./json-text.ts";
import { jsonTextOf } from "./origin.ts";
import { type Patch, type Patches, patched, textAt } from "./patches.ts";
import { needsInverse } from "./stored-form.ts";
import { byField, type Check, computedOf, isSameText, outputWith, trialsMax } from "./trials.ts";

type Form = Patches["forms"][number];

/**
 * Gives the stored form back to each untouched part that the schema would change again, reject or compute.
 * @returns the input for the schema, and the patches that it has got
 * @throws KvorumError `invalid_value` if an untouched element of an array, or a changed number, would change
 */
export async function keepUntouched(
  check: Check,
  encoded: string,
  { all, forms, changedNumbers }: Patches,
): Promise<{ readonly input: string; readonly applied: readonly Patch[] }> {
  // Rounding can hide from the check of a new number that the schema changes its own output.
  const earlier = changedNumbers.length === 0 ? undefined : await outputWith(check, encoded, changedNumbers);
  for (const { path, stored } of earlier === undefined ? [] : changedNumbers)
    if (!isSameText(`${stored}`, textAt(earlier, path))) needsInverse(path);
  if (forms.length === 0) return { input: encoded, applied: [] };
  const changed = new Set(await changedAgain(check, encoded, forms));
  const kept = stringify(patched(encoded, [...changed]));
  const added = forms.filter((form) => form.stored === undefined && !changed.has(form));
  const applied: Patch[] = [...changed, ...(await computedOf(check, kept, added))];
  const output = changed.size === 0 ? undefined : await outputWith(check, encoded, applied);
  let lost = output === undefined ? [] : missingIn(output, forms);
  // A field that the schema renames is stripped under one name, and added under another.
  const stripped = lost.length === 0 ? [] : all.filter((patch) => !("text" in patch));
  for (const sources of byField(stripped).slice(0, trialsMax)) {
    const stillLost = missingIn(await outputWith(check, encoded, [...applied, ...sources]), forms);
    if (stillLost.length >= lost.length) continue;
    applied.push(...sources);
    lost = stillLost;
  }
  const element = lost.find(isElement);
  if (element !== undefined) needsInverse(element.path);
  return { input: stringify(patched(encoded, applied)), applied };
}

/** The forms that a read of the caller's value would not return in their places. */
async function changedAgain(check: Check, encoded: string, forms: readonly Form[]): Promise<Form[]> {
  const plain = await outputWith(check, encoded, []);
  const changed = forms.filter(({ path, text }) => textAt(plain, path) !== text);
  const arrays = new Set(changed.filter(isElement).map(arrayOf));
  if (arrays.size === 0) return changed;
  // The elements of a sorted array may have each other's stored forms, so they get them together or not at
  // all.
  const fields = changed.filter((form) => !isElement(form));
  const elements = forms.filter((form) => isElement(form) && arrays.has(arrayOf(form)));
  const isKept = missingIn(await outputWith(check, encoded, [...fields, ...elements]), elements).length === 0;
  return isKept || missingIn(plain, elements).length > 0 ? [...fields, ...elements] : fields;
}

function arrayOf({ path }: Form): string {
  return JSON.stringify(path.slice(0, -1));
}

function isElement({ path }: Form): boolean {
  return typeof path.at(-1) === "number";
}

/** The forms whose text an output lacks. An element may be anywhere in its array, which a schema may sort. */
function missingIn(output: unknown, forms: readonly Form[]): Form[] {
  const arrays = new Map<string, Map<string | undefined, number>>();
  return forms.filter((form) => {
    const { path, text } = form;
    if (!isElement(form)) return textAt(output, path) !== text;
    const counts = getOrCreate(arrays, arrayOf(form), () => elementCounts(textAt(output, path.slice(0, -1))));
    const count = counts.get(text) ?? 0;
    counts.set(text, count - 1);
    return count <= 0;
  });
}

function elementCounts(arrayText = "[]"): Map<string | undefined, number> {
  const counts = new Map<string | undefined, number>();
  for (const text of [JSON.parse(arrayText)].flat().map((element) => jsonTextOf(element)))
    counts.set(text, (counts.get(text) ?? 0) + 1);
  return counts;
}
