import { dateMsMax, type Lifetime, latin1Of, parseCounter } from "#proto";
import type { WorkContext } from "./command.ts";
import { LimitError, ReplyError } from "./reply.ts";

const integerSyntax = /^(?:0|-?[1-9]\d*)$/;
const int64Min = -(2n ** 63n);
const int64Max = 2n ** 63n - 1n;

const notAnIntegerText = "ERR value is not an integer or out of range";
/** The cause of a script's end at an integer that only Redis can count with. */
export const integerLimit = "a counter and its increment are limited to 2^53 - 1 in magnitude";

/** @throws ReplyError */
export function integerIn(argument: Uint8Array): number {
  const number = parseCounter(argument);
  if (number !== undefined) return number;
  throw int64In(argument) === undefined ? notAnInteger() : new LimitError(notAnIntegerText, integerLimit);
}

/** @returns undefined unless Redis takes the argument for an integer */
function int64In(argument: Uint8Array): bigint | undefined {
  const text = argument.length > 20 ? "" : latin1Of(argument);
  const integer = integerSyntax.test(text) ? BigInt(text) : undefined;
  return integer === undefined || integer < int64Min || integer > int64Max ? undefined : integer;
}

export interface TimeUnit {
  /** `for` is relative to now; `until` is a Unix time. */
  readonly kind: "for" | "until";
  readonly ms: 1 | 1000;
}

/**
 * Parses a time as Redis does: any integer is valid as long as it and the resulting time in ms fit into 64
 * bits. A time after the last date (`dateMsMax`, in the year 275760) becomes that date.
 * @returns `until` 0 for an argument of 0 or less
 * @throws ReplyError
 */
export function lifetimeIn(
  argument: Uint8Array,
  { kind, ms: unitMs }: TimeUnit,
  { name, wallMs }: WorkContext,
): Lifetime {
  const time = int64In(argument);
  if (time === undefined) throw notAnInteger();
  const ms = time * BigInt(unitMs);
  if (ms < int64Min || ms + BigInt(kind === "for" ? wallMs() : 0) > int64Max) throw badTime(name);
  return ms <= 0n ? { kind: "until", ms: 0 } : { kind, ms: Math.min(Number(ms), dateMsMax) };
}

function notAnInteger(): ReplyError {
  return new ReplyError(notAnIntegerText);
}

export function badTime(command: string): ReplyError {
  return new ReplyError(`ERR invalid expire time in '${command}' command`);
}
