import { badParameter } from "../base/errors.ts";
import type { Duration } from "../base/types.ts";
import { parseDuration } from "./duration-grammar.ts";

/** @throws KvorumError bad_parameter */
export function msOf(duration: Duration): number {
  const ms = parseDuration(`${duration}`);
  if (ms > 0) return ms;
  throw badParameter(`invalid duration ${duration}: expected 500 (ms) or "30s"`);
}

/** Formats a duration for a request. */
export function spanOf(duration: Duration): string {
  return `${Math.ceil(msOf(duration))}ms`;
}
