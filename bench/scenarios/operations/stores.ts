/** The operations that both stores have, written as an application would write them for each. @module */
import { Etcd3 } from "etcd3";
import type * as ownClient from "#client";
import { clientOf, etcdStore, kvorumStore, type Store, type StoreSpec } from "../client/stores.ts";

/** Closes a watch. */
export type Close = () => unknown;

export interface FullStore extends Store {
  /** For the operations that etcd lacks. */
  kvorum(): ownClient.Kvorum;
  /** @returns the keys, in the store's order */
  list(prefix: string): Promise<readonly string[]>;
  count(prefix: string): Promise<number>;
  /** @returns the number of deleted keys */
  deletePrefix(prefix: string): Promise<number>;
  /** Grants a lease, puts the key with it, and revokes it. */
  putWithLease(key: string, value: Buffer): Promise<void>;
  /** Acquires a free lock and releases it. */
  lock(key: string): Promise<void>;
  /** Resolves once the watch is established. All watches of etcd are in commit order. */
  watch(prefix: string, order: Order, onPut: (value: Uint8Array) => void): Promise<Close>;
  /** Loads the keys, starts to follow their changes, and stops. @returns the number of keys */
  live(prefix: string): Promise<number>;
  /** etcd always keeps history. */
  keepHistory(isKept: boolean): Promise<unknown>;
  /** @returns the revision of the write */
  putVersion(key: string, text: string): Promise<number>;
  getVersion(key: string, revision: number): Promise<unknown>;
}

export type Order = "key" | "commit";

const ttlSeconds = 30;

export async function connectFully(spec: StoreSpec): Promise<FullStore> {
  if (spec.system === "etcd") return fullEtcd(new Etcd3({ hosts: [...spec.urls] }));
  const client = await clientOf(spec);
  return fullKvorum(client, new client.Kvorum(spec.urls));
}

export function fullKvorum(client: typeof ownClient, kv: ownClient.Kvorum): FullStore {
  const values = kv.at("", client.bytes);
  const ttl = ttlSeconds * 1000;
  return {
    ...kvorumStore(client, kv),
    kvorum: () => kv,
    list: async (prefix) => (await values.scan({ prefix }).toArray()).map(({ key }) => key),
    count: (prefix) => kv.count({ prefix }),
    deletePrefix: async (prefix) => (await kv.deleteRange({ prefix })).deleted,
    async putWithLease(key, value) {
      const lease = await kv.lease({ ttl });
      await values.put(key, value, { lease });
      await lease.revoke();
    },
    lock: async (key) => (await kv.lock(key, { ttl })).release(),
    watch(prefix, order, onPut) {
      const control = new AbortController();
      const { signal } = control;
      const events =
        order === "commit"
          ? values.watch({ prefix }, { signal, order })
          : values.watch({ prefix }, { signal });
      const follow = async (onReady: (close: Close) => void): Promise<void> => {
        for await (const event of events) {
          if (event.type === "ready") onReady(() => control.abort());
          for (const change of event.type === "transaction" ? event.changes : [event])
            if (change.type === "put") onPut(change.entry.value);
        }
      };
      // A watch that fails later misses its events, which fails their calls.
      return new Promise((resolve, reject) => void follow(resolve).catch(reject));
    },
    async live(prefix) {
      const map = await values.live({ prefix });
      map.close();
      return map.size;
    },
    keepHistory: (isKept) => kv.admin.changeKeyspace("default", { history_ms: isKept ? 3_600_000 : 0 }),
    putVersion: async (key, text) => (await kv.put(key, text)).revision,
    getVersion: async (key, at) => (await kv.get(key, { at }))?.value,
  };
}

function fullEtcd(etcd: Etcd3): FullStore {
  return {
    ...etcdStore(etcd),
    kvorum() {
      throw new Error("etcd lacks this operation");
    },
    list: async (prefix) => Object.keys(await etcd.getAll().prefix(prefix).buffers()),
    count: (prefix) => etcd.getAll().prefix(prefix).count(),
    deletePrefix: async (prefix) => Number((await etcd.delete().prefix(prefix).exec()).deleted),
    async putWithLease(key, value) {
      // Like Kvorum's client, it then sends no renewal for a lease that is revoked at once.
      const lease = etcd.lease(ttlSeconds, { autoKeepAlive: false });
      await lease.put(key).value(value).exec();
      await lease.revoke();
    },
    lock: async (key) => (await etcd.lock(key).ttl(ttlSeconds).acquire()).release(),
    async watch(prefix, _order, onPut) {
      const watcher = await etcd.watch().prefix(prefix).create();
      watcher.on("put", ({ value }) => onPut(value));
      return () => watcher.cancel();
    },
    async live(prefix) {
      const { header, kvs } = await etcd.getAll().prefix(prefix).exec();
      const next = `${Number(header.revision) + 1}`;
      const watcher = await etcd.watch().prefix(prefix).startRevision(next).create();
      void watcher.cancel();
      return kvs.length;
    },
    keepHistory: () => Promise.resolve(),
    putVersion: async (key, text) => Number((await etcd.put(key).value(text).exec()).header.revision),
    getVersion: (key, revision) => etcd.get(key).revision(revision).string(),
  };
}
