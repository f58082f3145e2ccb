import { keysMethods } from "../arguments/arguments.ts";
import { addChecks, ignore } from "../arguments/check.ts";
import type { Code } from "../base/errors.ts";
import type {
  Attach,
  Call,
  CommonPrefix,
  Counted,
  Delimited,
  Done,
  Duration,
  Entry,
  HistoryOptions,
  If,
  KeepTtl,
  Key,
  Keys,
  Labelled,
  Level,
  Listing,
  Live,
  LiveOptions,
  OnInvalid,
  Ordered,
  OrderedChange,
  Purge,
  PutManyOptions,
  Range,
  Read,
  Refused,
  Scan,
  ScanOptions,
  Version,
  Watch,
  WatchOptions,
  Writable,
  Write,
} from "../base/types.ts";
import { getMany } from "../requests/batch.ts";
import type { Request } from "../requests/caller.ts";
import { partsHeaders } from "../requests/change-parts.ts";
import { Deadline } from "../requests/deadline.ts";
import { encodedNow, op, type PutOperationOptions } from "../requests/operations.ts";
import { callPage } from "../requests/pages.ts";
import { PagedListing, type ScannedItem } from "../requests/scan.ts";
import {
  addSpans,
  callJson,
  conditionHeaders,
  expectedRevision,
  freshness,
  leaseIdOf,
  type Space,
  ttlOf,
} from "../requests/space.ts";
import { jsonOf } from "../requests/transport/http.ts";
import { type JsonBytes, textOf } from "../values/bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue, schemaOf } from "../values/codec.ts";
import { bareEntry, countedOf, type Decoding, entryOf, type Item, storedOf } from "../values/entry.ts";
import { KeyPrefix } from "../values/ranges.ts";
import { openLive } from "../watches/live.ts";
import { type AnyChange, KeyWatch } from "../watches/watch.ts";
import { finishPurge, listChanges } from "./history.ts";
import { writeMany } from "./many.ts";
import { enqueue, inOrder } from "./ordered-writes.ts";
import { type Deleted, deletePages } from "./range-delete.ts";
import { putOver, type UpdateTarget, update } from "./update.ts";

interface Changed extends Item {
  readonly deleted?: boolean;
  readonly cursor?: string;
}

/** Implements `Keys` for the keys under a prefix, with a codec for their values. */
export class TypedKeys<T> implements Keys<T> {
  readonly #space: Space;
  readonly #codec: Codec<T>;
  readonly #prefix: KeyPrefix;

  static {
    const spaceOf = (keys: TypedKeys<unknown>): Space => keys.#space;
    const severalCalls = ["getMany", "putMany", "deleteMany", "count", "deleteRange"] as const;
    addSpans(TypedKeys.prototype, spaceOf, "method", severalCalls);
    addSpans(TypedKeys.prototype, spaceOf, "callback", ["update"]);
    addChecks(TypedKeys.prototype, "", (keys) => keys.#space.caller, keysMethods);
  }

  constructor(space: Space, prefix: string, codec: Codec<T>) {
    this.#space = space;
    this.#codec = codec;
    this.#prefix = new KeyPrefix(prefix);
  }

  at(prefix: string): Keys<T>;
  at<U>(prefix: string, codec: Codec<U>): Keys<U>;
  at(prefix: string, codec: Codec<T> = this.#codec): Keys<T> {
    return new TypedKeys(this.#space, this.#prefix.text + prefix, codec);
  }

  async get(key: Key, options: Read = {}): Promise<Entry<T> | null> {
    const query = freshness(options);
    const request = { method: "GET", path: this.#pathOf(key), query, accepts: ["not_found"] } as const;
    const { status, headers, body } = await this.#space.caller.call(request, options);
    if (status === 404) return null;
    return entryOf(key, this.#decoding({}), {
      value: body,
      revision: Number(headers.get("etag")?.replace(/\D/g, "")),
      contentType: headers.get("content-type") ?? "",
      expires: headers.get("kvorum-expires"),
      lease: headers.get("kvorum-lease"),
    });
  }

  async getMany<const K extends readonly Key[]>(
    keys: K,
    options: Read & OnInvalid = {},
  ): Promise<{ [I in keyof K]: Entry<T> | null }> {
    const named = keys.map((own) => ({ own, whole: this.#prefix.wholeKey(own) }));
    const entries = await getMany(this.#space, named, this.#decoding(options), options);
    return entries as { [I in keyof K]: Entry<T> | null };
  }

  put<V>(key: Key, value: Writable<T, V>, options: Write & KeepTtl & Attach & If): Promise<Done | Refused>;
  put<V>(key: Key, value: Writable<T, V>, options?: Write & KeepTtl & Attach): Promise<Done>;
  async put(
    key: Key,
    value: T,
    options: Write & KeepTtl & Attach & Partial<If> = {},
  ): Promise<Done | Refused> {
    const parts = schemaOf(this.#codec);
    if (parts && !parts.dropsUnknown && expectedRevision(options))
      return this.#rewrite(key, (target) => putOver(target, parts, value, options));
    const contentType = contentTypeOf(this.#codec, value);
    const whole = this.#prefix.wholeKey(key);
    const request = {
      method: "PUT",
      path: this.#pathOf(key),
      query: { ttl: ttlOf(options), keep_ttl: options.keepTtl || undefined, lease: leaseIdOf(options.lease) },
      headers: { ...conditionHeaders(options), "content-type": contentType },
    } as const;
    // Encoding starts now, so that later changes of `value` do not count. A failure is thrown by `send`.
    const encoding = encodeValue(this.#codec, value);
    encoding.catch(ignore);
    return await inOrder(this.#space, options, {
      keys: [{ key: whole }],
      send: async (call) => this.#change({ ...request, body: await encoding }, call, doneOf),
      async offer() {
        const encoded = await encoding;
        const write = op.put(whole, encoded, { ...options, codec: { ...anyValue, contentType } } as object);
        return { write, bytes: whole.length + encoded.length };
      },
    });
  }

  delete(
    key: Key,
    options: Omit<Write, "ttl"> & Purge & { readonly ifRevision: number },
  ): Promise<Done | Refused>;
  delete(key: Key, options?: Omit<Write, "ttl"> & Purge): Promise<{ readonly deleted: boolean }>;
  delete(
    key: Key,
    options: Omit<Write, "ttl"> & Purge & { readonly ifRevision?: number } = {},
  ): Promise<Done | Refused | { readonly deleted: boolean }> {
    const request = {
      method: "DELETE",
      path: this.#pathOf(key),
      query: { purge: options.purge === true || undefined },
      headers: { ...conditionHeaders(options), ...(options.purge && partsHeaders) },
    } as const;
    const { ifRevision } = options;
    const whole = this.#prefix.wholeKey(key);
    return inOrder<Done | Refused | { readonly deleted: boolean }, typeof options>(this.#space, options, {
      keys: [{ key: whole }],
      send: (call) => {
        const { caller } = this.#space;
        const deadline = new Deadline(caller, call);
        return this.#change<Done | { readonly deleted: boolean }>(
          request,
          call,
          async ({ revision, deleted = false, cursor }) => {
            if (cursor)
              await finishPurge(caller, this.#rangePath("scan", { key }), cursor, options, deadline);
            return ifRevision === undefined ? { deleted } : { ok: true, revision };
          },
        );
      },
      offer: () => ({
        write: ifRevision === undefined ? op.delete(whole) : op.delete(whole, { ifRevision }),
        bytes: whole.length,
      }),
    });
  }

  async putMany(
    entries: Iterable<readonly [Key, T]>,
    { ttl, keepTtl, lease, ...call }: PutManyOptions = {},
  ): Promise<void> {
    const all = [...entries];
    let puts = all.map(([key, value]) =>
      op.put(this.#prefix.wholeKey(key), value, {
        ttl,
        keepTtl,
        lease,
        codec: this.#codec,
      } as PutOperationOptions<T>),
    );
    await inOrder(this.#space, call, {
      keys: puts,
      onWait: () => {
        puts = encodedNow(puts);
      },
      send: (own) => {
        const writes = new Map(puts.map((put, i) => [textOf(all[i]?.[0] ?? ""), put]));
        return writeMany(this.#space, "putMany", writes, own, lease !== undefined);
      },
    });
  }

  async deleteMany(
    keys: Iterable<Key>,
    options: Call & Labelled = {},
  ): Promise<{ readonly deleted: number }> {
    const deletes = [...keys].map((key) => [textOf(key), op.delete(this.#prefix.wholeKey(key))] as const);
    const results = await inOrder(this.#space, options, {
      keys: deletes.map(([, operation]) => operation),
      send: (own) => writeMany(this.#space, "deleteMany", new Map(deletes), own),
    });
    return { deleted: [...results.values()].filter(({ deleted }) => deleted).length };
  }

  async increment(key: Key, by = 1, options: Write = {}): Promise<Counted> {
    const query = { increment: by, ttl: ttlOf(options) };
    const request = {
      method: "POST",
      path: this.#pathOf(key),
      query,
      once: true,
      view: this.#prefix.text,
    } as const;
    const whole = this.#prefix.wholeKey(key);
    return await inOrder(this.#space, options, {
      keys: [{ key: whole }],
      kind: "increment",
      send: async (call) => countedOf(await callJson(this.#space.caller, request, call)),
      offer: () => ({ write: op.increment(whole, by, options as object), bytes: whole.length }),
    });
  }

  touch(
    key: Key,
    ttl: Duration,
    options: Omit<Write, "ttl"> & { readonly ifRevision?: number } = {},
  ): Promise<Done | Refused> {
    const request = {
      method: "POST",
      path: this.#pathOf(key),
      query: { touch: true, ttl: ttlOf({ ttl }) },
      headers: conditionHeaders(options),
    } as const;
    const whole = this.#prefix.wholeKey(key);
    const offer = () => ({ write: op.touch(whole, ttl), bytes: whole.length });
    return inOrder(this.#space, options, {
      keys: [{ key: whole }],
      send: (call) => this.#change(request, call, doneOf, ["not_found"]),
      ...(expectedRevision(options) === undefined && { offer }),
    });
  }

  update(
    key: Key,
    change: (old: T | null) => T | null | Promise<T | null>,
    options: Write & KeepTtl & Attach = {},
  ): Promise<Entry<T> | null> {
    return this.#rewrite(key, (target) => update(target, change, options));
  }

  scan(
    range: Range,
    options: ScanOptions & { readonly keysOnly: true; readonly delimiter?: never },
  ): Scan<undefined>;
  scan(range: Range, options: ScanOptions & Delimited & { readonly keysOnly: true }): Level<undefined>;
  scan(range: Range, options: ScanOptions & Delimited): Level<T>;
  scan(range: Range, options?: ScanOptions): Scan<T>;
  scan(range: Range, options: ScanOptions & Partial<Delimited> = {}): Level<T | undefined> {
    const { caller } = this.#space;
    const { reverse, keysOnly, delimiter } = options;
    const query = { reverse, keys_only: keysOnly, ...freshness(options) };
    const read = (item: ScannedItem | { readonly prefix: JsonBytes }) => {
      if ("prefix" in item) return { prefix: textOf(this.#prefix.ownKey(item.prefix)) };
      return keysOnly ? bareEntry(this.#prefix.ownKey(item.key), item) : this.#entryOf(item, options);
    };
    const path = this.#rangePath("scan", range, delimiter);
    return new PagedListing<Entry<T | undefined> | CommonPrefix>(caller, path, query, options, read);
  }

  async count(range: Range, options: Read = {}): Promise<number> {
    const { caller } = this.#space;
    const path = this.#rangePath("count", range);
    let count = 0;
    for (let cursor: string | undefined; ;) {
      const request = { method: "GET", path, query: { ...freshness(options), cursor } } as const;
      const part = await callPage<{ count: number; cursor: string | null }>(caller, request, options);
      count += part.count;
      if (part.cursor === null) return count;
      cursor = part.cursor;
    }
  }

  history(keys: Key | Range, options: HistoryOptions = {}): Listing<Version<T>> {
    // The checks have made `keys` a range.
    const path = this.#rangePath("history", keys as Range);
    return listChanges(this.#space.caller, path, options, async (item) => {
      const { content_type: _, ...version } = item;
      const entry =
        "value" in item ? await this.#entryOf(item, options) : { key: textOf(this.#prefix.ownKey(item.key)) };
      return entry && ({ ...version, ...entry } as object as Version<T>);
    });
  }

  watch(range: Range | readonly Range[], options: WatchOptions & Ordered): Watch<T, OrderedChange<T>>;
  watch(range: Range | readonly Range[], options?: WatchOptions): Watch<T>;
  watch(range: Range | readonly Range[], options: WatchOptions = {}): Watch<T, AnyChange<T>> {
    const { query, includes } = this.#prefix.watchQuery([range].flat());
    return new KeyWatch(this.#space, query, options, {
      includes,
      key: (key) => this.#prefix.ownKey(key),
      entry: (item) => this.#entryOf(item, options),
    });
  }

  live(range: Range | readonly Range[], options: LiveOptions = {}): Promise<Live<T>> {
    return openLive(this.#space.caller, this, range, options);
  }

  async deleteRange(range: Range, options: Call & Purge & Labelled = {}): Promise<Deleted> {
    // The check has rejected such a range without `all`.
    const isAll =
      !("key" in range) && Object.values(range).every((bound) => bound === true || bound.length === 0);
    const path = this.#rangePath("scan", isAll ? {} : range);
    const all = (isAll && this.#prefix.text === "") || undefined;
    const query = { all, purge: options.purge === true || undefined };
    return await deletePages(this.#space.caller, { method: "DELETE", path, query, isRouted: true }, options);
  }

  #entryOf(item: ScannedItem, options: OnInvalid): Promise<Entry<T> | null> {
    return entryOf(this.#prefix.ownKey(item.key), this.#decoding(options), storedOf(item));
  }

  #decoding({ onInvalid }: OnInvalid): Decoding<T> {
    return { codec: this.#codec, prefix: this.#prefix.text, onInvalid };
  }

  async #change<R>(
    request: Request,
    options: Write,
    done: (result: Changed) => R | Promise<R>,
    absent: readonly Code[] = [],
  ): Promise<R | Refused> {
    const accepts: readonly Code[] = ["precondition_failed", ...absent];
    const reply = await this.#space.caller.call(
      { ...request, once: true, accepts, view: this.#prefix.text },
      options,
    );
    const result = jsonOf<Changed>(reply);
    return reply.status < 400 ? done(result) : { ok: false, current: result.revision ?? 0 };
  }

  /** Runs a read-modify-write, which has one queue entry for all its requests. */
  async #rewrite<R>(key: Key, run: (target: UpdateTarget<T>) => Promise<R>): Promise<R> {
    const space = this.#space;
    const queueEntry = enqueue(space, [{ key: this.#prefix.wholeKey(key) }]);
    const keys = unorderedKeys(space, this.#prefix.text, this.#codec);
    try {
      return await run({ space, keys, codec: this.#codec, prefix: this.#prefix, key, queueEntry });
    } finally {
      queueEntry.leave();
    }
  }

  #rangePath(route: "scan" | "count" | "history", range: Range, delimiter?: Key): string {
    return `${this.#space.path}/${route}?${this.#prefix.scanQuery(range, delimiter)}`;
  }

  #pathOf(key: Key): string {
    return this.#space.path + this.#prefix.pathOf(key);
  }
}

function doneOf({ revision }: Changed): Done {
  return { ok: true, revision };
}

/** A view whose writes wait for no earlier ones (R122). */
export function unorderedKeys<T>(space: Space, prefix: string, codec: Codec<T>): Keys<T> {
  return new TypedKeys({ ...space, isUnordered: true }, prefix, codec);
}
