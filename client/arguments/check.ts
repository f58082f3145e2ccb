/**
 * Checks arguments at run time, because types do not protect JavaScript or `any` (R66, ADR 38). This file is
 * the mechanism; `arguments.ts` has the tables.
 * @module
 */

import { badParameter } from "../base/errors.ts";
import { type Client, handlesOf } from "../base/handles.ts";
import { getOrCreate } from "../base/maps.ts";
import { onOutage } from "../base/outage.ts";

/** Reports an argument that is accepted although it is probably a mistake. */
export type Warn = (message: string, isEvent?: boolean) => void;

/**
 * @param name - the method and the argument, for messages
 * @returns the value in the form that its type declares
 * @throws KvorumError `bad_parameter`
 */
export type Check = (value: unknown, name: string, warn: Warn) => unknown;

export type Fields = Record<string | symbol, unknown>;

/** A check for each field of `T`, so that the compiler rejects a table that misses one. */
export type Table<T> = { readonly [Name in keyof T]-?: Check };

/** The checks of a method's parameters, in their order. */
export type Signature = Readonly<Record<string, Check>>;

/** Bounds the memory of a program whose mistakes have generated names. */
const warningsMax = 100;
const reported = new WeakMap<Warn, Set<string>>();

/**
 * Passes each message to `warn` once, however many clients share that function. An event, such as a failed
 * job, is always passed on, and does not count towards the limit.
 */
export function once(warn: Warn): Warn {
  const seen = getOrCreate(reported, warn, () => new Set());
  return (message, isEvent) => {
    if (isEvent) return warn(message);
    if (seen.has(message) || seen.size >= warningsMax) return;
    seen.add(message);
    warn(message);
  };
}

/** The name of a built-in class. Unlike `instanceof`, it also holds across realms, as under Jest. */
export function classOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Names the type of a value. It never shows a string, which may be a secret. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  if (value === "") return "an empty string";
  const kind = classOf(value).replace(
    /^(Array|BigInt|Boolean|Function|Number|Object|String|Symbol)$/,
    (own) => own.toLowerCase(),
  );
  return `${/^[aeio]/i.test(kind) ? "an" : "a"} ${kind}`;
}

/** @throws KvorumError `bad_parameter` */
export function mismatch(name: string, expected: string, value: unknown): never {
  const isShown = typeof value === "number" || typeof value === "boolean";
  const given = isShown ? value : kindOf(value).replace("a string", "the given string");
  throw badParameter(`${name} must be ${expected}, not ${given}`);
}

/**
 * @param convert - returns the meaning of a value of a wrong type that has only one, or else undefined
 */
export function is(
  expected: string,
  isValid: (value: unknown) => boolean,
  convert?: (value: unknown) => unknown,
): Check {
  return (value, name, warn) => {
    if (isValid(value)) return value;
    const converted = convert?.(value);
    if (converted === undefined || !isValid(converted)) mismatch(name, expected, value);
    warn(`${name} should be ${expected}, not ${kindOf(value)}`);
    return converted;
  };
}

/** Checks an option whose default is safe: an invalid value is ignored with a warning. */
export function lenient(expected: string, isValid: (value: unknown) => boolean): Check {
  return (value, name, warn) =>
    isValid(value) ? value : void warn(`${name} is ignored: it should be ${expected}`);
}

export function optional(check: Check): Check {
  return (value, name, warn) => (value === undefined ? value : check(value, name, warn));
}

/** Checks an option that other APIs let callers omit with null. */
export function nullable(check: Check): Check {
  return (value, name, warn) => (value === null ? undefined : check(value, name, warn));
}

export function listOf(check: Check): Check {
  return (value, name, warn) =>
    Array.isArray(value)
      ? Array.from(value, (item, i) => check(item, `${name}[${i}]`, warn))
      : mismatch(name, "an array", value);
}

type Rule = (known: Fields, given: Fields, name: string, warn: Warn) => void;

/**
 * Checks an object. Its result is a copy with only the fields that are not undefined. An unknown field is an
 * error, unless it is undefined.
 * @param rule - checks the fields together. `given` still has those that are undefined.
 */
export function fields(table: Readonly<Record<string, Check>>, rule?: Rule): Check {
  const checks = Object.entries(table);
  return (value, name, warn) => {
    if (!isObject(value)) return mismatch(name, "an object", value);
    for (const field in value)
      if (!Object.hasOwn(table, field) && value[field] !== undefined) rejectUnknown(table, name, field);
    const known: Fields = {};
    if (onOutage in value) known[onOutage] = value[onOutage];
    // The loop follows the table's names, because the getters of a class are not enumerable.
    for (const [field, check] of checks) {
      const own = value[field] === undefined ? undefined : check(value[field], `${name}.${field}`, warn);
      if (own !== undefined) known[field] = own;
    }
    rule?.(known, value, name, warn);
    return known;
  };
}

/** Checks a range. An unknown field is an error even if it is undefined: `{ prefx }` selects every key. */
export function rangeFields(table: Readonly<Record<string, Check>>, rule: Rule): Check {
  return fields(table, (known, given, name, warn) => {
    for (const field in given) if (!Object.hasOwn(table, field)) rejectUnknown(table, name, field);
    rule(known, given, name, warn);
  });
}

/**
 * Rejects the fields that are present but undefined, where their default would select other data or another
 * authority than the caller meant (R66).
 * @param defaults - what leaving out each field does
 */
export function rejectUndefined(
  given: object,
  name: string,
  defaults: Readonly<Record<string, string>>,
): void {
  for (const [field, effect] of Object.entries(defaults))
    if (field in given && (given as Fields)[field] === undefined)
      throw badParameter(`${name}.${field} is undefined; give it a value, or leave it out to ${effect}`);
}

function rejectUnknown(table: object, name: string, field: string): never {
  const known = Object.keys(table).join(", ");
  throw badParameter(
    `${name}.${field.slice(0, 64)} is unknown; expected ${known ? `one of ${known}` : "no option"}`,
  );
}

/** Excludes arrays, promises, maps, dates and the like, whose contents are not fields. */
export function isObject(value: unknown): value is Fields {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Returns a function that checks the arguments of one method, and replaces them with their checked forms. */
export function checker(method: string, signature: Signature): (args: unknown[], warn: Warn) => void {
  const parameters = Object.entries(signature).map(([name, check]) => ({
    name: `${method}: ${name}`,
    check,
  }));
  return (args, warn) => {
    let at = 0;
    for (const { name, check } of parameters) {
      args[at] = check(args[at], name, warn);
      at += 1;
    }
  };
}

/** The methods that last until a handle ends or the cluster changes. `close` does not wait for them. */
const openEnded = ["live", "lock", "waitForOperation", "work"];

/**
 * Makes the methods of an object or prototype check their arguments first, and registers each call that
 * returns a promise with the client's `close`.
 * @param scope - precedes a method's name in messages
 * @param methods - those under `rejecting` return a promise, so they report a bad argument through it
 * @param isInTx - the calls are parts of a transaction, which is registered as a whole
 */
export function addChecks<T extends object>(
  target: T,
  scope: string,
  clientOf: (self: T) => Client | undefined,
  methods: { readonly [Kind in "throwing" | "rejecting"]?: Readonly<Record<string, Signature>> },
  isInTx = false,
): T {
  const own = target as Record<string, (...args: unknown[]) => unknown>;
  for (const [name, signature] of Object.entries({ ...methods.throwing, ...methods.rejecting })) {
    const run = own[name];
    if (run === undefined) throw new Error(`${scope}${name} is not a method`);
    const check = checker(scope + name, signature);
    const rejects = methods.rejecting?.[name] !== undefined;
    const isAwaited = rejects && !isInTx && !openEnded.includes(name);
    own[name] = function (this: T, ...args) {
      const client = clientOf(this);
      try {
        check(args, client?.seams.warn ?? ignore);
      } catch (error) {
        if (rejects) return Promise.reject(error);
        throw error;
      }
      const result = run.apply(this, args);
      return isAwaited && client ? handlesOf(client).track(result as Promise<unknown>) : result;
    };
  }
  return target;
}

/** Discards a warning or an error. */
export function ignore(): void {}
