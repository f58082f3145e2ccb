/**
 * A driver for unstorage, and so for Nitro and Nuxt: `import kvorumDriver from "kvorum/unstorage"`.
 * @module
 */
import type { Driver, WatchCallback } from "unstorage";
import { bytes, type Codec, type Kvorum, KvorumError, op, text, type Watch } from "#client";
import {
  type AdapterArgument,
  type AdapterOptions,
  cacheTtl,
  connect,
  doAll,
  optionsOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

export interface KvorumDriverOptions extends AdapterOptions {
  /** Seconds, for all items that are set without a `ttl` of their own. */
  readonly ttl?: number | undefined;
}

interface Lasting {
  readonly ttl?: number;
}

/** Before a watch that was refused is tried again: tokens may just be changing. */
const refusedMs = 5_000;

/** `getItem` may meet an item of `setItemRaw`, as `snapshot` does. Bytes that are not UTF-8 stay bytes. */
const itemCodec: Codec<string | Uint8Array> = {
  contentType: text.contentType,
  encode: (value) => value,
  async decode(value, contentType) {
    try {
      return await text.decode(value, contentType);
    } catch {
      return value;
    }
  },
};

/** Items are at `prefix`, `unstorage/` unless said, and their key. */
export function kvorumDriver(
  argument: AdapterArgument<KvorumDriverOptions> = {},
): Driver<KvorumDriverOptions, Kvorum> {
  const options = optionsOf(argument);
  const { prefix = "unstorage/" } = options;
  const kv = connect(options);
  const texts = kv.at(prefix, itemCodec);
  const raw = kv.at(prefix, bytes);
  const watches = new Set<AbortController>();
  const lasting = (own: Lasting = {}, common: Lasting = {}): Lasting =>
    cacheTtl((own.ttl ?? common.ttl ?? options.ttl ?? 0) * 1_000);

  return {
    name: "kvorum",
    options,
    getInstance: () => kv,
    hasItem: async (key) => (await raw.get(key)) !== null,
    getItem: async (key) => (await texts.get(key))?.value ?? null,
    getItemRaw: async (key) => (await raw.get(key))?.value ?? null,
    async getItems(items) {
      const entries = await texts.getMany(items.map(({ key }) => key));
      return items.map(({ key }, i) => ({ key, value: entries[i]?.value ?? null }));
    },
    async setItem(key, value, own) {
      await kv.put(prefix + key, value, lasting(own));
    },
    async setItems(items, common) {
      await doAll(
        kv,
        items.map(({ key, value, options: own }) => op.put(prefix + key, value, lasting(own, common))),
      );
    },
    async setItemRaw(key, value, own) {
      await kv.put(prefix + key, value, lasting(own));
    },
    async removeItem(key) {
      await raw.delete(key);
    },
    async getKeys(base = "") {
      const keys: string[] = [];
      for await (const { key } of raw.scan({ prefix: base }, { keysOnly: true })) keys.push(key);
      return keys;
    },
    async clear(base = "") {
      await raw.deleteRange({ prefix: base });
    },
    async watch(callback) {
      const ending = new AbortController();
      const watch = raw.watch({}, { signal: ending.signal });
      // The first word is that nothing is missed from now on.
      for await (const _ of watch) break;
      watches.add(ending);
      void follow(watch, ending.signal, callback);
      return () => {
        watches.delete(ending);
        ending.abort();
      };
    },
    dispose() {
      for (const ending of watches) ending.abort();
    },
  };
}

// biome-ignore lint/style/noDefaultExport: Nitro and Nuxt take a driver by its module's name
export default kvorumDriver;

async function follow(watch: Watch<Uint8Array>, signal: AbortSignal, tell: WatchCallback): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const change of watch) {
        if (change.type === "put") tell("update", change.entry.key);
        else if (change.type === "delete" || change.type === "expire") tell("remove", change.key);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!KvorumError.is(error)) throw error;
      await new Promise((resolve) => setTimeout(resolve, refusedMs));
    }
  }
}
