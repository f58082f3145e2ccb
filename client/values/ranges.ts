import { joined } from "../base/chunks.ts";
import { badParameter } from "../base/errors.ts";
import type { Key, Range } from "../base/types.ts";
import { type Bounds, boundsOf, holds, isEmpty } from "./bounds.ts";
import { escapeKey, fromJson, isWellFormed, type JsonBytes, textOf, toBytes } from "./bytes.ts";

/** Adds a prefix to the keys in requests, and strips it from the keys in responses. */
export class KeyPrefix {
  declare readonly text: string;
  readonly #escaped: string;

  /** @throws KvorumError `bad_parameter` unless the prefix has a UTF-8 form, on which `ownKey` relies */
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
    return typeof key === "string" ? this.text + key : joined([toBytes(this.text), key]);
  }

  /** Strips the prefix from a key in a response. */
  ownKey(key: JsonBytes): Key {
    return typeof key === "string"
      ? key.slice(this.text.length)
      : fromJson(key).subarray(toBytes(this.text).length);
  }

  /** The complete keys of a range. */
  bounds(range: Range): Bounds {
    return boundsOf(range, (key) => this.wholeKey(key));
  }

  /**
   * The query parameters that select a range for a scan or a range delete.
   * @param delimiter - selects one level. The prefix names that level, so it is then sent beside any bounds.
   */
  scanQuery(range: Range, delimiter?: Key): string {
    const prefix = `prefix=${this.escape("prefix" in range ? range.prefix : "")}`;
    const level = delimiter === undefined ? "" : `${prefix}&delimiter=${escapeKey(delimiter)}`;
    if (!("key" in range || "start" in range || "end" in range)) return level || prefix;
    const { start, end } = this.bounds(range);
    const bounds = `start=${escapeKey(textOf(start))}${end.length > 0 ? `&end=${escapeKey(textOf(end))}` : ""}`;
    return level ? `${bounds}&${level}` : bounds;
  }

  /**
   * Servers watch a list of keys and prefixes, or one range that is not empty. Any other intersection is
   * watched through its key or prefix, and `includes` then tells which changes belong to it.
   */
  watchQuery(ranges: readonly Range[]): { query: string; includes?: (key: JsonBytes) => boolean } {
    let isWider = false;
    const parts = ranges.map((range) => {
      const isIntersection = Object.keys(range).length > 1;
      if ("key" in range) {
        isWider ||= isIntersection;
        return `key=${this.escape(range.key)}`;
      }
      const isExpressible = ranges.length === 1 && !isEmpty(this.bounds(range));
      if (isExpressible || !("prefix" in range)) return this.scanQuery(range);
      isWider ||= isIntersection;
      return `prefix=${this.escape(range.prefix)}`;
    });
    const query = parts.join("&");
    if (!isWider) return { query };
    const all = ranges.map((range) => this.bounds(range));
    return { query, includes: (key) => all.some((bounds) => holds(bounds, fromJson(key))) };
  }
}
