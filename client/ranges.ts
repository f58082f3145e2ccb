import { escapeKey, fromJson, isWellFormed, type JsonBytes, toBytes } from "./bytes.ts";
import { badParameter } from "./errors.ts";
import type { Key, Range } from "./types.ts";

/** Adds a prefix to the keys in requests, and strips it from the keys in responses. */
export class KeyPrefix {
  declare readonly text: string;
  readonly #escaped: string;

  /** @throws KvorumError `bad_parameter` unless the prefix has a UTF-8 form, on which `ownKey` and `#end` rely */
  constructor(text: string) {
    if (!isWellFormed(text)) {
      throw badParameter("the prefix has an unpaired surrogate");
    }
    this.text = text;
    this.#escaped = escapeKey(text);
  }

  escape(key: Key): string {
    return this.#escaped + escapeKey(key);
  }

  /** The path of a key. URL parsers rewrite `.` and `..` segments, so those keys go in the query. */
  pathOf(key: Key): string {
    const escaped = this.escape(key);
    return /^\.{0,2}$/.test(escaped) ? `/kv?key=${escaped}` : `/kv/${escaped}`;
  }

  /** The key with the prefix, for a batch. */
  wholeKey(key: Key): Key {
    if (typeof key === "string") return this.text + key;
    const start = toBytes(this.text);
    const whole = new Uint8Array(start.length + key.length);
    whole.set(start);
    whole.set(key, start.length);
    return whole;
  }

  /** Strips the prefix from a key in a response. */
  ownKey(key: JsonBytes): Key {
    return typeof key === "string"
      ? key.slice(this.text.length)
      : fromJson(key).subarray(toBytes(this.text).length);
  }

  /** The query parameters that select a range. */
  query(range: Range): string {
    if ("key" in range) return `key=${this.escape(range.key)}`;
    if ("prefix" in range) return `prefix=${this.escape(range.prefix)}`;
    const { start, end } = range;
    if (start === undefined && end === undefined) return `prefix=${this.#escaped}`;
    return this.#between(
      start === undefined ? this.#escaped : this.escape(start),
      end === undefined ? this.#end() : this.escape(end),
    );
  }

  /** Like `query`, for scans, which have no `key` parameter. */
  scanQuery(range: Range): string {
    if (!("key" in range)) return this.query(range);
    const key = this.escape(range.key);
    return this.#between(key, `${key}%00`);
  }

  #between(start: string, end: string): string {
    return end === "" ? `start=${start}` : `start=${start}&end=${end}`;
  }

  /** The first key after all keys with the prefix. UTF-8 never contains 0xff, so the last byte can be incremented. */
  #end(): string {
    const end = toBytes(this.text).slice();
    const last = end.length - 1;
    if (last >= 0) end[last] = (end[last] ?? 0) + 1;
    return escapeKey(end);
  }
}
