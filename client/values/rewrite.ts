/**
 * Relates the writes of an update or a transaction to its own reads (R98, ADR 132).
 * @module
 */
import { getOrCreate } from "../base/maps.ts";
import type { Key } from "../base/types.ts";
import { textOf } from "./bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue, plainJson, schemaOf, textIn } from "./codec.ts";
import { isJsonType } from "./json-check.ts";
import { parse, reject, stringify } from "./json-text.ts";
import { LongNumbers } from "./long-numbers.ts";
import {
  type Input,
  inputOf,
  rejectUnstable,
  type SchemaParts,
  type StoredForm,
  storedFormOf,
} from "./stored-form.ts";
import { contentsOf, partAt } from "./structure.ts";
import {
  dropAdvice,
  keptFor,
  nameOf,
  type Origin,
  pathsOf,
  restore,
  traceOf,
  type Unknown,
} from "./unknown-fields.ts";

/**
 * Marks an object whose place does not identify it: an element of an array that hides fields, or the value of
 * a deleted key. The property is enumerable, so that `{ ...object }` keeps it. Its value is an empty object,
 * so that a log shows nothing that the schema has stripped.
 */
const mark = Symbol("kvorum.element");

/** A key of a view. */
export interface Place {
  readonly keyspace: string;
  readonly prefix: string;
  readonly key: Key;
}

/** One read of a key. */
interface Reading {
  /** Undefined without a schema, and with one that drops unknown fields. */
  readonly origin?: Origin | undefined;
  /** The stored form and the `contentsOf` the value read, if the key holds another text. */
  readonly converted?: { readonly encoded: string; readonly contents: string } | undefined;
}

/** The reads and writes of one run of a callback. It must be ended, because it marks the values read. */
export class Rewrite {
  /** The latest read of each key through each schema, the most recent last. `anyValue` stands for none. */
  readonly #reads = new Map<string, Map<object, Reading>>();
  /** The keys of which a read has hidden fields, and what the run has done with them. */
  readonly #hiding = new Map<string, { isDeleted?: true; isCopied?: true }>();
  readonly #numbers = new LongNumbers();
  /** The origins of the objects that were read, and of the values of their marks. */
  readonly #traced = new Map<unknown, { readonly origin: Origin; readonly place: Place }>();
  readonly #marked = new Set<object>();
  #hasEnded = false;

  /** Returns a codec for one key, which notes what its reads hide and round. */
  readerOf<T>(codec: Codec<T>, place: Place): Codec<T> {
    const parts = schemaOf(codec);
    if (parts) return { ...codec, decode: (bytes) => this.#read(parts, place, textIn(bytes)) };
    if (!isSchemaless(codec)) return codec;
    const decode: Codec<T>["decode"] = (bytes, type) => {
      if (isJsonType(codec.contentType || type)) this.#numbers.note(idOf(place), textOf(bytes));
      if (this.#hiding.has(idOf(place))) this.#note(place, anyValue, {});
      return codec.decode(bytes, type);
    };
    return { ...codec, decode };
  }

  /**
   * Encodes a value that replaces that of its key. Later changes of `value` do not count.
   * @throws KvorumError `invalid_value`, also if it lacks a field that a read of this run has hidden
   */
  async encodePut<T>(codec: Codec<T>, place: Place, value: T): Promise<string | Uint8Array> {
    const parts = schemaOf(codec);
    if (!parts && !isSchemaless(codec)) return await encodeValue(codec, value);
    const isChecked = this.#hiding.size > 0 && !parts?.dropsUnknown;
    const read = isChecked ? this.#readingOf(place, parts?.schema ?? anyValue)?.origin : undefined;
    const isJson = isJsonType(contentTypeOf(codec, value));
    if (!isJson) {
      if (read) checkNothingDropped(place, read, undefined);
      return await encodeValue(codec, value);
    }
    const input = parts ? inputOf(parts, value) : { value, form: value, encoded: stringify(value) };
    if (isChecked) keptFor(input, undefined, (part) => this.#noteCopied(part, place));
    const { encoded } = parts ? await this.#storedFormOf(parts, place, input) : input;
    if (read?.hides) checkNothingDropped(place, read, parse(encoded));
    return this.#numbers.restore(idOf(place), encoded);
  }

  /** Encodes the result of an update's function. Later changes of `value` do not count. */
  async encodeUpdate<T>(codec: Codec<T>, place: Place, value: T): Promise<string | Uint8Array> {
    const parts = schemaOf(codec);
    if (!parts) return await this.encodePut(codec, place, value);
    return (await this.merge(parts, place, inputOf(parts, value))).encoded;
  }

  /**
   * Returns the stored form of a value, with the unknown fields that belong to it.
   * @throws KvorumError `invalid_value`
   */
  async merge<T>(parts: SchemaParts<T>, place: Place, input: Input): Promise<StoredForm<T>> {
    const origin = this.#readingOf(place, parts.schema)?.origin;
    const mayKeep = this.#hiding.size > 0 && !parts.dropsUnknown;
    const kept = mayKeep ? keptFor(input, origin, (part) => this.#originOf(part, place)) : undefined;
    const own = await this.#storedFormOf(parts, place, input);
    const encoded = kept ? await withUnknown(parts, input, own, kept) : own.encoded;
    return { encoded: this.#numbers.restore(idOf(place), encoded), value: own.value };
  }

  /**
   * A write after a delete creates a new value.
   * @throws KvorumError `invalid_value` if the value has moved to another key without its unknown fields
   */
  noteDeleted(place: Place): void {
    if (this.#reads.size === 0) return;
    const id = idOf(place);
    this.#noteUse(id, "isDeleted");
    for (const { origin } of this.#reads.get(id)?.values() ?? [])
      if (origin?.hides) this.#mark(origin, place);
    this.#reads.delete(id);
  }

  /** Removes the marks. A read that completes later marks nothing. */
  end(): void {
    this.#hasEnded = true;
    for (const value of this.#marked) Reflect.deleteProperty(value, mark);
  }

  async #read<T>(parts: SchemaParts<T>, place: Place, encoded: string): Promise<T> {
    const { stored, value } = await parts.read(encoded);
    if (this.#hasEnded) return value;
    const id = idOf(place);
    const written = writableOf(parts, value);
    const origin = parts.dropsUnknown
      ? undefined
      : traceOf(stored, written ?? { value, form: value }, JSON.stringify(id));
    const isConverted = written !== undefined && written.encoded !== encoded;
    const converted = isConverted ? { encoded: written.encoded, contents: contentsOf(value) } : undefined;
    this.#note(place, parts.schema, { origin, converted });
    this.#numbers.note(id, encoded);
    if (origin) this.#register(origin, place);
    if (origin?.hides) getOrCreate(this.#hiding, id, () => ({}));
    return value;
  }

  #note(place: Place, schema: object, reading: Reading): void {
    const reads = getOrCreate(this.#reads, idOf(place), () => new Map());
    reads.delete(schema);
    reads.set(schema, reading);
  }

  /** A schema sees the value as it has read it itself, or else as the latest read has. */
  #readingOf(place: Place, schema: object): Reading | undefined {
    const reads = this.#reads.get(idOf(place));
    return reads?.get(schema) ?? [...(reads?.values() ?? [])].at(-1);
  }

  /**
   * The value read must be storable too. Otherwise a schema that rounds, as from milliseconds to seconds,
   * would turn an untouched field into 0, which reads as 0.
   */
  async #storedFormOf<T>(parts: SchemaParts<T>, place: Place, input: Input): Promise<StoredForm<T>> {
    const converted = this.#reads.get(idOf(place))?.get(parts.schema)?.converted;
    const own = await storedFormOf(parts, input);
    if (converted === undefined) return own;
    // A default may be no valid input, so that the caller must replace it. It is not converted twice then.
    const again = await parts.check(converted.encoded).then(contentsOf, () => converted.contents);
    return again === converted.contents ? own : rejectUnstable(parts);
  }

  #register(origin: Origin, place: Place): void {
    this.#traced.set(origin.value, { origin, place });
    for (const part of origin.parts.values()) {
      this.#register(part, place);
      if (origin.elements) this.#mark(part, place);
    }
  }

  /** A frozen object stays without a mark. */
  #mark(origin: Origin, place: Place): void {
    const { value } = origin;
    if (Array.isArray(value)) return;
    const token = {};
    this.#traced.set(token, { origin, place });
    if (Reflect.set(value, mark, token)) this.#marked.add(value);
  }

  #tracedOf(value: object): { readonly origin: Origin; readonly place: Place } | undefined {
    const token: unknown = Reflect.get(value, mark);
    if (this.#traced.has(token)) this.#marked.add(value);
    return this.#traced.get(value) ?? this.#traced.get(token);
  }

  /** Unknown fields stay within their view, because a copy to another prefix may be meant to omit them. */
  #originOf(value: object, target: Place): Origin | undefined {
    const traced = this.#tracedOf(value);
    if (traced === undefined) return undefined;
    const { origin, place } = traced;
    const isSameView = place.keyspace === target.keyspace && place.prefix === target.prefix;
    return isSameView || idOf(place) === idOf(target) ? origin : this.#noteCopied(value, target);
  }

  /** Notes that an object is written to `target` without its unknown fields. */
  #noteCopied(value: object, target: Place): undefined {
    const traced = this.#tracedOf(value);
    if (traced?.origin.hides && idOf(traced.place) !== idOf(target))
      this.#noteUse(idOf(traced.place), "isCopied");
  }

  /** A copy without the unknown fields loses nothing while its source stays. */
  #noteUse(id: string, use: "isDeleted" | "isCopied"): void {
    const uses = this.#hiding.get(id);
    if (uses === undefined) return;
    uses[use] = true;
    if (uses.isDeleted && uses.isCopied)
      reject(
        "the move would drop fields that the schema strips; write the value with update in the same view, " +
          `move it without the schema, ${dropAdvice}`,
      );
  }
}

function isSchemaless(codec: object): boolean {
  return codec === anyValue || codec === plainJson;
}

/** @returns undefined for an output that has no JSON form. A read must not fail for that. */
function writableOf<T>(parts: SchemaParts<T>, value: T): Input | undefined {
  try {
    return inputOf(parts, value);
  } catch {
    return undefined;
  }
}

function checkNothingDropped({ prefix, key }: Place, read: Unknown, written: unknown): void {
  const dropped = pathsOf(read).find((path) => partAt(written, path) === undefined);
  if (dropped === undefined) return;
  reject(
    `the put of ${JSON.stringify(prefix + textOf(key))} would drop the field ${nameOf(dropped)}, which the ` +
      "schema has hidden from this transaction's read; use update with that schema to keep it, delete the " +
      `key first to replace the value, ${dropAdvice}`,
  );
}

/**
 * @throws KvorumError `invalid_value` if the schema reads one of the fields in the new value, as another
 *   variant of a union may
 */
async function withUnknown<T>(
  parts: SchemaParts<T>,
  input: Input,
  own: StoredForm<T>,
  kept: Unknown,
): Promise<string> {
  const merged = parse(own.encoded);
  restore(kept, parse(input.encoded), merged);
  const encoded = stringify(merged);
  const read = await parts.read(encoded).catch(() => undefined);
  if (read && contentsOf(read.value) === contentsOf(own.value)) return encoded;
  const names = [...new Set(pathsOf(kept).map(nameOf))].join(", ");
  return reject(
    `one of the stored fields that the schema strips (${names}) would change the new value; ` +
      `set it to undefined, remove it in upgrade, ${dropAdvice}`,
  );
}

function idOf({ keyspace, prefix, key }: Place): string {
  return `${keyspace}/${prefix}${textOf(key)}`;
}
