import { escapeKey, fromJson, isWellFormed, type JsonBytes, toBytes } from "./bytes.ts";
import { badParameter } from "./errors.ts";
import type { Key, Range } from "./types.ts";

/** Keys of a keyspace that begin with a text, and are told without it. */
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

  /** Where a key is asked for. URL libraries rewrite paths that end in dots. */
  pathOf(key: Key): string {
    const escaped = this.escape(key);
    return /^\.{0,2}$/.test(escaped) ? `/kv?key=${escaped}` : `/kv/${escaped}`;
  }

  /** As operations of a batch name it. */
  wholeKey(key: Key): Key {
    if (typeof key === "string") return this.text + key;
    const start = toBytes(this.text);
    const whole = new Uint8Array(start.length + key.length);
    whole.set(start);
    whole.set(key, start.length);
    return whole;
  }

  /** A key of ours, as an answer has it. */
  ownKey(key: JsonBytes): Key {
    return typeof key === "string"
      ? key.slice(this.text.length)
      : fromJson(key).subarray(toBytes(this.text).length);
  }

  /** What selects it in a query. */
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

  /** The same where a single key has no name of its own. */
  scanQuery(range: Range): string {
    if (!("key" in range)) return this.query(range);
    const key = this.escape(range.key);
    return this.#between(key, `${key}%00`);
  }

  #between(start: string, end: string): string {
    return end === "" ? `start=${start}` : `start=${start}&end=${end}`;
  }

  /** The first key behind all of ours: text has no byte 0xff, so the last one can be raised. */
  #end(): string {
    const end = toBytes(this.text).slice();
    const last = end.length - 1;
    if (last >= 0) end[last] = (end[last] ?? 0) + 1;
    return escapeKey(end);
  }
}
