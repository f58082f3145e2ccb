import { comparedDelete, latin1Of, type TouchOp, type TxnOp } from "#proto";
import {
  type Arguments,
  allKeys,
  type KeyCommand,
  type KeyWork,
  noValue,
  type OpResult,
  oneKey,
} from "./command.ts";
import { lifetimeIn, type TimeUnit } from "./numbers.ts";
import { LimitError, type Reply, ReplyError } from "./reply.ts";
import { isDone, reading, stringCommands, writing, wrongArity } from "./string-commands.ts";

const remove: KeyCommand = {
  arity: -2,
  flags: ["write"],
  keys: allKeys,
  work: ([, ...names]) => deleting(names.map((key) => ({ kind: "delete", key }))),
};

const exists = reading(allKeys, -2, (outcomes) => count(outcomes, ({ kind }) => kind === "found"));

/** All commands that execute as operations on the shards. */
export const keyCommands: Readonly<Record<string, KeyCommand>> = {
  ...stringCommands,
  DEL: remove,
  UNLINK: remove,
  DELIFEQ: writing(3, ([, key = noValue, value = noValue]) =>
    deleting([comparedDelete(key, { value, equal: true })]),
  ),
  DELEX: writing(-2, ([, key = noValue, condition, value, ...more], { name }) => {
    if (condition === undefined) return deleting([{ kind: "delete", key }]);
    if (value === undefined || more.length > 0) throw wrongArity(name);
    return deleting([comparedDelete(key, { value, equal: requiresEqual(condition) })]);
  }),
  EXISTS: { ...exists, work: (args, context) => ({ ...exists.work(args, context), ignoresValues: true }) },
  TYPE: reading(oneKey, 2, ([value]) => (value?.kind === "found" ? "string" : "none")),
  EXPIRE: expiring({ kind: "for", ms: 1000 }),
  PEXPIRE: expiring({ kind: "for", ms: 1 }),
  EXPIREAT: expiring({ kind: "until", ms: 1000 }),
  PEXPIREAT: expiring({ kind: "until", ms: 1 }),
  PERSIST: writing(2, ([, key = noValue]) => ({
    ops: [{ kind: "touch", key, lifetime: { kind: "endless" }, ifEnding: true }],
    reply: ([done]) => Number(isDone(done)),
  })),
  TTL: expiryQuery((expiresMs, nowMs) => Math.round(Math.max(0, expiresMs - nowMs) / 1000)),
  PTTL: expiryQuery((expiresMs, nowMs) => Math.max(0, expiresMs - nowMs)),
  EXPIRETIME: expiryQuery((expiresMs) => Math.round(expiresMs / 1000)),
  PEXPIRETIME: expiryQuery((expiresMs) => expiresMs),
};

function deleting(ops: readonly TxnOp[]): KeyWork {
  return { ops, reply: (outcomes) => count(outcomes, (one) => one.kind === "deleted" && one.deleted) };
}

/**
 * Reads the condition of `DELEX`.
 * @throws ReplyError
 */
function requiresEqual(condition: Buffer): boolean {
  const name = latin1Of(condition).toUpperCase();
  if (name === "IFEQ" || name === "IFNE") return name === "IFEQ";
  if (name === "IFDEQ" || name === "IFDNE")
    throw new LimitError(`ERR ${name} is not supported: compare the value with IFEQ or IFNE`);
  throw new ReplyError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
}

function count(outcomes: readonly OpResult[], counts: (outcome: OpResult) => boolean): number {
  return outcomes.filter(counts).length;
}

/**
 * Defines a command that reports a key's expiry.
 * @param format - converts it to the command's unit
 */
function expiryQuery(format: (expiresMs: number, nowMs: number) => number): KeyCommand {
  const command = reading(oneKey, 2, ([value], { wallMs }): Reply => {
    if (value?.kind !== "found") return -2;
    const { expiresMs } = value.stored;
    return expiresMs === undefined ? -1 : format(expiresMs, wallMs());
  });
  return { ...command, work: (args, context) => ({ ...command.work(args, context), readsExpiry: true }) };
}

function expiring(unit: TimeUnit): KeyCommand {
  return writing(-3, ([, key = noValue, time = noValue, ...options]: Arguments, context): KeyWork => {
    const conditions = readConditions(options);
    const op: TxnOp = { kind: "touch", key, lifetime: lifetimeIn(time, unit, context), ...conditions };
    return { ops: [op], reply: ([done]) => Number(isDone(done)) };
  });
}

/** @throws ReplyError */
function readConditions(options: readonly Buffer[]): Pick<TouchOp, "ifEnding" | "ifMoved"> {
  const names = new Set(options.map((option) => latin1Of(option).toUpperCase()));
  for (const name of names)
    if (!["NX", "XX", "GT", "LT"].includes(name)) throw new ReplyError(`ERR Unsupported option ${name}`);
  if (names.has("NX") && names.size > 1)
    throw new ReplyError("ERR NX and XX, GT or LT options at the same time are not compatible");
  if (names.has("GT") && names.has("LT"))
    throw new ReplyError("ERR GT and LT options at the same time are not compatible");
  return {
    ifEnding: names.has("NX") || names.has("XX") ? names.has("XX") : undefined,
    ifMoved: names.has("GT") ? "later" : names.has("LT") ? "sooner" : undefined,
  };
}
