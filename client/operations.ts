import { boundsOf } from "./bounds.ts";
import { toJson } from "./bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue } from "./codec.ts";
import { countedOf, type Decoding, entryOf, type Item, storedOf } from "./entry.ts";
import type { Problem } from "./failure.ts";
import { leaseIdOf } from "./lease.ts";
import { expectedRevision, ttlOf } from "./space.ts";
import type {
  Attach,
  Counted,
  Done,
  Duration,
  Entry,
  If,
  Key,
  Lease,
  Range,
  Refused,
  Value,
} from "./types.ts";

/** An operation of a batch or transaction, created with `op`. `R` is its result. */
export interface Operation<R> {
  readonly key: Key;
  readonly writes: boolean;
  /** Builds the JSON form for the request. */
  readonly body: () => Promise<object>;
  readonly read: (result: OperationResult) => R | Promise<R>;
}

/** One operation's result in a response. */
export interface OperationResult extends Item {
  readonly deleted?: boolean;
  readonly error?: Problem;
}

export interface PutOperationOptions<T> extends Attach {
  readonly ttl?: Duration;
  /** Encodes the value. By default it is encoded as by `Kvorum.put`. */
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

/** Creates operations for `batch` and `txn`. */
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
        put: {
          key: toJson(key),
          ...fields,
          ttl: ttlOf(options),
          lease: leaseIdOf(options.lease),
          if_revision: expectedRevision(options),
        },
      };
    },
    // A put without a condition is never `Refused`.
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
  /** Builds the JSON form for the request. */
  readonly body: () => Promise<object>;
}

export interface Conditions {
  /** The key is at exactly this revision. */
  revision(key: Key, revision: number): Condition;
  value<T = Value>(key: Key, value: T, codec?: Codec<T>): Condition;
  exists(key: Key): Condition;
  absent(key: Key): Condition;
  /** The lease has not ended. */
  lease(lease: Lease | string): Condition;
  /** The range holds exactly `count` keys. */
  count(range: Range, count: number): Condition;
}

/** Creates conditions for `txn`. */
export const when: Conditions = {
  revision: (key, revision) => condition(key, { revision }),
  value: <T>(key: Key, value: T, codec = anyValue as unknown as Codec<T>) => ({
    body: async () => ({ key: toJson(key), value: toJson(await encodeValue(codec, value)) }),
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

/** Returns a condition or operation of a `txn` for another keyspace than the client's. */
export function inKeyspace<Part extends Condition | Operation<unknown>>(keyspace: string, part: Part): Part {
  const body = async (): Promise<object> => {
    const fields = await part.body();
    if (!("read" in part)) return { ...fields, keyspace };
    return Object.fromEntries(Object.entries(fields).map(([kind, own]) => [kind, { ...own, keyspace }]));
  };
  return { ...part, body };
}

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
