/** The calls of the client benchmark, written as an application would write them for each store. @module */
import { Etcd3 } from "etcd3";
import { bytes, Kvorum } from "#client";
import type { System } from "../../load/requests.ts";

export interface Store {
  put(key: string, value: Buffer): Promise<unknown>;
  /** A linearizable read. @returns the length of the value, or 0 if the key is absent */
  get(key: string): Promise<number>;
}

/** Both clients get the addresses of all nodes, and otherwise their defaults. */
export function connect(system: System, urls: readonly string[]): Store {
  return system === "kvorum" ? kvorumStore(urls) : etcdStore(urls);
}

function kvorumStore(urls: readonly string[]): Store {
  const values = new Kvorum(urls).at("", bytes);
  return {
    put: (key, value) => values.put(key, value),
    get: async (key) => (await values.get(key))?.value.length ?? 0,
  };
}

function etcdStore(urls: readonly string[]): Store {
  const etcd = new Etcd3({ hosts: [...urls] });
  return {
    put: (key, value) => etcd.put(key).value(value).exec(),
    get: async (key) => (await etcd.get(key).buffer())?.length ?? 0,
  };
}
