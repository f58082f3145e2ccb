/**
 * Compares two values line by line, in bounded time and with a bounded result.
 * @module
 */
import { diffArrays } from "diff";
import { utf8Of } from "#client/internal";
import type { Content } from "../api/types.ts";
import { visible } from "./keys.ts";
import { formatsOf, shownBytesMax, viewOf } from "./values.ts";

/** The most lines that a diff adds and removes. Its time and its rows grow with this number. */
export const editsMax = 1_000;
const contextLines = 3;

export interface Line {
  readonly kind: "same" | "added" | "removed";
  readonly text: string;
}

/** A `fold` stands for unchanged lines that are not shown. */
export type Row = Line | { readonly kind: "fold"; readonly lines: number };

export type Diff =
  | { readonly kind: "equal" }
  | { readonly kind: "json" | "text"; readonly rows: readonly Row[] }
  /** There are no rows. `offset` is that of the first byte that differs. */
  | { readonly kind: "binary" | "large" | "rewritten"; readonly offset: number };

/** Null stands for an absent key, which differs from an empty value. */
export function diffOf(before: Content | null, after: Content | null): Diff {
  const present = [before, after].filter((side) => side !== null);
  const offset = before === null || after === null ? 0 : firstDifference(before.value, after.value);
  if (offset === undefined || present.length === 0) return { kind: "equal" };
  if (present.some(({ value }) => value.length > shownBytesMax)) return { kind: "large", offset };
  if (!present.every(({ value }) => isText(value))) return { kind: "binary", offset };
  const isJson = present.every(({ value, contentType }) => formatsOf(value, contentType).includes("json"));
  // Indenting would hide a change of white space alone.
  const isReformatted =
    isJson && new Set(present.map(({ value }) => viewOf(value, "json"))).size < present.length;
  const kind = isJson && !isReformatted ? "json" : "text";
  const linesOf = (side: Content | null): string[] =>
    side === null ? [] : viewOf(side.value, kind).split("\n");
  const lines = diffLines(linesOf(before), linesOf(after));
  return lines === undefined ? { kind: "rewritten", offset } : { kind, rows: folded(lines) };
}

/**
 * A shortest edit script.
 * @returns undefined if it has more than `editsMax` edits
 */
export function diffLines(a: readonly string[], b: readonly string[]): Line[] | undefined {
  return diffArrays([...a], [...b], { maxEditLength: editsMax })?.flatMap(({ added, removed, value }) => {
    const kind = added ? "added" : removed ? "removed" : "same";
    return value.map((text): Line => ({ kind, text }));
  });
}

function folded(lines: readonly Line[]): Row[] {
  const rows: Row[] = [];
  lines.forEach(({ kind, text }, i) => {
    const near = lines.slice(Math.max(0, i - contextLines), i + contextLines + 1);
    const last = rows.at(-1);
    // Backslashes stay, because JSON is full of them.
    if (near.some((line) => line.kind !== "same"))
      rows.push({ kind, text: text.replace(/[^\t\\]+/g, visible) });
    else if (last?.kind === "fold") rows[rows.length - 1] = { kind: "fold", lines: last.lines + 1 };
    else rows.push({ kind: "fold", lines: 1 });
  });
  return rows;
}

function isText(value: Uint8Array): boolean {
  const text = utf8Of(value);
  return text !== undefined && !/[^\P{Cc}\t\n\r]/u.test(text);
}

function firstDifference(a: Uint8Array, b: Uint8Array): number | undefined {
  const offset = a.findIndex((byte, i) => byte !== b[i]);
  if (offset >= 0) return offset;
  return a.length === b.length ? undefined : a.length;
}
