/**
 * Keeps the stored data that a schema hides through a read-modify-write (R98, ADR 79).
 * @module
 */

import { ignore, type Warn } from "../arguments/check.ts";
import { getOrCreate } from "../base/maps.ts";
import type { Key } from "../base/types.ts";
import { textOf } from "./bytes.ts";
import {
  anyValue,
  type Codec,
  checkReplacement,
  type Decoded,
  encodeValue,
  type SchemaParts,
  schemaOf,
} from "./codec.ts";
import { stringify } from "./json-text.ts";
import { largeIntegersIn, withLargeIntegers } from "./large-integers.ts";
import { type Origin, traceOrigin } from "./origin.ts";
import { nameOf, type Patch, Patches } from "./patches.ts";
import { storedFormOf } from "./stored-form.ts";
import { applyNeutral, sameAs, trialsMax } from "./trials.ts";
import { keepUntouched } from "./untouched.ts";

/**
 * Marks an object whose place does not identify it: an element of an array that hides data, or the value of a
 * deleted key. The property is enumerable, so that `{ ...object }` keeps it. Its value is an empty object, so
 * that a log shows nothing that the schema has stripped.
 */
const mark = Symbol("kvorum.element");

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
  readonly #warn: Warn | undefined;
  /** The latest read of each key through each schema, the most recent last. */
  readonly #reads = new Map<string, Map<object, Reading>>();
  /** The keys that were deleted after a read had hidden data. */
  readonly #deleted = new Set<string>();
  /** The large integers of each key that has any. */
  readonly #integers = new Map<string, readonly string[]>();
  /** The origins of values, by the objects that were read, and by the values of their marks. */
  readonly #traced = new Map<unknown, Traced>();
  readonly #marked = new Set<object>();
  #hasHidden = false;
  /** A schema's output was not its stored value. */
  #hasDiffered = false;
  #hasEnded = false;

  constructor(warn: Warn | undefined) {
    this.#warn = warn;
  }

  /** Returns a codec for one key, whose `encode` restores what the reads of this run have hidden. */
  codecFor<T>(codec: Codec<T>, place: Place): Codec<T> {
    const parts = schemaOf(codec);
    if (parts === undefined) return codec;
    return {
      contentType: codec.contentType,
      encode: (value) => this.#encode(codec, parts, place, value),
      decode: async (bytes) => {
        const decoded = await parts.read(bytes);
        const trace = await traceOf(parts, bytes, decoded, place);
        if (!this.#hasEnded) this.#record(parts, place, decoded, trace);
        return decoded.value;
      },
    };
  }

  /** A write after a read that found the key absent creates a new value. */
  noteAbsent(place: Place): void {
    if (!this.#hasDiffered) return;
    this.#reads.delete(idOf(place));
    this.#deleted.delete(idOf(place));
  }

  /** A write after a delete creates a new value too, unless it writes the value read or a copy of it. */
  noteDeleted(place: Place): void {
    if (!this.#hasHidden) return;
    const id = idOf(place);
    for (const { output, origin } of this.#reads.get(id)?.values() ?? []) {
      if (!origin?.hides) continue;
      this.#deleted.add(id);
      if (origin.kind === "object") this.#mark(output as object, { origin, place });
    }
    this.#reads.delete(id);
  }

  /** A write without a schema replaces the value, whatever a schema has hidden from the read before it. */
  checkWrite<T>(codec: Codec<T>, place: Place): void {
    if (!this.#hasHidden || (codec as Codec<unknown>) !== anyValue) return;
    if (this.#originAt(place, anyValue)?.hides)
      this.#warn?.("a write without a codec drops stored fields that the schema of the read has stripped");
  }

  /** Removes the marks. A read that completes later marks nothing. */
  end(): void {
    this.#hasEnded = true;
    for (const value of this.#marked) Reflect.deleteProperty(value, mark);
  }

  #record<T>(
    { schema, dropsUnknown }: SchemaParts<T>,
    place: Place,
    { encoded, value: output }: Decoded<T>,
    { origin, parts, elements }: Trace,
  ): void {
    for (const [value, from] of parts) this.#traced.set(value, { origin: from, place });
    for (const [value, from] of elements) this.#mark(value, { origin: from, place });
    const id = idOf(place);
    const reads = getOrCreate(this.#reads, id, () => new Map());
    reads.delete(schema);
    reads.set(schema, { output, origin });
    this.#hasHidden ||= origin?.hides === true && !dropsUnknown;
    this.#hasDiffered ||= origin?.differs === true;
    const integers = dropsUnknown ? [] : largeIntegersIn(encoded);
    if (integers.length > 0) this.#integers.set(id, integers);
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

  /** Hidden data stays within its view, because a copy to another prefix may be meant to omit it. */
  #sourceOf(value: object, target: Place): Traced | undefined {
    const token: unknown = Reflect.get(value, mark);
    if (this.#traced.has(token)) this.#marked.add(value);
    const traced = this.#traced.get(value) ?? this.#traced.get(token);
    if (traced === undefined) return undefined;
    const { origin, place } = traced;
    const isSameView = place.keyspace === target.keyspace && place.prefix === target.prefix;
    if (isSameView || idOf(place) === idOf(target)) return traced;
    if (origin.hides && this.#hasHidden)
      this.#warn?.("a copy to another view omits stored fields that its schema has stripped");
    return undefined;
  }

  /** Everything that depends on `value` happens before the first `await`, so later changes do not count. */
  async #encode<T>(
    codec: Codec<T>,
    parts: SchemaParts<T>,
    place: Place,
    value: T,
  ): Promise<string | Uint8Array> {
    const id = idOf(place);
    const isRead = this.#reads.has(id) || this.#deleted.has(id);
    if (!isRead) checkReplacement(codec, place.prefix, place.key, this.#warn);
    if (!this.#hasDiffered && this.#integers.size === 0) return encodeValue(codec, value, this.#warn);
    const encoded = stringify(value);
    const sources = new Set([place]);
    const patches = new Patches(value, this.#originAt(place, parts.schema), (part) => {
      const source = this.#sourceOf(part, place);
      if (source) sources.add(source.place);
      return source?.origin;
    });
    const writing = { warn: this.#warn };
    if (parts.dropsUnknown)
      return storedFormOf(parts, (await keepUntouched(parts.check, encoded, patches)).input, writing);
    for (const path of patches.losses())
      this.#warn?.(
        `a write drops stored data that the schema strips from ${nameOf(path)}, because it replaces an ` +
          "object or an array there. To change an element of an array, give it an id, or copy it with " +
          "{ ...element } inside update or a transaction",
      );
    if (this.#deleted.has(id) && patches.all.length === 0)
      this.#warn?.("a put after a delete of its key drops stored fields that the schema has stripped");
    const integers = [...sources].flatMap((source) => this.#integers.get(idOf(source)) ?? []);
    const { input, applied } = await keepUntouched(parts.check, encoded, patches);
    const hidden = patches.all.filter((patch) => !applied.has(patch));
    const restored = await restore(parts, await storedFormOf(parts, input, writing), hidden, this.#warn);
    return withLargeIntegers(restored, integers, this.#warn);
  }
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
 * Applies the patches that leave the schema's output unchanged. The others are input of the schema, such as
 * the old name of a field that it renames, and would undo the caller's change. Stored data never makes a
 * write fail that would succeed without it.
 */
async function restore<T>(
  { check }: SchemaParts<T>,
  encoded: string,
  patches: readonly Patch[],
  warn: Warn | undefined,
): Promise<string> {
  if (patches.length === 0) return encoded;
  const trials = await applyNeutral(check, encoded, sameAs(await check(encoded)), patches);
  for (const { path } of trials.rejected)
    warn?.(
      `the stored form of ${nameOf(path)} is not kept, because the schema reads it or it cannot be encoded`,
    );
  if (trials.isCut)
    warn?.(
      `a write keeps at most ${trialsMax} stored fields if its schema reads one; remove that in upgrade`,
    );
  return trials.encoded;
}

function idOf({ keyspace, prefix, key }: Place): string {
  return `${keyspace}/${prefix}${textOf(key)}`;
}
