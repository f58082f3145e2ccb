import { boundsOf } from "./bounds.ts";
import { textOf, toBytes } from "./bytes.ts";
import { anyValue, type Codec, contentTypeOf, encodeValue } from "./codec.ts";
import { entryOf } from "./entry.ts";
import { op } from "./operations.ts";
import { KeyPrefix } from "./ranges.ts";
import { incremented, type TxBuffer } from "./tx-buffer.ts";
import type { Tx, TxKeys, TxScan, TxScanOptions } from "./tx-types.ts";
import type { Attach, Duration, Entry, Key, Range, Value } from "./types.ts";

type Ttl = { readonly ttl?: Duration };

/** Implements `TxKeys` for the keys under a prefix of one keyspace, with a codec for their values. */
class TxView<T> implements TxKeys<T> {
  readonly #buffer: TxBuffer;
  readonly #keyspace: string;
  readonly #prefix: KeyPrefix;
  readonly #codec: Codec<T>;

  constructor(buffer: TxBuffer, keyspace: string, prefix: string, codec: Codec<T>) {
    this.#buffer = buffer;
    this.#keyspace = keyspace;
    this.#prefix = new KeyPrefix(prefix);
    this.#codec = codec;
  }

  async get(key: Key): Promise<Entry<T> | null> {
    const stored = await this.#buffer.get(this.#keyspace, this.#prefix.wholeKey(key));
    return stored && entryOf(key, { codec: this.#codec, prefix: this.#prefix.text }, stored);
  }

  scan(range: Range, options: TxScanOptions = {}): TxScan<T> {
    const entries = this.#scan(range, options);
    return Object.assign(entries, {
      async *[Symbol.asyncIterator](): AsyncGenerator<Entry<T>> {
        yield* await entries;
      },
    });
  }

  async #scan(range: Range, { reverse = false, limit, onInvalid }: TxScanOptions): Promise<Entry<T>[]> {
    const prefix = this.#prefix;
    const bounds = boundsOf(range, (key) => prefix.wholeKey(key));
    const rows = await this.#buffer.scan(this.#keyspace, bounds, reverse, limit);
    const decoding = { codec: this.#codec, prefix: prefix.text, onInvalid };
    const entries = rows.map(({ key, stored }) => entryOf(prefix.ownKey(textOf(key)), decoding, stored));
    return (await Promise.all(entries)).filter((entry) => entry !== null);
  }

  put(key: Key, value: T, options: Ttl & Attach = {}): void {
    // Encoding starts now, so that later changes of `value` do not count. The commit or a read reports its failure.
    const encoded = encodeValue(this.#codec, value);
    encoded.catch(() => {});
    const contentType = contentTypeOf(this.#codec, value);
    const codec = { ...anyValue, contentType, encode: () => encoded };
    const operation = op.put(this.#prefix.wholeKey(key), null, { ...options, codec });
    const after = async () => ({ value: toBytes(await encoded), revision: 0, contentType });
    this.#buffer.write(this.#keyspace, { operation, after }, true);
  }

  delete(key: Key): void {
    const operation = op.delete(this.#prefix.wholeKey(key));
    this.#buffer.write(this.#keyspace, { operation, after: () => Promise.resolve(null) }, true);
  }

  increment(key: Key, by = 1, options: Ttl = {}): void {
    const whole = this.#prefix.wholeKey(key);
    const operation = op.increment(whole, by, options);
    this.#buffer.write(
      this.#keyspace,
      { operation, after: async (before) => incremented(whole, await before(), by) },
      false,
    );
  }
}

/** Implements `Tx`. */
export class TxRoot extends TxView<Value> implements Tx {
  readonly #buffer: TxBuffer;
  readonly #keyspace: string;

  constructor(buffer: TxBuffer, keyspace: string) {
    super(buffer, keyspace, "", anyValue);
    this.#buffer = buffer;
    this.#keyspace = keyspace;
  }

  at(prefix: string): TxKeys<Value>;
  at<T>(prefix: string, codec: Codec<T>): TxKeys<T>;
  at(prefix: string, codec: Codec<Value> = anyValue): TxKeys<Value> {
    return new TxView(this.#buffer, this.#keyspace, prefix, codec);
  }

  keyspace(name: string): Tx {
    return new TxRoot(this.#buffer, name);
  }
}
