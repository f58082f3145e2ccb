/**
 * Decides what a write through a schema stores (R98). That is the schema's input, because each read applies
 * the schema again, but with its defaults, and with a warning or without the fields that it strips.
 * @module
 */
import { ignore, type Warn } from "../arguments/check.ts";
import { jsonTextOf, type Origin, strippedField, traceOrigin } from "./origin.ts";
import { nameOf, type Patch, patched, textAt } from "./patches.ts";
import { applyNeutral, type Check } from "./trials.ts";

interface Differences {
  /** They add the fields that only the output has. */
  readonly defaults: Patch[];
  /** They remove the fields that only the input has. */
  readonly removals: Patch[];
}

/**
 * @returns the JSON text to store
 * @throws what `check` throws
 */
export async function storedFormOf(
  { check, dropsUnknown }: { readonly check: Check; readonly dropsUnknown?: boolean },
  encoded: string,
  warn: Warn | undefined,
): Promise<string> {
  const output = { value: await check(encoded) };
  const input: unknown = JSON.parse(encoded);
  if ((strippedField(input, output.value) ?? strippedField(output.value, input)) === undefined)
    return encoded;
  const differences: Differences = { defaults: [], removals: [] };
  collect(traceOrigin(input, output.value, "", { part: ignore, element: ignore }), [], differences);
  const fixed = await applyNeutral(
    check,
    encoded,
    output,
    await storable(check, encoded, differences.defaults),
  );
  const isStable = jsonTextOf(await check(fixed.encoded)) === jsonTextOf(output.value);
  if (!isStable)
    warn?.("the schema gives another value for each read; set its random or current values yourself");
  const cleaned = await applyNeutral(
    check,
    fixed.encoded,
    isStable ? output : undefined,
    differences.removals,
  );
  if (dropsUnknown) return cleaned.encoded;
  for (const { path } of cleaned.accepted)
    warn?.(
      `a write stores data in ${nameOf(path)} that the schema strips from every read. Remove it, or pass ` +
        '{ unknownFields: "drop" } to json',
    );
  return fixed.encoded;
}

/** Omits the defaults that the schema transforms, so that they spoil the trial of no other. */
async function storable(
  check: Check,
  encoded: string,
  defaults: readonly Patch[],
): Promise<readonly Patch[]> {
  if (defaults.length < 2) return defaults;
  const output = await check(JSON.stringify(patched(encoded, defaults))).catch(ignore);
  if (output === undefined) return defaults;
  return defaults.filter(({ path, stored }) => textAt(output, path) === jsonTextOf(stored));
}

function collect(origin: Origin | undefined, path: Patch["path"], found: Differences): void {
  if (origin?.kind === "object") {
    for (const [field] of origin.stripped) found.removals.push({ path: [...path, field], stored: undefined });
    for (const [field, text] of origin.added)
      found.defaults.push({ path: [...path, field], stored: JSON.parse(text) });
    for (const [field, child] of origin.fields) collect(child, [...path, field], found);
  } else if (origin?.kind === "array") {
    for (const [i, element] of origin.elements.entries()) collect(element.origin, [...path, i], found);
  } else if (origin?.text !== undefined && Array.isArray(origin.stored)) {
    // The elements of a sorted or filtered array cannot be traced, so only its output is free of their
    // fields.
    const seen: unknown = JSON.parse(origin.text);
    const hasFields = origin.stored.some((element) => typeof element === "object");
    if (hasFields && strippedField(origin.stored, seen) !== undefined)
      found.removals.push({ path, stored: seen });
  }
}
