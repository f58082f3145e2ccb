/**
 * The rows of exports and backups, validated as the cluster would validate them.
 * @module
 */
import { isUtf8 } from "node:buffer";
import { contentTypeBytesMax, keyBytesMax, parseDurationMs, ttlMsMax } from "#proto";
import { type Document, isDocument } from "#proto/responses";
import { type Timers, wallMs } from "../base/environment.ts";

/** The fields that a row may have. `revision` is informational: a written key always gets a new one. */
export const rowFields: readonly string[] = ["key", "value", "content_type", "expires", "ttl", "revision"];

/** The clocks of the cluster that wrote `expires` and of this machine may differ. */
const skewMsMax = 86_400_000;

/** Text, or bytes that are not UTF-8. */
export type JsonBytes = string | { readonly base64: string };

/** A key to be written. */
export interface Row {
  readonly key: JsonBytes;
  readonly value: JsonBytes;
  readonly contentType?: string | undefined;
  /** Counts from the write. */
  readonly ttlMs?: number | undefined;
  /** Milliseconds since the epoch. */
  readonly expiresMs?: number | undefined;
  /** The revision that the write may replace; 0: the key must be absent. */
  readonly ifRevision?: number;
}

/** The reason why an item is not a row. */
export class InvalidRow extends Error {
  /** The required field that the item lacks, if that is the reason. */
  readonly missing: RequiredField | undefined;

  constructor(reason: string, missing?: RequiredField) {
    super(reason);
    this.missing = missing;
  }
}

type RequiredField = "key" | "value";

/** Validates an item as a row. An optional field that is null counts as absent. */
export function parseRow(item: unknown): Row | InvalidRow {
  if (!isDocument(item))
    return new InvalidRow('expected one object per line, such as {"key":"a","value":"1"}');
  if (item["key"] === undefined && item["error"] !== undefined)
    return new InvalidRow("the export failed here, so the file is incomplete");
  try {
    const key = bytesField(item, "key");
    const keyBytes = byteLength(key);
    if (keyBytes === 0 || keyBytes > keyBytesMax)
      throw new InvalidRow(`"key" must have 1 to ${keyBytesMax} bytes, not ${keyBytes}`);
    const value = bytesField(item, "value");
    const ttlMs = optional(item["ttl"], ttlMsOf);
    const expiresMs = optional(item["expires"], expiresMsOf);
    if (ttlMs !== undefined && expiresMs !== undefined)
      throw new InvalidRow('give "ttl" or "expires", not both');
    return { key, value, contentType: optional(item["content_type"], contentTypeOf), ttlMs, expiresMs };
  } catch (error) {
    if (error instanceof InvalidRow) return error;
    throw error;
  }
}

export function isExpired({ expiresMs }: Row, clock: Timers): boolean {
  return expiresMs !== undefined && expiresMs <= wallMs(clock);
}

/** Whether the row expires later than any TTL allows. Writing it shortens its life to that limit. */
export function exceedsTtlLimit({ expiresMs }: Row, clock: Timers): boolean {
  return expiresMs !== undefined && expiresMs - wallMs(clock) > ttlMsMax + skewMsMax;
}

export function jsonBytesOf(bytes: Uint8Array): JsonBytes {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return isUtf8(buffer) ? buffer.toString() : { base64: buffer.toString("base64") };
}

export function byteLength(bytes: JsonBytes): number {
  return typeof bytes === "string" ? Buffer.byteLength(bytes) : Buffer.byteLength(bytes.base64, "base64");
}

function optional<T>(value: unknown, parse: (value: unknown) => T): T | undefined {
  return value === undefined || value === null ? undefined : parse(value);
}

function bytesField(item: Document, name: RequiredField): JsonBytes {
  const value = item[name];
  if (value === undefined) throw new InvalidRow(`"${name}" is missing`, name);
  if (typeof value === "string") {
    if (!/\p{Surrogate}/u.test(value)) return value;
    throw new InvalidRow(`"${name}" has half of a surrogate pair: write it as {"base64":"…"}`);
  }
  const base64 = isDocument(value) && Object.keys(value).length === 1 ? value["base64"] : undefined;
  if (typeof base64 !== "string") throw new InvalidRow(`"${name}" must be a string or {"base64":"…"}`);
  if (/^[A-Za-z0-9+/]*={0,2}$/.test(base64) && base64.replace(/==?$/, "").length % 4 !== 1) return { base64 };
  throw new InvalidRow(`"${name}" has invalid base64`);
}

function contentTypeOf(value: unknown): string {
  if (
    typeof value === "string" &&
    value.length <= contentTypeBytesMax &&
    /^[\t\x20-\x7e\x80-\xff]*$/.test(value)
  )
    return value;
  throw new InvalidRow(
    `"content_type" must be a valid header value of at most ${contentTypeBytesMax} characters`,
  );
}

function ttlMsOf(value: unknown): number {
  const ms = typeof value === "string" ? parseDurationMs(value) : undefined;
  if (ms !== undefined && ms > 0 && ms <= ttlMsMax) return ms;
  throw new InvalidRow(
    '"ttl" must be a whole number with a unit (ms, s, m, h or d), such as "30s", from 1ms to 3650d',
  );
}

const isoTime =
  /^((?:\d{4}|\+\d{6})-\d\d-\d\d)(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)? ?(?:Z|UTC|[+-]\d\d:?\d\d))?$/i;
const httpTime = /^(?:\w{3}, )?\d\d? [A-Z]{3} \d{4} \d\d:\d\d:\d\d (?:GMT|UTC|[+-]\d{4})$/i;

/** `Date.parse` alone would guess at 01/02/2030, use the local time zone, and turn February 30 into March. */
function expiresMsOf(value: unknown): number {
  const text = typeof value === "string" ? value.trim() : "";
  const day = isoTime.exec(text)?.[1];
  const isUnambiguous = day === undefined ? httpTime.test(text) : new Date(day).toJSON()?.startsWith(day);
  const ms = isUnambiguous ? Date.parse(text) : Number.NaN;
  if (Number.isNaN(ms))
    throw new InvalidRow('"expires" must be a time with its zone, such as "2030-01-31T12:00:00Z"');
  return ms;
}
