import { type Lifetime, latin1Of, type TxnOp, ttlMsMax } from "#proto";
import type { StepOutcome } from "#router/routing";
import { type Arguments, allKeys, type KeyCommand, type KeyWork, noValue, oneKey } from "./command.ts";
import { lifetimeIn, type TimeUnit } from "./numbers.ts";
import { type Reply, ReplyError } from "./reply.ts";
import { isDone, reading, stringCommands, writing } from "./string-commands.ts";

const remove: KeyCommand = {
  arity: -2,
  flags: ["write"],
  keys: allKeys,
  work: ([, ...names]) => ({
    steps: names.map((key) => ({ kind: "delete", key })),
    reply: (outcomes) => count(outcomes, (one) => one.kind === "deleted" && one.deleted),
  }),
};

/** All commands that execute as steps on the shards. */
export const keyCommands: Readonly<Record<string, KeyCommand>> = {
  ...stringCommands,
  DEL: remove,
  UNLINK: remove,
  EXISTS: reading(allKeys, -2, (outcomes) => count(outcomes, ({ kind }) => kind === "found")),
  TYPE: reading(oneKey, 2, ([value]) => (value?.kind === "found" ? "string" : "none")),
  EXPIRE: expiring({ kind: "for", ms: 1000 }),
  PEXPIRE: expiring({ kind: "for", ms: 1 }),
  EXPIREAT: expiring({ kind: "until", ms: 1000 }),
  PEXPIREAT: expiring({ kind: "until", ms: 1 }),
  PERSIST: writing(2, ([, key = noValue]) => ({
    steps: [{ kind: "expire", key, lifetime: { kind: "endless" }, ifEnding: true }],
    reply: ([done]) => Number(isDone(done)),
  })),
  TTL: expiryQuery((expiresMs, nowMs) => Math.round(Math.max(0, expiresMs - nowMs) / 1000)),
  PTTL: expiryQuery((expiresMs, nowMs) => Math.max(0, expiresMs - nowMs)),
  EXPIRETIME: expiryQuery((expiresMs) => Math.round(expiresMs / 1000)),
  PEXPIRETIME: expiryQuery((expiresMs) => expiresMs),
};

function count(outcomes: readonly StepOutcome[], counts: (outcome: StepOutcome) => boolean): number {
  return outcomes.filter(counts).length;
}

/** Defines a command that reports a key's expiry. @param format - converts the expiry to the command's unit */
function expiryQuery(format: (expiresMs: number, nowMs: number) => number): KeyCommand {
  return reading(oneKey, 2, ([value], { wallMs }): Reply => {
    if (value?.kind !== "found") return -2;
    const { expiresMs } = value.stored;
    return expiresMs === undefined ? -1 : format(expiresMs, wallMs());
  });
}

function expiring(unit: TimeUnit): KeyCommand {
  return writing(-3, ([, key = noValue, time = noValue, ...options]: Arguments, context): KeyWork => {
    const conditions = readConditions(options);
    const step = expireStep(key, lifetimeIn(time, unit, context), conditions);
    return { steps: [step], reply: ([done]) => Number(isDone(done)) };
  });
}

/** @throws ReplyError */
function readConditions(options: readonly Buffer[]): ReadonlySet<string> {
  const names = new Set(options.map((option) => latin1Of(option).toUpperCase()));
  for (const name of names)
    if (!["NX", "XX", "GT", "LT"].includes(name)) throw new ReplyError(`ERR Unsupported option ${name}`);
  if (names.has("NX") && names.size > 1)
    throw new ReplyError("ERR NX and XX, GT or LT options at the same time are not compatible");
  if (names.has("GT") && names.has("LT"))
    throw new ReplyError("ERR GT and LT options at the same time are not compatible");
  return names;
}

function expireStep(key: Uint8Array, lifetime: Lifetime, names: ReadonlySet<string>): TxnOp {
  if (names.size === 0 && lifetime.kind === "for" && lifetime.ms <= ttlMsMax)
    return { kind: "touch", key, ttlMs: lifetime.ms };
  const moved = names.has("GT") ? "later" : names.has("LT") ? "sooner" : undefined;
  return {
    kind: "expire",
    key,
    lifetime,
    ...(names.has("NX") || names.has("XX") ? { ifEnding: names.has("XX") } : {}),
    ...(moved === undefined ? {} : { ifMoved: moved }),
  };
}
