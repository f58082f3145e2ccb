import { toJson } from "./bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue } from "./codec.ts";
import { countedOf, type Decoding, entryOf, type Item, storedOf } from "./entry.ts";
import type { Problem } from "./failure.ts";
import { expectedRevision, ttlOf } from "./space.ts";
import type { Counted, Done, Duration, Entry, If, Key, Refused, Value } from "./types.ts";

/** A step of a batch or a transaction, made by `op`. `R` is what comes of it. */
export interface Operation<R> {
  readonly key: Key;
  readonly writes: boolean;
  /** As requests have it. */
  readonly body: () => Promise<object>;
  readonly read: (result: OperationResult) => R | Promise<R>;
}

/** What an answer says of an operation. */
export interface OperationResult extends Item {
  readonly deleted?: boolean;
  readonly error?: Problem;
}

export interface PutOperationOptions<T> {
  readonly ttl?: Duration;
  /** How the value is kept; without it as `Kvorum.put` does. */
  readonly codec?: Codec<T>;
}

export interface Operations {
  put<T = Value>(key: Key, value: T, options: PutOperationOptions<T> & If): Operation<Done | Refused>;
  put<T = Value>(key: Key, value: T, options?: PutOperationOptions<T>): Operation<Done>;
  get<T = Value>(key: Key, codec?: Codec<T>): Operation<Entry<T> | null>;
  delete(key: Key, options: { readonly ifRevision: number }): Operation<Done | Refused>;
  delete(key: Key): Operation<{ readonly deleted: boolean }>;
  increment(key: Key, by?: number, options?: { readonly ttl?: Duration }): Operation<Counted>;
  touch(key: Key, ttl: Duration): Operation<Done | Refused>;
}

/** What `batch` and `txn` are to do. */
export const op: Operations = {
  put: <T>(key: Key, value: T, options: PutOperationOptions<T> & Partial<If> = {}): Operation<Done> => ({
    key,
    writes: true,
    async body() {
      const codec = options.codec ?? (anyValue as unknown as Codec<T>);
      const fields = {
        content_type: contentTypeOf(codec, value),
        value: toJson(await encodeValue(codec, value)),
      };
      return {
        put: { key: toJson(key), ...fields, ttl: ttlOf(options), if_revision: expectedRevision(options) },
      };
    },
    // Without a condition it is never refused.
    read: writtenOf as () => Done,
  }),
  get: <T>(key: Key, codec = anyValue as unknown as Codec<T>) => getOperation(key, { codec, prefix: "" }),
  delete: ((key: Key, options?: { readonly ifRevision: number }) => ({
    ...writing("delete", key, { if_revision: options?.ifRevision }),
    read: options === undefined ? ({ deleted }: OperationResult) => ({ deleted }) : writtenOf,
  })) as Operations["delete"],
  increment: (key, by = 1, options = {}) => ({
    ...writing("increment", key, { by, ttl: ttlOf(options) }),
    read: countedOf,
  }),
  touch: (key, ttl) => ({ ...writing("touch", key, { ttl: ttlOf({ ttl }) }), read: writtenOf }),
};

/** @param whole - the key as the keyspace has it, where the entry is to have another */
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

export interface Condition {
  /** As requests have it. */
  readonly body: () => Promise<object>;
}

export interface Conditions {
  /** It is at this very revision. */
  revision(key: Key, revision: number): Condition;
  value<T = Value>(key: Key, value: T, codec?: Codec<T>): Condition;
  exists(key: Key): Condition;
  absent(key: Key): Condition;
}

/** On what `txn` decides. */
export const when: Conditions = {
  revision: (key, revision) => condition(key, { revision }),
  value: <T>(key: Key, value: T, codec = anyValue as unknown as Codec<T>) => ({
    body: async () => ({ key: toJson(key), value: toJson(await encodeValue(codec, value)) }),
  }),
  exists: (key) => condition(key, { exists: true }),
  absent: (key) => condition(key, { exists: false }),
};

export function bodiesOf(parts: readonly { readonly body: () => Promise<object> }[]): Promise<object[]> {
  return Promise.all(parts.map(({ body }) => body()));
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
