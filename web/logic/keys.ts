/**
 * Keys and shard bounds as text that hides nothing.
 * @module
 */
import { textOf } from "#client/internal";
import type { Keyspace } from "../api/types.ts";
import { parseHex } from "./values.ts";

/** Escapes what would be invisible or would reorder the text, and bytes that are not UTF-8. */
export function visible(key: string): string {
  return key.replace(/[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\\]/gu, (char) => {
    const code = char.codePointAt(0) ?? 0;
    if (char === "\\") return "\\\\";
    const isByte = code < 0x80 || (code >= 0xdc80 && code <= 0xdcff);
    return isByte ? `\\x${(code & 0xff).toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
}

type Layout = Pick<Keyspace, "partition" | "slots">;

/** A bound in hex as a slot or a key. An empty bound is the start or the end of the keyspace. */
export function boundText(hex: string, side: "start" | "end", { partition, slots = 0 }: Layout): string {
  if (partition === "range") return hex === "" ? side : `“${visible(textOf(parseHex(hex) ?? ""))}”`;
  if (side === "start") return `slot ${hex === "" ? 0 : slotOf(hex)}`;
  // Inclusive, so that neighbouring shards do not seem to share a slot.
  return `slot ${(hex === "" ? slots : slotOf(hex)) - 1}`;
}

export function rangeText(
  { start, end }: { readonly start: string; readonly end: string },
  layout: Layout,
): string {
  const first = boundText(start, "start", layout);
  const last = boundText(end, "end", layout);
  if (layout.partition === "range") return `${first} – ${last}`;
  return first === last ? first : `slots ${first.slice(5)}–${last.slice(5)}`;
}

function slotOf(hex: string): number {
  return Number.parseInt(hex.slice(0, 4), 16);
}

/** How the list of keys is grouped: by one of the delimiters of `prefixSteps`, or not at all. */
export type Grouping = "/" | ":" | "none";

/** The grouping that a route's parameter selects. */
export function groupingOf(parameter: string | undefined): Grouping {
  return parameter === ":" || parameter === "none" ? parameter : "/";
}

/** The prefixes of `prefix` that end at a `/` or `:`, each with its last part. */
export function prefixSteps(prefix: string): { readonly part: string; readonly prefix: string }[] {
  return [...prefix.matchAll(/[^/:]*[/:]|[^/:]+$/g)].map(({ 0: part, index }) => ({
    part,
    prefix: prefix.slice(0, index + part.length),
  }));
}
