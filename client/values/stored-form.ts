/**
 * Decides what a write through a schema stores (R98). That is the schema's input, because each read applies
 * the schema again, but with its defaults, and with a warning or without the fields that it strips.
 * @module
 */
import { ignore, type Warn } from "../arguments/check.ts";
import { isContainer, jsonFormOf, type Origin, traceOrigin } from "./origin.ts";
import { nameOf, type Patch, textAt } from "./patches.ts";
import { applyNeutral, type Check, computedOf, outputWith, sameAs, trialsMax } from "./trials.ts";

interface Differences {
  /** They add the fields that only the output has, or that are null in the input. */
  readonly defaults: (Patch & { readonly text: string })[];
  /** They remove the fields that only the input has. */
  readonly removals: Patch[];
  /** The objects of the input that the output has in another form or place, if at all. */
  readonly converted: Patch[];
}

export interface Writing {
  readonly warn?: Warn | undefined;
  /** The caller may repeat the write under its own idempotency key, which needs the same bytes. */
  readonly isRepeatable?: boolean | undefined;
}

/**
 * @returns the JSON text to store
 * @throws what `check` throws
 */
export async function storedFormOf(
  { check, dropsUnknown }: { readonly check: Check; readonly dropsUnknown?: boolean },
  encoded: string,
  { warn, isRepeatable }: Writing,
): Promise<string> {
  const output = await check(encoded);
  const input: unknown = JSON.parse(encoded);
  if (hasSameFields(input, output)) return encoded;
  const found: Differences = { defaults: [], removals: [], converted: [] };
  collect(traceOrigin(input, output, "", { part: ignore, element: ignore }), [], found);
  const defaults = isRepeatable ? [] : await storable(check, encoded, found.defaults);
  const fixed = (await applyNeutral(check, encoded, sameAs(output), defaults)).encoded;
  const again = await check(fixed);
  if (!sameAs(output)(again))
    warn?.("the schema gives another value for each read; set its random or current values yourself");
  const isSame = (other: unknown): boolean => agreesWhereStable(output, again, other);
  const outer = await applyNeutral(check, fixed, isSame, found.removals);
  const left: unknown = JSON.parse(outer.encoded);
  const nested = found.converted.filter(({ path }) => textAt(left, path) !== undefined).flatMap(removalsIn);
  const inner = await applyNeutral(check, outer.encoded, isSame, nested);
  if (outer.isCut || inner.isCut)
    warn?.(
      `a write checks at most ${trialsMax} fields that its schema renames or strips, and stores the others`,
    );
  if (dropsUnknown) return inner.encoded;
  for (const { path } of [...outer.accepted, ...inner.accepted])
    warn?.(
      `a write stores data in ${nameOf(path)} that the schema strips from every read. Remove it, or pass ` +
        '{ unknownFields: "drop" } to json',
    );
  return fixed;
}

/** Cheap enough for every write. */
function hasSameFields(input: unknown, output: unknown): boolean {
  if (input === output) return true;
  if (!isContainer(input)) return input !== null;
  const seen = jsonFormOf(output);
  if (!isContainer(seen)) return false;
  const fields = Object.keys(input);
  return (
    fields.every((field) => Object.hasOwn(seen, field) && hasSameFields(input[field], seen[field])) &&
    Object.keys(seen).every((field) => seen[field] === undefined || Object.hasOwn(input, field))
  );
}

/** Whether `other` equals two outputs for one input, apart from the parts in which those differ. */
function agreesWhereStable(first: unknown, second: unknown, other: unknown): boolean {
  if (sameAs(first)(second)) return sameAs(first)(other);
  if (!isContainer(first) || !isContainer(second) || jsonFormOf(first) !== first) return true;
  if (!isContainer(other)) return false;
  return Object.keys(first).every((field) => agreesWhereStable(first[field], second[field], other[field]));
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
  } else if (origin !== undefined) found.converted.push({ path, stored: origin.stored });
}

/** A removal for each field of a part, at any depth, the outer ones first. */
function removalsIn({ path, stored }: Patch): Patch[] {
  if (!isContainer(stored)) return [];
  const isArray = Array.isArray(stored);
  return Object.entries(stored).flatMap(([field, child]) => {
    const own = [...path, isArray ? Number(field) : field];
    return [
      ...(isArray ? [] : [{ path: own, stored: undefined }]),
      ...removalsIn({ path: own, stored: child }),
    ];
  });
}
