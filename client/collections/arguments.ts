/**
 * What each parameter of a collection accepts (R66).
 * @module
 */
import * as a from "../arguments/arguments.ts";
import {
  type Check,
  fields,
  is,
  isObject,
  mismatch,
  optional,
  rangeFields,
  type Signature,
} from "../arguments/check.ts";
import { badParameter } from "../base/errors.ts";
import { isWellFormed } from "../values/bytes.ts";
import { tupleOf } from "../values/tuple.ts";

const isText = (given: unknown): given is string =>
  typeof given === "string" && given !== "" && isWellFormed(given);
const key = is("text", isText);

const index = fields(
  { by: a.callback, each: a.callback, unique: a.flag, pending: a.flag },
  (known, _, name, warn) => {
    if (known["each"] === undefined) a.callback(known["by"], `${name}.by`, warn);
    else if (known["by"] !== undefined) throw badParameter(`${name} needs by or each, not both`);
  },
);

/** Converts the indexes to a map. */
const indexes: Check = (given, name, warn) =>
  isObject(given)
    ? new Map(
        Object.keys(given).map((one) => [
          key(one, `a name in ${name}`, warn),
          index(given[one], `${name}.${one}`, warn),
        ]),
      )
    : mismatch(name, "an object", given);

/** The parameters of `View.collection`. `!` ends the name in every key, so collections cannot overlap. */
export const collectionSignature: Signature = {
  name: is('text without "!"', (given) => isText(given) && !given.includes("!")),
  options: optional(fields({ codec: a.codec, indexes })),
};

/**
 * The name of a collection that is opened through a view. A tuple's prefix has `!`, so the whole name may.
 * @throws KvorumError `bad_parameter` if its keys would be among those of another collection
 */
export function nameInView(viewPrefix: string, name: string): string {
  const whole = viewPrefix + name;
  if (/!(records|lists|index)\//.test(whole))
    throw badParameter(
      `collection: ${JSON.stringify(whole)} lies inside another collection; use another prefix`,
    );
  return whole;
}

/** Converts an index value to the start of the entries that have exactly this value. */
const exactValue: Check = (value, name) => `${tupleOf(value, name)}!`;

/** Converts an `IndexRange` to a `Range` of entries, without the index's prefix. */
const range = rangeFields(
  {
    key: exactValue,
    // Without its terminator, a string is the prefix of all that start with it.
    prefix: (value, name) => tupleOf(value, name).slice(0, typeof value === "string" ? -1 : undefined),
    start: tupleOf,
    end: tupleOf,
  },
  (known, given, name) => {
    const [field, surplus] = ["key", "prefix"].filter((one) => one in given);
    if (field === undefined) return;
    // An undefined one would select every record.
    if (surplus || !known[field]) throw badParameter(`${name} needs a defined key or prefix, not both`);
    known["prefix"] = known[field];
    delete known["key"];
  },
);

/** The methods of a collection and its indexes, in a client or in a transaction. */
export interface Checks {
  readonly writes: Readonly<Record<string, Signature>>;
  readonly index: a.Methods;
}

function checksOf({ throwing, rejecting }: a.Methods, options: Check, scan: Signature = {}): Checks {
  return {
    writes: {
      put: { key, value: a.value, options },
      update: { key, change: a.callback, options },
      delete: { key, options },
    },
    index: {
      throwing: { scan: { ...throwing["scan"], range, ...scan } },
      rejecting: {
        get: { value: exactValue, options },
        ...(rejecting["count"] && { count: { ...rejecting["count"], range } }),
      },
    },
  };
}

export const clientChecks: Checks = checksOf(a.keysMethods, a.callOptions, { options: a.flatScanOptions });
export const txChecks: Checks = checksOf(a.txMethods, a.writing({}));

/**
 * Each step of these methods is a call of its own, so the steps cannot share an idempotency key. No undo
 * reverts them, so they have no action (R99).
 */
const { action: _, ...step } = a.callOfMany;

/** @param name - checks the name of a declared index */
export function maintenanceMethods(name: Check): Readonly<Record<string, Signature>> {
  return {
    buildIndex: { name, options: a.writing({ ...step, dryRun: a.dryRun }) },
    dropIndex: { name: key, options: a.writing(step) },
    checkIndexes: { options: a.writing({ ...step, repair: a.flag }) },
  };
}
