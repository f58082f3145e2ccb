/**
 * A driver for unstorage, and so for Nitro and Nuxt: `import kvorumDriver from "kvorum/unstorage"`.
 * @module
 */
import type { Driver, WatchCallback } from "unstorage";
import { bytes, type Codec, type Kvorum, KvorumError, op, text, type Watch } from "#client";
import type { Warn } from "#client/internal";
import {
  type AdapterArgument,
  type AdapterOptions,
  cacheTtl,
  connect,
  doAll,
  rangeToClear,
  textOf,
} from "./connection.ts";

export type { AdapterOptions } from "./connection.ts";

export interface KvorumDriverOptions extends AdapterOptions {
  /** The default TTL in seconds, for items that are set without their own. */
  readonly ttl?: number | undefined;
}

interface TtlOptions {
  readonly ttl?: number;
}

/** Delay before a rejected watch is retried. The rejection may be temporary, as during token rotation. */
const retryDelayMs = 5_000;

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

/** Nitro passes its own field `driver` on with the options. */
const ownOptions = { ttl: (ttl: unknown) => cacheTtl(ttl, 1_000), driver: () => undefined };

/** Stores each item under `prefix` (default `unstorage/`) plus its key. */
export function kvorumDriver(
  argument: AdapterArgument<KvorumDriverOptions> = {},
): Driver<KvorumDriverOptions, Kvorum> {
  const { kv, prefix, options, warn } = connect("kvorumDriver", argument, "unstorage/", ownOptions);
  const nameOf = (key: string): string => prefix + textOf(key, "kvorumDriver: key", warn);
  const texts = kv.at(prefix, itemCodec);
  const raw = kv.at(prefix, bytes);
  const watches = new Set<AbortController>();
  const ttlOf = (own: TtlOptions = {}, common: TtlOptions = {}): TtlOptions =>
    cacheTtl(own.ttl ?? common.ttl ?? options.ttl, 1_000);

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
      await kv.put(nameOf(key), value, ttlOf(own));
    },
    async setItems(items, common) {
      await doAll(
        kv,
        items.map(({ key, value, options: own }) => op.put(nameOf(key), value, ttlOf(own, common))),
      );
    },
    async setItemRaw(key, value, own) {
      await kv.put(nameOf(key), value, ttlOf(own));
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
      await kv.deleteRange(rangeToClear(nameOf(base)));
    },
    async watch(callback) {
      const controller = new AbortController();
      const watch = raw.watch({}, { signal: controller.signal });
      // Wait for `ready`, after which no change is missed.
      for await (const _ of watch) break;
      watches.add(controller);
      void follow(watch, controller.signal, callback, warn);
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

/** unstorage has no event for an error or for missed changes, so each is a warning. */
async function follow(
  watch: Watch<Uint8Array>,
  signal: AbortSignal,
  notify: WatchCallback,
  warn: Warn,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const change of watch) {
        if (change.type === "put") notify("update", change.entry.key);
        else if (change.type === "delete" || change.type === "expire") notify("remove", change.key);
        else if (change.type === "reset") warn("kvorumDriver: a watch may have missed removals", true);
      }
    } catch (error) {
      if (signal.aborted) return;
      if (!KvorumError.is(error)) throw error;
      warn(`kvorumDriver: a watch reports no changes while it is rejected with ${error.code}`);
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
    }
  }
}
