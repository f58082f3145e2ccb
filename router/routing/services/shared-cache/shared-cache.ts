import type { CacheRequest, CacheResponse } from "#proto";
import type { CachePeersApi } from "./cache-peers.ts";

export interface CacheLimits {
  readonly entriesMax: number;
  readonly bytesMax: number;
}

/** The entries of one owner. */
interface Share {
  /** The most recently used last. */
  readonly values: Map<string, string>;
  bytes: number;
}

/**
 * A cache in memory whose entries every process of the cluster can fetch (R135, ADR 124). Each owner, which
 * is a principal, has entries of its own. Beyond a limit, the owner that holds the most loses its least
 * recently used entry, so that no owner can displace a smaller one. Values are Latin-1 strings.
 */
export class SharedCache {
  readonly #name: string;
  readonly #limits: CacheLimits;
  readonly #peers: CachePeersApi;
  readonly #shares = new Map<string, Share>();
  #entries = 0;
  #bytes = 0;

  /** @param name - identifies the cache in all processes */
  constructor(name: string, limits: CacheLimits, peers: CachePeersApi) {
    this.#name = name;
    this.#limits = limits;
    this.#peers = peers;
    peers.register(name, (request) => this.#serve(request));
  }

  /** Looks only in this process. */
  get(owner: string, name: string): string | undefined {
    const values = this.#shares.get(owner)?.values;
    const value = values?.get(name);
    if (values === undefined || value === undefined) return undefined;
    values.delete(name);
    values.set(name, value);
    return value;
  }

  set(owner: string, name: string, value: string): void {
    this.delete(owner, name);
    const share = this.#shares.getOrInsertComputed(owner, () => ({ values: new Map(), bytes: 0 }));
    share.values.set(name, value);
    share.bytes += value.length;
    this.#entries += 1;
    this.#bytes += value.length;
    while (this.#entries > this.#limits.entriesMax) this.#evict(({ values }) => values.size);
    while (this.#bytes > this.#limits.bytesMax) this.#evict(({ bytes }) => bytes);
  }

  /** Deletes only the copy of this process. */
  delete(owner: string, name: string): void {
    const share = this.#shares.get(owner);
    const value = share?.values.get(name);
    if (share === undefined || value === undefined) return;
    share.values.delete(name);
    share.bytes -= value.length;
    this.#entries -= 1;
    this.#bytes -= value.length;
    if (share.values.size === 0) this.#shares.delete(owner);
  }

  /** Copies an entry into this process, if another one has it. */
  load(owner: string, name: string, done: () => void): void {
    const take = ([entry]: CacheResponse["entries"]): boolean => {
      if (entry !== undefined) this.set(owner, name, entry[1]);
      return entry !== undefined;
    };
    this.#peers.request({ cache: this.#name, owner, action: "get", names: [name] }, take, done);
  }

  /** @param done - receives those of the names that another process has */
  findElsewhere(owner: string, names: ReadonlySet<string>, done: (found: ReadonlySet<string>) => void): void {
    const found = new Set<string>();
    const take = (entries: CacheResponse["entries"]): boolean => {
      for (const [name] of entries) found.add(name);
      return found.size === names.size;
    };
    const request = { cache: this.#name, owner, action: "has", names: [...names] };
    this.#peers.request(request, take, () => done(found));
  }

  /** Deletes the owner's entries in every process that responds. */
  clear(owner: string, done: () => void): void {
    const request = { cache: this.#name, owner, action: "clear", names: [] };
    this.#serve(request);
    this.#peers.request(request, () => false, done);
  }

  #serve({ owner, action, names }: CacheRequest): CacheResponse["entries"] {
    if (action === "clear")
      for (const name of this.#shares.get(owner)?.values.keys() ?? []) this.delete(owner, name);
    if (action !== "get" && action !== "has") return [];
    return names.flatMap((name) => {
      const value = this.get(owner, name);
      return value === undefined ? [] : [[name, action === "get" ? value : ""] as const];
    });
  }

  #evict(sizeOf: (share: Share) => number): void {
    const [owner, share] = [...this.#shares].reduce((a, b) => (sizeOf(b[1]) > sizeOf(a[1]) ? b : a));
    const [oldest = ""] = share.values.keys();
    this.delete(owner, oldest);
  }
}
