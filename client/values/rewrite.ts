/**
 * Keeps the stored data that a schema hides through a read-modify-write (R98, ADR 79).
 * @module
 */

import { ignore } from "../arguments/check.ts";
import { getOrCreate } from "../base/maps.ts";
import type { Key } from "../base/types.ts";
import { textOf } from "./bytes.ts";
import {
  anyValue,
  type Codec,
  contentTypeOf,
  type Decoded,
  dropAdvice,
  encodeValue,
  inputOf,
  isJsonType,
  isLossy,
  plainJson,
  readHasHidden,
  type SchemaParts,
  schemaOf,
} from "./codec.ts";
import { noteHidden } from "./hidden-keys.ts";
import { reject } from "./json-text.ts";
import { LongNumbers } from "./long-numbers.ts";
import { jsonCopyOf, type Origin, traceOrigin } from "./origin.ts";
import { nameOf, type Patch, Patches, removalsIn, textAt } from "./patches.ts";
import { storedFormOf, type Writer } from "./stored-form.ts";
import { applyNeutral, sameAs } from "./trials.ts";
import { keepUntouched } from "./untouched.ts";

/**
 * Marks an object whose place does not identify it: an element of an array that hides data, or the value of a
 * deleted key. The property is enumerable, so that `{ ...object }` keeps it. Its value is an empty object, so
 * that a log shows nothing that the schema has stripped.
 */
const mark = Symbol("kvorum.element");

/** Reads the present value of a key; null if it is absent. */
type Load = (place: Place) => Loaded | Promise<Loaded>;
type Loaded = { readonly value: Uint8Array } | null;

/** A key of a view. */
export interface Place {
  readonly keyspace: string;
  readonly prefix: string;
  readonly key: Key;
}

interface Traced {
  readonly origin: Origin;
  readonly place: Place;
}

/** The origins of a value that was read, of its objects and arrays, and of the elements that need a mark. */
interface Trace {
  readonly origin: Origin | undefined;
  readonly parts: ReadonlyMap<object, Origin>;
  readonly elements: ReadonlyMap<object, Origin>;
}

/** One read of a key through a schema. */
interface Reading {
  readonly output: unknown;
  readonly origin: Origin | undefined;
}

/** The reads and writes of one run of a callback. It must be ended, because it marks the values read. */
export class Rewrite {
  readonly #load: Load | undefined;
  /** The latest read of each key through each schema, the most recent last. */
  readonly #reads = new Map<string, Map<object, Reading>>();
  /** The keys of which a read has hidden data that a write must keep, and what the run has done with them. */
  readonly #lossy = new Map<string, { isDeleted?: true; isCopiedOut?: true }>();
  readonly #numbers = new LongNumbers();
  /** The origins of values, by the objects that were read, and by the values of their marks. */
  readonly #traced = new Map<unknown, Traced>();
  readonly #marked = new Set<object>();
  /** A schema's output was not its stored value. */
  #hasDiffered = false;
  #hasEnded = false;

  /** @param load - serves a put of a key that the caller has read outside this run */
  constructor(load?: Load) {
    this.#load = load;
  }

  /** Returns a codec for one key, whose `encode` restores what the reads of this run have hidden. */
  codecFor<T>(codec: Codec<T>, place: Place): Codec<T> {
    const parts = schemaOf(codec);
    const { contentType } = codec;
    if (parts)
      return {
        contentType,
        encode: async (value) =>
          this.#load &&
          !this.#reads.has(idOf(place)) &&
          readHasHidden(codec, place.prefix, place.key) !== false
            ? this.overStored(parts, place, value)(this.#load)
            : this.#encode(parts, place, inputOf(parts, value), value),
        decode: (bytes) => this.#decode(parts, place, bytes),
      };
    if (!isSchemaless(codec)) return codec;
    return {
      contentType,
      encode: async (value) => {
        const isJson = isJsonType(contentTypeOf(codec, value));
        const encoded = await encodeValue(codec, value);
        return isJson ? this.#numbers.restore(idOf(place), encoded as string) : encoded;
      },
      decode: (bytes, type) => {
        if (isJsonType(contentType || type)) this.#numbers.note(idOf(place), textOf(bytes));
        return codec.decode(bytes, type);
      },
    };
  }

  /**
   * Prepares a put of a value that may stem from a read outside this run. Later changes of `value` do not
   * count.
   * @param repeatableMs - the wall time, if the request has the caller's own idempotency key
   * @returns a function that loads the stored value, and encodes the new one with the data that the schema
   *   hides
   */
  overStored<T>(
    parts: SchemaParts<T>,
    place: Place,
    value: T,
    repeatableMs?: number,
  ): (load: Load) => Promise<string> {
    const encoded = inputOf(parts, value);
    const copy = jsonCopyOf(value, (original, own) => {
      const traced = this.#tracedOf(original);
      if (traced) this.#traced.set(own, traced);
    });
    return async (load) => {
      const old = await load(place);
      this.noteAbsent(place);
      // A value that the schema rejects was not the source of the new one, and is replaced.
      if (old) await this.#decode(parts, place, old.value).catch(ignore);
      return this.#encode(parts, place, encoded, copy, repeatableMs);
    };
  }

  /** A write after a read that found the key absent creates a new value. */
  noteAbsent(place: Place): void {
    if (this.#hasDiffered) this.#reads.delete(idOf(place));
  }

  /**
   * A write after a delete creates a new value too, unless it writes the value read or a copy of it.
   * @throws KvorumError `invalid_value` if the value has moved to another view
   */
  noteDeleted(place: Place): void {
    if (!this.#hasDiffered) return;
    const id = idOf(place);
    this.#noteUse(id, "isDeleted");
    for (const { output, origin } of this.#reads.get(id)?.values() ?? [])
      if (origin?.hides && origin.kind === "object") this.#mark(output as object, { origin, place });
    this.#reads.delete(id);
  }

  /**
   * @throws KvorumError `invalid_value` for a write without a schema, after a read through one has hidden
   *   data
   */
  checkWrite<T>(codec: Codec<T>, place: Place): void {
    if (this.#lossy.size === 0 || !isSchemaless(codec)) return;
    if (this.#lossy.has(idOf(place)) && this.#reads.has(idOf(place)))
      reject(`the write would drop fields that the schema strips; use that codec, ${dropAdvice}`);
  }

  /** Removes the marks. A read that completes later marks nothing. */
  end(): void {
    this.#hasEnded = true;
    for (const value of this.#marked) Reflect.deleteProperty(value, mark);
  }

  async #decode<T>(parts: SchemaParts<T>, place: Place, bytes: Uint8Array): Promise<T> {
    const decoded = await parts.read(bytes);
    const hides = isLossy(parts, decoded);
    // An inverse that restores all the stored data leaves nothing to trace.
    const trace = parts.invert && !hides ? undefined : await traceOf(parts, bytes, decoded, place);
    if (this.#hasEnded) return decoded.value;
    const origin = trace?.origin;
    for (const [value, from] of trace?.parts ?? []) this.#traced.set(value, { origin: from, place });
    for (const [value, from] of trace?.elements ?? []) this.#mark(value, { origin: from, place });
    const id = idOf(place);
    const reads = getOrCreate(this.#reads, id, () => new Map());
    reads.delete(parts.schema);
    reads.set(parts.schema, { output: decoded.value, origin });
    this.#hasDiffered ||= origin?.differs === true;
    this.#numbers.note(id, decoded.encoded);
    if (hides && !parts.dropsUnknown) {
      getOrCreate(this.#lossy, id, () => ({}));
      noteHidden(parts.schema, place.prefix + textOf(place.key));
    }
    return decoded.value;
  }

  /** A copy to another view omits hidden data, so the source must stay. */
  #noteUse(id: string, use: "isDeleted" | "isCopiedOut"): void {
    const uses = this.#lossy.get(id);
    if (uses === undefined) return;
    uses[use] = true;
    if (uses.isDeleted && uses.isCopiedOut)
      reject(
        "a move to another view would drop fields that the schema strips; use one view for both keys, " +
          dropAdvice,
      );
  }

  /** A frozen object stays without a mark. */
  #mark(value: object, traced: Traced): void {
    const token = {};
    this.#traced.set(token, traced);
    if (Reflect.set(value, mark, token)) this.#marked.add(value);
  }

  /** A schema sees the value as it has read it itself, or else as the latest read has. */
  #originAt(place: Place, schema: object): Origin | undefined {
    const reads = this.#reads.get(idOf(place));
    return (reads?.get(schema) ?? [...(reads?.values() ?? [])].at(-1))?.origin;
  }

  #tracedOf(value: object): Traced | undefined {
    const token: unknown = Reflect.get(value, mark);
    if (this.#traced.has(token)) this.#marked.add(value);
    return this.#traced.get(value) ?? this.#traced.get(token);
  }

  /** Hidden data stays within its view, because a copy to another prefix may be meant to omit it. */
  #originOf(value: object, target: Place): Origin | undefined {
    const traced = this.#tracedOf(value);
    if (traced === undefined) return undefined;
    const { origin, place } = traced;
    const isSameView = place.keyspace === target.keyspace && place.prefix === target.prefix;
    if (isSameView || idOf(place) === idOf(target)) return origin;
    if (origin.hides) this.#noteUse(idOf(place), "isCopiedOut");
    return undefined;
  }

  /**
   * Everything that depends on `value` happens before the first `await`, so later changes do not count.
   * @param encoded - the schema's input for `value`
   */
  async #encode<T>(
    parts: SchemaParts<T>,
    place: Place,
    encoded: string,
    value: unknown,
    repeatableMs?: number,
  ): Promise<string> {
    const id = idOf(place);
    if (!this.#hasDiffered)
      return this.#numbers.restore(id, await storedFormOf(parts, encoded, { repeatableMs }));
    const { check, invert, dropsUnknown } = parts;
    const patches = new Patches(value, this.#originAt(place, parts.schema), (part) =>
      this.#originOf(part, place),
    );
    const doubtful = dropsUnknown ? undefined : patches.doubtfulArray();
    if (doubtful)
      reject(
        `the write would drop data that the schema strips in the elements of ${nameOf(doubtful)}. Give ` +
          "them an id, copy them with { ...element } inside update, add and remove them in separate " +
          `updates, sort or filter them outside the schema, ${dropAdvice}`,
      );
    const { input, applied } = invert
      ? { input: encoded, applied: [] }
      : await keepUntouched(check, encoded, patches);
    const own = await storedFormOf(parts, input, { repeatableMs, untouched: applied });
    return this.#numbers.restore(id, await restore(parts, own, dropsUnknown ? [] : patches.all));
  }
}

function isSchemaless(codec: object): boolean {
  return codec === anyValue || codec === plainJson;
}

/**
 * Traces a read. If it has hidden data, a second read finds the objects that the schema returns for every
 * read, such as the fallback of `catch`. Such an object can occur in several fields and keys, so its identity
 * does not determine its origin, and the trace omits it.
 */
async function traceOf<T>(
  schema: SchemaParts<T>,
  bytes: Uint8Array,
  decoded: Decoded<T>,
  place: Place,
): Promise<Trace> {
  const parts = new Map<object, Origin>();
  const elements = new Map<object, Origin>();
  const origin = traceOrigin(decoded.stored, decoded.value, JSON.stringify(idOf(place)), {
    part: (value, from) => parts.set(value, from),
    element: (value, from) => elements.set(value, from),
  });
  if (origin?.hides) {
    const omit = (value: object): void => {
      parts.delete(value);
      elements.delete(value);
    };
    const again = await schema.read(bytes);
    traceOrigin(again.stored, again.value, "", { part: omit, element: ignore });
  }
  return { origin, parts, elements };
}

/**
 * Applies the patches that leave the schema's output unchanged. Any other is input of the schema, such as the
 * old name of a field that it renames, and would undo the caller's change.
 * @throws KvorumError `invalid_value` if the new value has nothing in place of such a patch
 */
async function restore(
  { check, invert }: Writer,
  encoded: string,
  patches: readonly Patch[],
): Promise<string> {
  if (patches.length === 0) return encoded;
  const written: unknown = JSON.parse(encoded);
  const isAbsent = ({ path }: Patch): boolean => textAt(written, path) === undefined;
  const lacksField = (patch: Patch): boolean => removalsIn(patch).some(isAbsent);
  const open = patches.filter((patch) => "text" in patch || isAbsent(patch) || lacksField(patch));
  const trials = await applyNeutral(check, encoded, sameAs(await check(encoded)), open);
  // An inverse that omits a field which the schema reads has cleared it.
  const lost = trials.rejected.find((patch) => (!invert && isAbsent(patch)) || lacksField(patch));
  if (lost)
    reject(
      `the write would drop the field ${nameOf(lost.path)}; remove it in upgrade, or set it to undefined`,
    );
  return trials.encoded;
}

function idOf({ keyspace, prefix, key }: Place): string {
  return `${keyspace}/${prefix}${textOf(key)}`;
}
