/**
 * What each parameter and option of the client accepts (R66, ADR 38). An argument is rejected if the call
 * might not do what its author meant, and accepted with a warning if the mistake is harmless. Limits are left
 * to the server.
 * @module
 */

import { badParameter } from "../base/errors.ts";
import type {
  Attach,
  Call,
  HistoryOptions,
  KeepTtl,
  Labelled,
  LockOptions,
  Ordered,
  Read,
  ScanOptions,
  WatchOptions,
  Write,
} from "../base/types.ts";
import {
  type Check,
  classOf,
  type Fields,
  fields,
  is,
  isObject,
  lenient,
  listOf,
  mismatch,
  nullable,
  optional,
  rangeFields,
  rejectUndefined,
  type Table,
  type Warn,
} from "./check.ts";
import { parseDuration } from "./duration-grammar.ts";

const isString = (value: unknown): value is string => typeof value === "string";
export const isFunction = (value: unknown): boolean => typeof value === "function";
const isNumeric = (value: unknown): boolean => typeof value === "number" || typeof value === "bigint";
const fieldOf = (value: unknown, field: string): unknown => (value as Fields | null | undefined)?.[field];
const textOfNumber = (value: unknown): unknown =>
  Number.isFinite(value) || typeof value === "bigint" ? `${value}` : undefined;

function integer(expected: string, min = Number.NEGATIVE_INFINITY): Check {
  return is(
    expected,
    (value) => Number.isSafeInteger(value) && (value as number) >= min,
    (value) =>
      typeof value === "bigint" || (isString(value) && /^-?\d+$/.test(value)) ? +`${value}` : undefined,
  );
}

/** @param convert - as for `is` */
function boolean(convert: (value: unknown) => boolean | undefined): Check {
  return is("true or false", (given) => typeof given === "boolean", convert);
}

/** A value to write. Its codec checks it. */
export const value: Check = (given) => given;
export const string: Check = is("a string", isString);
export const callback: Check = is("a function", isFunction);
export const key: Check = is(
  "a string or a Uint8Array",
  (given) => isString(given) || classOf(given) === "Uint8Array",
);
export const revision: Check = integer("a revision (0 for an absent key)", 0);
export const count: Check = integer("a number of keys", 0);
export const by: Check = optional(integer("a safe integer"));
/** A string needs a unit: a variable of the environment is a string, and often counts seconds. */
export const duration: Check = is(
  'a duration above 0: a number of milliseconds, or a string with a unit, such as "30s"',
  (given) => (isNumeric(given) || (isString(given) && /\D$/.test(given))) && parseDuration(`${given}`) > 0,
);
/** The client computes expiry times, and a `Date` ends at 8.64e15 ms. */
export const ttl: Check = (given, own, warn) =>
  parseDuration(`${duration(given, own, warn)}`) < 8e15 ? given : mismatch(own, "at most 3650d", given);
export const flag: Check = boolean((given) =>
  given === "true" || given === 1 ? true : given === "false" || !given ? false : undefined,
);

/** A name in a path. URL parsers remove `.` and `..`, which would address something else. */
const isSegment = (given: unknown): boolean => isString(given) && !/^\.{0,2}$/.test(given);
export const name: Check = is("a name", isSegment, (given) =>
  Number.isSafeInteger(given) ? `${given}` : undefined,
);
export const nameOrId: Check = is(
  "a name or an id",
  (given) => isSegment(given) || Number.isSafeInteger(given),
);

const leaseOrId = is("a lease or its id", (given) => isString(given) && given !== "");
export const lease: Check = (given, own, warn) => leaseOrId(fieldOf(given, "id") ?? given, own, warn);

export const schema: Check = is("a Standard Schema", (given) =>
  isFunction(fieldOf(fieldOf(given, "~standard"), "validate")),
);

const unknownFields = is('"keep" or "drop"', (given) => given === "keep" || given === "drop");
const jsonFields = fields({ upgrade: callback, encode: callback, unknownFields });
/** `schemas.map(json)` passes an index. */
export const jsonOptions: Check = (given, own, warn) =>
  given === undefined || typeof given === "number" ? {} : jsonFields(given, own, warn);

/** A codec that only reads needs no `encode`. Some schemas have both methods, but no content type. */
export const codec: Check = optional((given, own, warn) => {
  const hasType = isString(fieldOf(given, "contentType"));
  const methods = ["encode", "decode"].filter((method) => isFunction(fieldOf(given, method)));
  if (methods.length === 0 || (!hasType && fieldOf(given, "~standard")))
    mismatch(own, "a codec, such as json(schema)", given);
  if (methods.length < 2 || !hasType) warn(`${own} should have contentType, encode and decode`);
  return given;
});

const noOptions = lenient("an object", () => false);

/** The options of a read. */
function reading(table: Readonly<Record<string, Check>>): Check {
  const check = fields(table);
  return optional((given, own, warn) =>
    (given === null || given === false ? noOptions : check)(given, own, warn),
  );
}

/** The options of a write. */
export function writing(table: Readonly<Record<string, Check>>): Check {
  const check = fields(table, checkCondition);
  // `isTemporary && { ttl }` gives false.
  return optional((given, own, warn) => (given === false ? noOptions : check)(given, own, warn));
}

/** Options that must have a `ttl`. */
function withTtl(table: Readonly<Record<string, Check>>): Check {
  return fields(table, (known, _, own, warn) => duration(known["ttl"], `${own}.ttl`, warn));
}

/** `{ ifRevision: entry?.revision }` must not become an unconditional write when the key is absent. */
function checkCondition({ ifRevision, ifAbsent }: Fields, given: Fields, own: string, warn: Warn): void {
  if (ifAbsent && ifRevision) throw badParameter(`${own}.ifAbsent contradicts ifRevision`);
  if (ifAbsent || ifRevision !== undefined) return;
  if ("ifRevision" in given) revision(undefined, `${own}.ifRevision`, warn);
  if ("ifAbsent" in given && ifAbsent === undefined)
    warn(`${own}.ifAbsent is undefined, so the write is unconditional`);
}

const ifAbsent = boolean((given) => (given ? undefined : false));

const selectors = { prefix: key, key, start: key, end: key, all: is("true", (given) => given === true) };

type Selector = keyof typeof selectors;

/** An undefined selector would select every key. */
function requireDefined(names: readonly Selector[], given: Fields, own: string, warn: Warn): void {
  for (const field of names) if (field in given) selectors[field](given[field], `${own}.${field}`, warn);
}

/** A range to read. */
export const range: Check = rangeFields(selectors, (_, given, own, warn) =>
  requireDefined(["prefix", "key"], given, own, warn),
);

/** A range to delete or revert. A bound is never missing by accident, as an empty variable would make it. */
const exactRange = rangeFields(selectors, ({ all, ...bounds }, given, own, warn) => {
  requireDefined(["prefix", "key", "start", "end", "all"], given, own, warn);
  const isEmpty = (bound: unknown): boolean => fieldOf(bound, "length") === 0;
  if (isEmpty(bounds["end"]))
    throw badParameter(`${own}.end is empty; leave it out to go up to the last key`);
  if (all || "key" in bounds) return;
  const remedy = "to select every key, pass { all: true }";
  const empty = Object.keys(bounds).find((field) => isEmpty(bounds[field]));
  if (empty !== undefined) throw badParameter(`${own}.${empty} is empty; leave it out, or, ${remedy}`);
  if (Object.keys(bounds).length === 0) throw badParameter(`${own} has no bound; ${remedy}`);
});

const rangeList = listOf(range);
const ranges: Check = (given, own, warn) => {
  if (!Array.isArray(given)) return range(given, own, warn);
  if (given.length === 0) throw badParameter(`${own} is an empty array`);
  return rangeList(given, own, warn);
};

const level = is(
  '"linearizable", "leader", "stale" or an object',
  (given) => given === "linearizable" || given === "leader" || given === "stale",
);
const bound = fields(
  { maxStaleness: duration, minRevision: revision, snapshot: string },
  (known, given, own, warn) => {
    if ("snapshot" in given) string(known["snapshot"], `${own}.snapshot`, warn);
    if (Object.keys(known).length > 0) return;
    if (!("minRevision" in given)) duration(undefined, `${own}.maxStaleness`, warn);
    warn(`${own}.minRevision is undefined, so the read is linearizable`);
  },
);

/** Allows `Infinity`. */
function limit(min?: number): Check {
  const check = integer(min === undefined ? "an integer" : `an integer of at least ${min}`, min);
  return (given, own, warn) => (given === Number.POSITIVE_INFINITY ? given : check(given, own, warn));
}

const onInvalid: Check = is(
  '"throw", "skip" or a function',
  (given) => given === "throw" || given === "skip" || isFunction(given),
);

const idempotencyKey = is(
  "a string of visible ASCII characters",
  (given) => isString(given) && /^[!-~]+$/.test(given),
  textOfNumber,
);

const action = is(
  "1 to 64 visible ASCII characters",
  (given) => isString(given) && /^[!-~]{1,64}$/.test(given),
);

/**
 * The options of every call. A read ignores `action` and `idempotencyKey`, but may share its options with a
 * write.
 */
export const call: Table<Call & Labelled & Pick<Write, "idempotencyKey">> = {
  action,
  signal: nullable(is("an AbortSignal", (given) => isFunction(fieldOf(given, "addEventListener")))),
  timeout: duration,
  traceparent: nullable(lenient("a W3C traceparent", (given) => isString(given) && /^[ -~]*$/.test(given))),
  trace: nullable(callback),
  // `headers.get("idempotency-key")` gives null for a request without one.
  idempotencyKey: (given, own, warn) =>
    given === null ? void warn(`${own} is null and ignored`) : idempotencyKey(given, own, warn),
};

/** The server checks the text or number, and names a time in seconds or milliseconds. */
const time: Check = (given, own) => {
  if (classOf(given) === "Date") {
    if (Number.isNaN(Number(given))) throw badParameter(`${own} is an invalid Date`);
    return (given as Date).toJSON();
  }
  const isTime = (isString(given) || Number.isSafeInteger(given)) && given;
  return isTime ? given : mismatch(own, "a Date, RFC 3339 or a commit time", given);
};

const read: Table<Read> = {
  ...call,
  at: time,
  consistency: (given, own, warn) => (isObject(given) ? bound : level)(given, own, warn),
};

/** The options of a scan at a snapshot. */
const scanning: Table<Omit<ScanOptions, "consistency" | "at">> = {
  ...call,
  onInvalid,
  reverse: flag,
  limit: limit(1),
  cursor: string,
  keysOnly: flag,
};

/** The options of a scan that has no levels, such as that of an index. */
export const flatScanOptions: Check = reading({ ...scanning, ...read });

const listing: Table<HistoryOptions> = {
  ...call,
  onInvalid,
  since: time,
  until: time,
  by: string,
  action: string,
  type: string,
  order: string,
  limit: limit(1),
};
const keyOrRange: Check = (given, own, warn) =>
  isObject(given) ? range(given, own, warn) : { key: key(given, own, warn) };

const watching: Table<WatchOptions & Ordered> = {
  ...call,
  onInvalid,
  from: string,
  initial: flag,
  order: optional(is('"commit"', (given) => given === "commit")),
  onCompacted: is('"reset" or "throw"', (given) => given === "reset" || given === "throw"),
  onBehind: optional(callback),
};

export const lifetime: Table<Pick<Write, "ttl"> & KeepTtl & Attach> = { ttl, keepTtl: flag, lease };
export const conditional: Readonly<Record<string, Check>> = { ifRevision: revision, ifAbsent };

/** One idempotency key cannot cover several requests. */
const { idempotencyKey: _, ...withoutKey } = call;
export const callOfMany: Omit<typeof call, "idempotencyKey"> = withoutKey;

/** A replay would return a lock or lease that has another holder, or whose TTL started before the call. */
const holding = { ...callOfMany, ttl: duration };

const locking: Table<LockOptions> = {
  ...holding,
  // A number that is not positive means not to wait.
  wait: nullable((given, own, warn) =>
    typeof given === "number" && !Number.isNaN(given) ? given : `${duration(given, own, warn)}`,
  ),
  value,
};

export const callOptions: Check = writing(call);

export const incrementOptions: Check = writing({ ttl });

export type Methods = { readonly [Kind in "throwing" | "rejecting"]: Record<string, Record<string, Check>> };

/** A string is iterable too, but as a list of keys it would select its characters. */
function iterableOf(check: Check): Check {
  const list = listOf(check);
  return (given, own, warn) =>
    list(
      typeof given === "object" && Symbol.iterator in Object(given) ? [...(given as [])] : given,
      own,
      warn,
    );
}

const entry: Check = (given, own, warn) =>
  Array.isArray(given) ? [key(given[0], `${own}[0]`, warn), given[1]] : mismatch(own, "[key, value]", given);

const at = { prefix: string, codec };
const deleteRange = { range: exactRange, options: optional(fields({ ...call, purge: flag })) };

/** The methods of `Keys`. */
export const keysMethods: Methods = {
  throwing: {
    at,
    scan: { range, options: reading({ ...scanning, ...read, delimiter: key }) },
    history: { keys: keyOrRange, options: reading(listing) },
    watch: { range: ranges, options: reading(watching) },
  },
  rejecting: {
    get: { key, options: reading(read) },
    getMany: { keys: listOf(key), options: reading({ ...read, onInvalid }) },
    count: { range, options: reading(read) },
    put: { key, value, options: writing({ ...call, ...lifetime, ...conditional }) },
    delete: { key, options: writing({ ...call, ...conditional, purge: flag }) },
    putMany: { entries: iterableOf(entry), options: writing({ ...callOfMany, ...lifetime }) },
    deleteMany: { keys: iterableOf(key), options: writing(callOfMany) },
    increment: { key, by, options: writing({ ...call, ttl }) },
    touch: { key, ttl: duration, options: writing({ ...call, ...conditional }) },
    update: { key, change: callback, options: writing({ ...call, ...lifetime }) },
    live: { range: ranges, options: reading({ ...call, onInvalid, consistent: flag }) },
    deleteRange,
  },
};

const operations = listOf(
  is(
    "an operation from op",
    (given) => isFunction(fieldOf(given, "body")) && isFunction(fieldOf(given, "read")),
  ),
);
const conditions = listOf(
  is("a condition from when", (given) => isFunction(fieldOf(given, "body")) && !fieldOf(given, "read")),
);
export const part: Check = is("a condition or an operation", (given) => isFunction(fieldOf(given, "body")));

/** An undefined `if` must not make the transaction unconditional. */
const transaction = fields({ if: conditions, then: operations, else: operations }, (_, given, own, warn) => {
  if ("if" in given && !given["if"]) conditions(given["if"], `${own}.if`, warn);
});

const keyspace = { name };

/** The methods that `Tx` adds to `TxKeys`. */
export const txRootMethods: Methods["throwing"] = {
  keyspace,
  guard: {
    held: (given, own, warn) => (fieldOf(given, "fence") ? given : lease(given, own, warn)),
  },
};

/** The methods of `TxKeys`. Those without options reject a condition there, which they would ignore. */
export const txMethods: Methods = {
  throwing: {
    at,
    scan: { range, options: reading({ reverse: flag, limit: limit(), onInvalid }) },
    put: { key, value, options: writing(lifetime) },
    delete: { key, options: writing({}) },
    increment: { key, by, options: incrementOptions },
  },
  rejecting: {
    get: { key, options: reading({}) },
    getMany: { keys: listOf(key), options: reading({ onInvalid }) },
    update: { key, change: callback, options: writing(lifetime) },
  },
};

/** The methods of `SnapshotKeys`. */
export const snapshotMethods: Methods = {
  throwing: { at, scan: { range, options: reading({ ...scanning, delimiter: key }) } },
  rejecting: {
    count: { range, options: reading(call) },
    get: { key, options: reading(call) },
    getMany: { keys: listOf(key), options: reading({ ...call, onInvalid }) },
  },
};

const undoFilters = { since: time, until: time, action, by: string, type: string };

/** Unlike `flag`, it converts nothing. */
export const dryRun: Check = is("a boolean", (given) => typeof given === "boolean");

/** An undefined filter is rejected, because it would revert more. */
const undoOptions = fields({ ...callOfMany, ...undoFilters, dryRun }, (known, given, own) => {
  for (const filter in undoFilters) rejectUndefined(given, own, { [filter]: "select more" });
  if (!("since" in known || "action" in known)) throw badParameter(`${own} needs since or action`);
});

/** The method of a client or a snapshot that selects another keyspace. */
export const keyspaceMethod: Methods["throwing"] = { keyspace };

/** The methods that `View` adds to `Keys`, or replaces. */
export const viewMethods: Methods = {
  throwing: { at },
  rejecting: {
    batch: { operations, options: writing(read) },
    txn: { transaction, options: writing({ ...call, results: flag }) },
    transaction: { callback, options: callOptions },
    deleteRange,
    undo: { range: exactRange, options: undoOptions },
    snapshot: {
      options: reading({
        ...call,
        keyspaces: listOf(name),
        prefix: key,
        start: key,
        end: key,
        ttl: duration,
      }),
    },
    lease: { options: withTtl(holding) },
    lock: { key, options: withTtl(locking) },
  },
};
