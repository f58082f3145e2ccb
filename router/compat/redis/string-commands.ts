import { type Lifetime, latin1Of, type PutOp, type TxnOp, txnOpsMax } from "#proto";
import { defaultContentType } from "#router/http";
import {
  type Arguments,
  allKeys,
  type KeyCommand,
  type KeyWork,
  noValue,
  type OpResult,
  oneKey,
  type WorkContext,
} from "./command.ts";
import { badTime, integerIn, lifetimeIn, type TimeUnit } from "./numbers.ts";
import { LimitError, ok, type Reply, ReplyError, syntaxError } from "./reply.ts";

const timeOptions: Readonly<Record<string, TimeUnit>> = {
  EX: { kind: "for", ms: 1000 },
  PX: { kind: "for", ms: 1 },
  EXAT: { kind: "until", ms: 1000 },
  PXAT: { kind: "until", ms: 1 },
};

type PutOptions = Pick<PutOp, "lifetime" | "condition" | "compare">;
type Options = PutOptions & { readonly returnsOld: boolean };

/** `SET key value …`. `SETEX` and `PSETEX` are built on it. */
const set: KeyCommand = {
  arity: -3,
  flags: ["write"],
  keys: oneKey,
  work([, key = noValue, value = noValue, ...rest], context) {
    const options = readOptions(rest, context);
    const put = putOp(key, value, options);
    if (!options.returnsOld) return { ops: [put], reply: ([done]) => (isDone(done) ? ok : null) };
    return returningOld(key, put);
  },
};

const get: KeyCommand = reading(oneKey, 2, ([value]) => valueIn(value));

export const stringCommands: Readonly<Record<string, KeyCommand>> = {
  SET: set,
  GET: get,
  SETEX: { ...set, arity: 4, work: (args, context) => setFor(args, context, "EX") },
  PSETEX: { ...set, arity: 4, work: (args, context) => setFor(args, context, "PX") },
  SETNX: writing(3, ([, key = noValue, value = noValue]) => ({
    ops: [putOp(key, value, { condition: { noneMatch: "any" } })],
    reply: ([done]) => Number(isDone(done)),
  })),
  GETSET: writing(3, ([, key = noValue, value = noValue]) => returningOld(key, putOp(key, value))),
  GETDEL: writing(2, ([, key = noValue]) => returningOld(key, { kind: "delete", key })),
  GETEX: writing(-2, ([, key = noValue, ...rest], context) => {
    const lifetime = readGetexOptions(rest, context);
    if (lifetime === undefined) return { ops: [{ kind: "get", key }], reply: ([value]) => valueIn(value) };
    // Removing a TTL that is not there must not count as a modification for WATCH.
    const ifEnding = lifetime.kind === "endless" ? true : undefined;
    // Every release encodes this command's TTL in the extended form.
    return returningOld(key, { kind: "touch", key, lifetime, ifEnding, isExtended: true });
  }),
  MGET: reading(allKeys, -2, (values) => values.map(valueIn)),
  MSET: {
    arity: -3,
    flags: ["write"],
    keys: [1, -1, 2],
    work: (args, { name }) => ({ ops: putsIn(args, name), reply: () => ok }),
  },
  MSETNX: {
    arity: -3,
    flags: ["write"],
    keys: [1, -1, 2],
    work(args, { name }) {
      const ops = putsIn(args, name);
      if (ops.length > txnOpsMax / 2) throw new LimitError(`ERR MSETNX is limited to ${txnOpsMax / 2} keys`);
      const absent = ops.map(({ key }) => ({ kind: "exists", key, exists: false }) as const);
      return { ops, isAtomic: true, conditions: absent, reply: () => 1 };
    },
  },
  APPEND: writing(3, ([, key = noValue, value = noValue], { valueBytesMax }) => ({
    ops: [{ kind: "append", key, value, valueBytesMax, contentType: defaultContentType }],
    reply: ([done]) => (done?.kind === "counted" ? done.value : 0),
  })),
  STRLEN: reading(oneKey, 2, ([value]) => valueIn(value)?.length ?? 0),
  INCR: writing(2, ([, key]) => increment(key, 1)),
  DECR: writing(2, ([, key]) => increment(key, -1)),
  INCRBY: writing(3, ([, key, by = noValue]) => increment(key, integerIn(by))),
  DECRBY: writing(3, ([, key, by = noValue]) => increment(key, -integerIn(by))),
};

export function wrongArity(name: string): ReplyError {
  return new ReplyError(`ERR wrong number of arguments for '${name}' command`);
}

export function writing(arity: number, work: KeyCommand["work"]): KeyCommand {
  return { arity, flags: ["write", "fast"], keys: oneKey, work };
}

/** Defines a command that reads each of its arguments as a key. */
export function reading(
  keys: KeyCommand["keys"],
  arity: number,
  reply: (values: readonly OpResult[], context: WorkContext) => Reply,
): KeyCommand {
  const work = ([, ...names]: Arguments, context: WorkContext): KeyWork => ({
    ops: names.map((key) => ({ kind: "get", key })),
    reply: (values) => reply(values, context),
  });
  return { arity, flags: ["readonly", "fast"], keys, work };
}

export function valueIn(outcome: OpResult | undefined): Uint8Array | null {
  return outcome?.kind === "found" ? outcome.stored.value : null;
}

/** False if a condition failed or the key was absent. */
export function isDone(outcome: OpResult | undefined): boolean {
  return outcome !== undefined && outcome.kind !== "rejected" && outcome.kind !== "failed";
}

/** Executes `op` and replies with the previous value, atomically. */
function returningOld(key: Uint8Array, op: TxnOp): KeyWork {
  return { ops: [{ kind: "get", key }, op], isAtomic: true, reply: ([old]) => valueIn(old) };
}

/** @throws ReplyError */
function putsIn([, ...pairs]: Arguments, name: string): TxnOp[] {
  if (pairs.length % 2 !== 0) throw wrongArity(name);
  return pairs.flatMap((key, i) => (i % 2 === 0 ? [putOp(key, pairs[i + 1] ?? noValue)] : []));
}

function increment(key: Uint8Array = noValue, by: number): KeyWork {
  const reply = ([done]: readonly OpResult[]): Reply => (done?.kind === "counted" ? done.value : 0);
  return { ops: [{ kind: "increment", key, by }], reply };
}

function setFor(
  [name = noValue, key = noValue, time = noValue, value = noValue]: Arguments,
  context: WorkContext,
  unit: string,
): KeyWork {
  return set.work([name, key, value, Buffer.from(unit), time], context);
}

function putOp(key: Uint8Array, value: Uint8Array, { lifetime, condition, compare }: PutOptions = {}): TxnOp {
  return { kind: "put", key, value, contentType: defaultContentType, lifetime, condition, compare };
}

const conditions: Readonly<Record<string, (value: Buffer) => PutOptions>> = {
  NX: () => ({ condition: { noneMatch: "any" } }),
  XX: () => ({ condition: { match: "any" } }),
  IFEQ: (value) => ({ compare: { value, equal: true } }),
  IFNE: (value) => ({ compare: { value, equal: false } }),
};

/** @throws ReplyError; a syntax error takes precedence over an invalid value */
function readOptions(args: readonly Buffer[], context: WorkContext): Options {
  // Fast path for the common case.
  if (args.length === 0) return { returnsOld: false };
  const found = new Map<string, Buffer>();
  for (let i = 0; i < args.length; i++) {
    const name = latin1Of(args[i] ?? noValue).toUpperCase();
    const takesValue = name in timeOptions || name === "IFEQ" || name === "IFNE";
    if (!takesValue && !["GET", "KEEPTTL", "NX", "XX"].includes(name)) throw syntaxError();
    const value = takesValue ? args[++i] : noValue;
    if (value === undefined) throw syntaxError();
    found.set(name, value);
  }
  const [time, ...moreTimes] = [...found].filter(([name]) => name in timeOptions || name === "KEEPTTL");
  const [condition, ...moreConditions] = [...found].filter(([name]) => name in conditions);
  if (moreTimes.length > 0 || moreConditions.length > 0) throw syntaxError();
  const unit = time && timeOptions[time[0]];
  const lifetime: Lifetime =
    unit === undefined ? { kind: "kept" } : futureIn(time?.[1] ?? noValue, unit, context);
  return {
    returnsOld: found.has("GET"),
    ...(time === undefined ? {} : { lifetime }),
    ...(condition === undefined ? {} : conditions[condition[0]]?.(condition[1])),
  };
}

/** @throws ReplyError */
function readGetexOptions(
  [option, value, ...more]: readonly Buffer[],
  context: WorkContext,
): Lifetime | undefined {
  if (option === undefined) return undefined;
  const name = latin1Of(option).toUpperCase();
  const time = timeOptions[name];
  if (name === "PERSIST" && value === undefined) return { kind: "endless" };
  if (time === undefined || value === undefined || more.length > 0) throw syntaxError();
  return futureIn(value, time, context);
}

/** @throws ReplyError if the time is invalid or not positive */
function futureIn(value: Uint8Array, time: TimeUnit, context: WorkContext): Lifetime {
  const lifetime = lifetimeIn(value, time, context);
  if ("ms" in lifetime && lifetime.ms === 0) throw badTime(context.name);
  return lifetime;
}
