import * as a from "../arguments/arguments.ts";
import { checker, ignore, type Signature, type Warn } from "../arguments/check.ts";
import type {
  Attach,
  Counted,
  Done,
  Duration,
  Entry,
  If,
  KeepTtl,
  Key,
  Lease,
  Range,
  Refused,
  Value,
} from "../base/types.ts";
import { boundsOf } from "../values/bounds.ts";
import { toJson } from "../values/bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue } from "../values/codec.ts";
import { countedOf, type Decoding, entryOf, type Item, storedOf } from "../values/entry.ts";
import type { Problem } from "./failure.ts";
import { expectedRevision, leaseIdOf, type Space, ttlOf } from "./space.ts";

/**
 * An operation of a batch or transaction, created with `op`. `R` is its result.
 * @privateRemarks Any change of its members, even an optional one, would make a release's `Kvorum` type
 * incompatible, through `BatchResults`.
 */
export interface Operation<R> {
  readonly key: Key;
  /** Whether the operation can change its key. */
  readonly writes: boolean;
  /**
   * Builds the JSON form for the request.
   * @param warn - receives warnings about the operation's arguments
   */
  readonly body: (warn?: Warn) => Promise<object>;
  /** Converts the operation's part of the response to its result. */
  readonly read: (result: OperationResult) => R | Promise<R>;
}

/** One operation's result in a response. */
export interface OperationResult extends Item {
  readonly deleted?: boolean;
  /** A field that a release lacks would make its `Kvorum` type incompatible, through `BatchResults`. */
  readonly error?: Omit<Problem, "unavailable_shard" | "deleted_at_least" | "committed">;
}

/** Options of `op.put`. */
export interface PutOperationOptions<T> extends Attach, KeepTtl {
  /** The key expires after this time. */
  readonly ttl?: Duration;
  /** Encodes the value. By default it is encoded as by `Kvorum.put`. */
  readonly codec?: Codec<T>;
}

/** The type of {@link op}. Each operation has the result of the method of {@link Keys} with its name. */
export interface Operations {
  /** Writes a key if the condition is met. */
  put<T = Value>(key: Key, value: T, options: PutOperationOptions<T> & If): Operation<Done | Refused>;
  /** Writes a key. */
  put<T = Value>(key: Key, value: T, options?: PutOperationOptions<T>): Operation<Done>;
  /** Reads a key. The result is null if it is absent. */
  get<T = Value>(key: Key, codec?: Codec<T>): Operation<Entry<T> | null>;
  /** Deletes a key if it is at `ifRevision`. */
  delete(key: Key, options: { readonly ifRevision: number }): Operation<Done | Refused>;
  /** Deletes a key. */
  delete(key: Key): Operation<{ readonly deleted: boolean }>;
  /** Adds `by` (default 1) to a counter. An absent key counts as 0, and `ttl` applies only in that case. */
  increment(key: Key, by?: number, options?: { readonly ttl?: Duration }): Operation<Counted>;
  /** Sets a new TTL, and keeps the value and the revision. */
  touch(key: Key, ttl: Duration): Operation<Done | Refused>;
}

const uncheckedOp: Operations = {
  put: <T>(key: Key, value: T, options: PutOperationOptions<T> & Partial<If> = {}): Operation<Done> => ({
    key,
    writes: true,
    async body() {
      const codec = options.codec ?? (anyValue as unknown as Codec<T>);

      return {
        put: {
          key: toJson(key),
          content_type: contentTypeOf(codec, value),
          value: toJson(await encodeValue(codec, value)),
          ttl: ttlOf(options),
          keep_ttl: options.keepTtl || undefined,
          lease: leaseIdOf(options.lease),
          if_revision: expectedRevision(options),
        },
      };
    },
    // A put without a condition is never `Refused`.
    read: writtenOf as () => Done,
    ...retyped((codec: Codec<T>) => uncheckedOp.put(key, value, { codec, ...options })),
  }),
  get: <T>(key: Key, own?: Codec<T>): Operation<Entry<T> | null> => ({
    ...getOperation(key, { codec: own ?? (anyValue as unknown as Codec<T>), prefix: "" }),
    ...retyped((codec: Codec<T>) => uncheckedOp.get(key, own ?? codec)),
  }),
  delete: ((key: Key, options?: { readonly ifRevision: number }) => ({
    ...writing("delete", key, { if_revision: expectedRevision(options ?? {}) }),
    read: options === undefined ? ({ deleted }: OperationResult) => ({ deleted }) : writtenOf,
  })) as Operations["delete"],
  increment: (key, by = 1, options = {}) => ({
    ...writing("increment", key, { by, ttl: ttlOf(options) }),
    read: countedOf,
  }),
  touch: (key, ttl) => ({ ...writing("touch", key, { ttl: ttlOf({ ttl }) }), read: writtenOf }),
};

/** Creates operations for `batch` and `txn`. Each method throws a `KvorumError` for an invalid argument. */
export const op: Operations = checked("op.", uncheckedOp, {
  put: {
    key: a.key,
    value: a.value,
    options: a.writing({ ...a.lifetime, codec: a.codec, ...a.conditional }),
  },
  get: { key: a.key, codec: a.codec },
  delete: { key: a.key, options: a.writing(a.conditional) },
  increment: { key: a.key, by: a.by, options: a.incrementOptions },
  touch: { key: a.key, ttl: a.duration, options: a.writing({}) },
});

/** @param whole - the key including its prefix, if the entry's key omits one */
export function getOperation<T>(
  key: Key,
  decoding: Decoding<T>,
  whole: Key = key,
): Operation<Entry<T> | null> {
  return {
    key: whole,
    writes: false,
    body: () => Promise.resolve({ get: { key: toJson(whole) } }),
    read: (item) => (item.value === null ? null : entryOf(key, decoding, storedOf(item))),
  };
}

/** A condition of a transaction, created with `when`. */
export interface Condition {
  /**
   * Builds the JSON form for the request.
   * @param warn - receives warnings about the condition's arguments
   */
  readonly body: (warn?: Warn) => Promise<object>;
}

/** The type of {@link when}. */
export interface Conditions {
  /** The key is at exactly this revision. */
  revision(key: Key, revision: number): Condition;
  /** The stored bytes of the key equal the encoded `value`. */
  value<T = Value>(key: Key, value: T, codec?: Codec<T>): Condition;
  /** The key exists. */
  exists(key: Key): Condition;
  /** The key does not exist. */
  absent(key: Key): Condition;
  /** The lease has not ended. */
  lease(lease: Lease | string): Condition;
  /** The range holds exactly `count` keys. */
  count(range: Range, count: number): Condition;
}

const uncheckedWhen: Conditions = {
  revision: (key, revision) => condition(key, { revision }),
  value: <T>(key: Key, value: T, own?: Codec<T>): Condition => ({
    async body() {
      const codec = own ?? (anyValue as unknown as Codec<T>);
      return { key: toJson(key), value: toJson(await encodeValue(codec, value)) };
    },
    ...retyped((codec: Codec<T>) => uncheckedWhen.value(key, value, own ?? codec)),
  }),
  exists: (key) => condition(key, { exists: true }),
  absent: (key) => condition(key, { exists: false }),
  lease: (lease) => ({ body: () => Promise.resolve({ lease: leaseIdOf(lease) }) }),
  count: (range, count) => ({
    body() {
      const { start, end } = boundsOf(range);
      return Promise.resolve({ start: toJson(start), end: toJson(end), count });
    },
  }),
};

/** Creates conditions for `txn`. Each method throws a `KvorumError` for an invalid argument. */
export const when: Conditions = checked("when.", uncheckedWhen, {
  revision: { key: a.key, revision: a.revision },
  value: { key: a.key, value: a.value, codec: a.codec },
  exists: { key: a.key },
  absent: { key: a.key },
  lease: { lease: a.lease },
  count: { range: a.range, count: a.count },
});

/** Returns a condition or operation of a `txn` for another keyspace than the client's. */
export function inKeyspace<Part extends Condition | Operation<unknown>>(keyspace: string, part: Part): Part {
  a.string(keyspace, "inKeyspace: keyspace", ignore);
  a.part(part, "inKeyspace: part", ignore);
  return {
    ...withFields(part, () => ({ keyspace })),
    keyspace,
    ...retyped((codec) => inKeyspace(keyspace, withDefaultCodec(part, codec))),
  };
}

/** Returns the part with fields added to its JSON form, or replaced. */
export function withFields<Part extends Condition>(part: Part, fieldsOf: (own: object) => object): Part {
  const changed = (own: object): object => ({ ...own, ...fieldsOf(own) });
  const body: Condition["body"] = async (warn) => {
    const form = await part.body(warn);
    // An operation has its fields under the name of its kind.
    if (!("read" in part)) return changed(form);
    return Object.fromEntries(Object.entries(form).map(([kind, own]) => [kind, changed(own)]));
  };
  return { ...part, body };
}

/** A part with a value can be created again for a view, whose codec replaces the default one. */
interface Retyped<T> {
  readonly withCodec?: (codec: Codec<T>) => Condition;
}

function retyped<T>(withCodec: (codec: Codec<T>) => Condition): Retyped<T> {
  return { withCodec };
}

/** Returns the part with `codec`, unless it has its own or needs none. */
export function withDefaultCodec<Part extends Condition, T>(part: Part & Retyped<T>, codec: Codec<T>): Part {
  return (part.withCodec?.(codec) as Part | undefined) ?? part;
}

/** Like `inKeyspace`, but names only another keyspace than the request's. */
export function located<Part extends Condition>(space: Space, keyspace: string, part: Part): Part {
  return keyspace === space.keyspace ? part : inKeyspace(keyspace, part);
}

export function bodiesOf(parts: readonly Condition[]): Promise<object[]> {
  return Promise.all(parts.map(({ body }) => body()));
}

/**
 * Starts to encode the parts, so that later changes of their values do not count.
 * @param warn - receives the warnings of parts that the application has created
 */
export function encodedNow<Part extends Condition>(parts: readonly Part[], warn?: Warn): Part[] {
  return parts.map((part) => {
    const body = part.body(warn);
    // The request reports a failure.
    body.catch(ignore);
    return { ...part, body: () => body };
  });
}

/**
 * Adds checks to the functions that create parts. A part has no client yet, so it keeps its warnings until it
 * is sent.
 */
function checked<T extends object>(scope: string, create: T, signatures: Record<keyof T, Signature>): T {
  const entries = Object.entries<Signature>(signatures).map(([name, signature]) => {
    const check = checker(scope + name, signature);
    const run = create[name as keyof T] as (...args: unknown[]) => Condition;
    const method = (...args: unknown[]): Condition => {
      const warnings: string[] = [];
      check(args, (message) => warnings.push(message));
      const part = run(...args);
      if (warnings.length === 0) return part;
      const body: Condition["body"] = (warn) => {
        for (const message of warnings) warn?.(message);
        return part.body(warn);
      };
      return { ...part, body };
    };
    return [name, method];
  });
  return Object.fromEntries(entries);
}

function condition(key: Key, holds: object): Condition {
  return { body: () => Promise.resolve({ key: toJson(key), ...holds }) };
}

function writing(kind: string, key: Key, fields: object): Omit<Operation<unknown>, "read"> {
  return { key, writes: true, body: () => Promise.resolve({ [kind]: { key: toJson(key), ...fields } }) };
}

function writtenOf({ error, revision }: OperationResult): Done | Refused {
  return error === undefined ? { ok: true, revision } : { ok: false, current: error.revision ?? 0 };
}
