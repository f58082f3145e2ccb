/** The calls of the client benchmark, written as an application would write them for each store. @module */
import { pathToFileURL } from "node:url";
import { Etcd3 } from "etcd3";
import * as ownClient from "#client";
import type { System } from "../../load/requests.ts";

export interface Store {
  put(key: string, value: Buffer): Promise<unknown>;
  /** With a TTL that outlasts the run. Only Kvorum has one. */
  putWithTtl(key: string, value: Buffer): Promise<unknown>;
  /** One request, of at most 128 keys. */
  putAll(entries: readonly (readonly [key: string, value: Buffer])[]): Promise<unknown>;
  /** A linearizable read. @returns the length of the value, or 0 if the key is absent */
  get(key: string): Promise<number>;
  /** Reads two accounts, and moves 1 between them in a serializable transaction. An absent account has 0. */
  transfer(from: string, to: string): Promise<unknown>;
  /** The sum of the accounts under the prefix. */
  sum(prefix: string): Promise<number>;
}

export interface StoreSpec {
  readonly system: System;
  readonly urls: readonly string[];
  /** The path of another build's client. */
  readonly client?: string | undefined;
}

/** Both clients get the addresses of all nodes, and otherwise their defaults. */
export async function connect(spec: StoreSpec): Promise<Store> {
  if (spec.system === "etcd") return etcdStore(new Etcd3({ hosts: [...spec.urls] }));
  const client = await clientOf(spec);
  return kvorumStore(client, new client.Kvorum(spec.urls));
}

export async function clientOf({ client }: Pick<StoreSpec, "client">): Promise<typeof ownClient> {
  return client === undefined ? ownClient : await import(pathToFileURL(client).href);
}

export function kvorumStore({ bytes, counter, op }: typeof ownClient, kv: ownClient.Kvorum): Store {
  const values = kv.at("", bytes);
  return {
    put: (key, value) => values.put(key, value),
    putWithTtl: (key, value) => values.put(key, value, { ttl: "1h" }),
    putAll: async (entries) => {
      const results = await kv.batch(entries.map(([key, value]) => op.put(key, value)));
      for (const result of results) if (result instanceof Error) throw result;
    },
    get: async (key) => (await values.get(key))?.value.length ?? 0,
    transfer: (from, to) =>
      kv.transaction(async (tx) => {
        const accounts = tx.at("", counter);
        const [a, b] = await Promise.all([accounts.get(from), accounts.get(to)]);
        accounts.put(from, (a?.value ?? 0) - 1);
        accounts.put(to, (b?.value ?? 0) + 1);
      }),
    sum: async (prefix) => {
      let sum = 0;
      for await (const { value } of kv.at(prefix, counter).scan({})) sum += value;
      return sum;
    },
  };
}

/**
 * etcd3's `Isolation.RepeatableReads`: concurrent reads whose revisions are checked at the commit, as in
 * `kv.transaction`. Its default level rejects every transfer between two keys that were last written at
 * different revisions.
 */
const repeatableReads = 2;

export function etcdStore(etcd: Etcd3): Store {
  return {
    put: (key, value) => etcd.put(key).value(value).exec(),
    putWithTtl: () => Promise.reject(new Error("a key of etcd has a lease, and no TTL")),
    putAll: (entries) =>
      etcd.kv.txn({
        success: entries.map(([key, value]) => ({ request_put: { key: Buffer.from(key), value } })),
      }),
    get: async (key) => (await etcd.get(key).buffer())?.length ?? 0,
    // By default, etcd3 gives up after 3 conflicts.
    transfer: (from, to) =>
      etcd.stm({ retries: 10_000, isolation: repeatableReads }).transact(async (tx) => {
        const [a, b] = await Promise.all([tx.get(from).number(), tx.get(to).number()]);
        await Promise.all([tx.put(from).value((a ?? 0) - 1), tx.put(to).value((b ?? 0) + 1)]);
      }),
    sum: async (prefix) =>
      Object.values(await etcd.getAll().prefix(prefix).numbers()).reduce((a, b) => a + b, 0),
  };
}
