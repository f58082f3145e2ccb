/**
 * Compares values by their structure. A Standard Schema can only validate, so its input and its output are
 * all that the client knows of it.
 * @module
 */
import { classOf, type Fields, isObject } from "../arguments/check.ts";

export type Path = readonly (string | number)[];

export function isContainer(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

/** What `JSON.stringify` sees of a value. */
export function jsonFormOf(value: unknown): unknown {
  return isContainer(value) && typeof value["toJSON"] === "function" ? value["toJSON"]() : value;
}

/** A deep copy of what `JSON.stringify` sees, which keeps the fields that are undefined. */
export function jsonCopyOf(given: unknown): unknown {
  const value = jsonFormOf(given);
  if (Array.isArray(value)) return value.map(jsonCopyOf);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([field, part]) => [field, jsonCopyOf(part)]));
}

export function partAt(value: unknown, path: Path): unknown {
  let part = value;
  for (const step of path) {
    const form = jsonFormOf(part);
    part = isContainer(form) && Object.hasOwn(form, step) ? form[step] : undefined;
  }
  return part;
}

/**
 * A text that two values share if they are equal, also in the types that JSON lacks. The order of fields does
 * not count, nor does a field that is undefined.
 */
export function contentsOf(value: unknown): string {
  const form = jsonFormOf(value);
  const kind = classOf(value);
  if (!isContainer(form)) return `${kind} ${JSON.stringify(String(form))}`;
  if (isIterable(form)) return `${kind} [${Array.from(form, contentsOf)}]`;
  const fields = Object.entries(form)
    .filter(([, part]) => part !== undefined)
    .map(([field, part]) => `${JSON.stringify(field)}: ${contentsOf(part)}`);
  return `${kind} {${fields.sort()}}`;
}

function isIterable(value: object): value is Iterable<unknown> {
  return Symbol.iterator in value;
}

export interface Pairs {
  /** The position in the input of each element of the output. */
  readonly sources: readonly number[];
  /** False if an element has no source, or several possible ones. */
  readonly isCertain: boolean;
}

/**
 * Pairs the elements of an array before and after a conversion, which may have filtered, sorted and changed
 * them. The fields whose values it has preserved identify an element, and equal elements keep their order.
 */
export function pairElements(input: readonly unknown[], output: readonly unknown[]): Pairs {
  const preserved = scalarPaths(input[0], output[0], []).filter((path) => isPreserved(input, output, path));
  const keyOf = (element: unknown): string => preserved.map((path) => scalarAt(element, path)).join();
  const unpaired = Map.groupBy([...input.keys()].reverse(), (i) => keyOf(input[i]));
  const groups = output.map((element) => unpaired.get(keyOf(element)));
  const sources = groups.map((group) => group?.pop());
  return {
    sources: sources.map((source, i) => source ?? i),
    isCertain: !sources.includes(undefined) && groups.every((group) => group?.length === 0),
  };
}

/** The paths of the fields that both values have, through nested objects. */
function scalarPaths(first: unknown, second: unknown, path: Path): Path[] {
  if (first === second || !isObject(first) || !isObject(second)) return [path];
  return Object.keys(second).flatMap((field) => scalarPaths(first[field], second[field], [...path, field]));
}

function scalarAt(element: unknown, path: Path): string {
  const form = jsonFormOf(partAt(element, path));
  return isContainer(form) ? "" : contentsOf(form);
}

/** Whether each value at `path` of an element occurs in the output at most as often as in the input. */
function isPreserved(input: readonly unknown[], output: readonly unknown[], path: Path): boolean {
  const unused = Map.groupBy(input.keys(), (i) => scalarAt(input[i], path));
  return output.every((element) => unused.get(scalarAt(element, path))?.pop() !== undefined);
}
