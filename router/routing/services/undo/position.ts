/**
 * How an undo's position moves from pass to pass.
 * @module
 */
import { keyAfter, noBytes, prefixEnd, timeMicrosMax } from "#proto";
import { hullOf } from "../../core/routes/key-ranges.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { KeyChanges } from "./key-plan.ts";
import type { PageBudget, UndoPosition } from "./types.ts";

/** A round reads until it has more keys or bytes than this, and then writes them. */
export const roundKeysMax = 2_000;
export const roundBytesMax: number = 8 * 2 ** 20;
export const pageBudget: PageBudget = { listings: 64, versions: roundKeysMax / 2 };
/** The bounds of `linkedRange` are shortened to this, for the cursor's sake. */
const boundBytesMax = 128;
/** If this many surveys do not settle which transactions are kept, all are. */
const surveysMax = 8;

export function firstPosition(
  range: KeyRange,
  times: Pick<UndoPosition, "untilMicros" | "resolvedMicros" | "wholeMicros">,
): UndoPosition {
  return {
    ...times,
    pass: "keys",
    start: undefined,
    linkedKeys: 0,
    linkedBytes: 0,
    linkedRange: range,
    linkedUntilMicros: 0,
    kept: [],
    hasGrown: false,
    surveys: 0,
    isDivided: false,
    hasRecords: false,
    hasBypassed: false,
    hasMatch: false,
  };
}

/** @returns undefined after the last pass */
export function nextPass(at: UndoPosition): UndoPosition | undefined {
  if (at.pass === "derived") return undefined;
  if (at.pass === "linked" || at.linkedKeys === 0)
    return at.hasBypassed ? { ...at, pass: "derived" } : undefined;
  if (!at.hasGrown && !(at.pass === "keys" && needsRecordSurvey(at))) return { ...at, pass: "linked" };
  if (at.surveys < surveysMax) return { ...at, pass: "survey", hasGrown: false, surveys: at.surveys + 1 };
  return { ...at, pass: "linked", kept: [[0, timeMicrosMax]] };
}

/** Starts the pass `linked` again in several rounds, after the survey that its records then need. */
export function divided(at: UndoPosition): UndoPosition {
  const next = { ...at, isDivided: true };
  return needsRecordSurvey(next) ? { ...next, pass: "survey", hasGrown: false, surveys: 1 } : next;
}

export function mayFitOneRound({ linkedKeys, linkedBytes, isDivided }: UndoPosition): boolean {
  return !isDivided && linkedKeys <= roundKeysMax && linkedBytes <= roundBytesMax;
}

/**
 * A record that its collection does not allow keeps its transactions. One round with all their keys finds
 * that out as it writes. Otherwise the first survey must.
 */
export function needsRecordSurvey(at: UndoPosition): boolean {
  return at.hasRecords && !mayFitOneRound(at);
}

export function withLinkedKey(at: UndoPosition, { key, bytes, lastMicros }: KeyChanges): UndoPosition {
  const start = key.subarray(0, boundBytesMax);
  const end = key.length > boundBytesMax ? (prefixEnd(start) ?? noBytes) : keyAfter(key);
  return {
    ...at,
    linkedKeys: at.linkedKeys + 1,
    linkedBytes: at.linkedBytes + bytes,
    linkedRange: at.linkedKeys === 0 ? { start, end } : hullOf(at.linkedRange, { start, end }),
    linkedUntilMicros: Math.max(at.linkedUntilMicros, lastMicros),
  };
}
