/**
 * A driver for unstorage, and so for Nitro and Nuxt: `import kvorumDriver from "kvorum/unstorage"`.
 * @module
 */
import type { Driver } from "unstorage";
import { bytes, type Codec, type Kvorum, op, text, type Value } from "#client";
import {
  type AdapterArgument,
  type AdapterOptions,
  cacheTtl,
  connect,
  rangeToClear,
  textOf,
} from "./connection.ts";
import { ItemWatch } from "./unstorage-watch.ts";

export type { AdapterOptions } from "./connection.ts";

export interface KvorumDriverOptions extends AdapterOptions {
  /** The default TTL in seconds, for items that are set without their own. */
  readonly ttl?: number | undefined;
}

interface TtlOptions {
  readonly ttl?: number;
}

/** unstorage's own drivers return a `Buffer`. A browser or worker may lack that class. */
const rawCodec: Codec<Uint8Array> = {
  ...bytes,
  decode: (value) => globalThis.Buffer?.from(value.buffer, value.byteOffset, value.length) ?? value,
};

/** `getItem` may meet an item of `setItemRaw`, as `snapshot` does. Bytes that are not UTF-8 stay bytes. */
const itemCodec: Codec<string | Uint8Array> = {
  contentType: text.contentType,
  encode: (value) => value,
  async decode(value, contentType) {
    try {
      return await text.decode(value, contentType);
    } catch {
      return rawCodec.decode(value, contentType);
    }
  },
};

/** Nitro passes its own field `driver` on with the options. */
const ownOptions = { ttl: (ttl: unknown) => cacheTtl(ttl, 1_000), driver: () => undefined };

/** Stores each item under `prefix` (default `unstorage/`) plus its key. */
export function kvorumDriver(
  ...args: [argument?: AdapterArgument<KvorumDriverOptions>]
): Driver<KvorumDriverOptions, Kvorum> {
  const connection = connect("kvorumDriver", args, "unstorage/", ownOptions);
  const { kv, prefix, options, warn, outsideTransaction, writeAll } = connection;
  const nameOf = (key: string): string => prefix + textOf(key, "kvorumDriver: key", warn);
  const texts = kv.at(prefix, itemCodec);
  const raw = kv.at(prefix, rawCodec);
  const watches = new Set<AbortController>();
  const ttlOf = (own: TtlOptions = {}, common: TtlOptions = {}): TtlOptions =>
    cacheTtl(own.ttl ?? common.ttl ?? options.ttl, 1_000);
  const setItem = async (key: string, value: Value, own?: TtlOptions): Promise<void> => {
    await outsideTransaction(() => kv.put(nameOf(key), value, ttlOf(own)));
  };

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
    setItem,
    setItemRaw: setItem,
    async setItems(items, common) {
      const puts = items.map(({ key, value, options: own }) =>
        op.put(nameOf(key), value, ttlOf(own, common)),
      );
      await writeAll("setItems", puts);
    },
    async removeItem(key) {
      await outsideTransaction(() => raw.delete(key));
    },
    async getKeys(base = "") {
      const keys: string[] = [];
      for await (const { key } of raw.scan({ prefix: base }, { keysOnly: true })) keys.push(key);
      return keys;
    },
    async clear(base = "") {
      await outsideTransaction(() => kv.deleteRange(rangeToClear(nameOf(base))));
    },
    async watch(callback) {
      const controller = new AbortController();
      const watch = new ItemWatch(raw, controller.signal, callback, warn);
      await outsideTransaction(() => watch.start());
      watches.add(controller);
      return () => {
        watches.delete(controller);
        controller.abort();
      };
    },
    dispose() {
      for (const controller of watches) controller.abort();
    },
  };
}

// biome-ignore lint/style/noDefaultExport: Nitro and Nuxt take a driver by its module's name
export default kvorumDriver;
