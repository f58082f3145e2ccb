import {
  encodeKey,
  equalBytes,
  type GroupId,
  inRange,
  isNewerEpoch,
  type KeyspaceDescriptor,
  type NodeId,
  type Route,
  type ShardDescriptor,
} from "#proto";
import { KeyspaceRoutes, type RouteEntry } from "./keyspace-routes.ts";

export type { KeyspaceRoutes, RouteEntry };

/** The half-open range [`start`, `end`). An empty `end` means unbounded. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** Encodes a user key into the form by which the keyspace's shards are ordered. */
export function encodedIn({ descriptor }: KeyspaceRoutes, key: Uint8Array): Uint8Array {
  return encodeKey(key, descriptor.partition, descriptor.slots);
}

/**
 * Maps keys to shards with one sorted list per keyspace. The map only moves forward, like TiKV's region
 * cache. For one shard, the newer epoch wins. Between overlapping shards, the higher version wins, because
 * splits and merges only raise the version at any key.
 */
export class RouteMap {
  readonly #shards = new Map<GroupId, RouteEntry>();
  readonly #byId = new Map<number, KeyspaceRoutes>();
  readonly #byName = new Map<string, KeyspaceRoutes>();

  /** The number of shards. */
  get size(): number {
    return this.#shards.size;
  }

  get keyspaces(): IterableIterator<KeyspaceRoutes> {
    return this.#byId.values();
  }

  keyspace(name: string): KeyspaceRoutes | undefined {
    return this.#byName.get(name);
  }

  keyspaceById(id: number): KeyspaceRoutes | undefined {
    return this.#byId.get(id);
  }

  shard(id: GroupId): RouteEntry | undefined {
    return this.#shards.get(id);
  }

  /** Replaces the list of keyspaces, and drops the shards of those that no longer exist. */
  setKeyspaces(descriptors: readonly KeyspaceDescriptor[]): void {
    const kept = new Set(descriptors.map((k) => k.id));
    for (const [id, routes] of this.#byId) {
      if (kept.has(id)) continue;
      for (const entry of routes.sorted) this.#shards.delete(entry.shard.id);
      this.#byId.delete(id);
    }
    this.#byName.clear();
    for (const descriptor of descriptors) {
      const routes = this.#byId.get(descriptor.id) ?? new KeyspaceRoutes(descriptor);
      routes.descriptor = descriptor;
      this.#byId.set(descriptor.id, routes);
      this.#byName.set(descriptor.name, routes);
    }
  }

  /**
   * Applies descriptors from replicas or placement, except where newer ones are known.
   * @returns true if anything changed
   */
  learn(shards: readonly ShardDescriptor[]): boolean {
    // All entries are found first, because a child evicts its parent, whose entry and clock must survive.
    const updates = shards
      .filter((shard) => this.#isNewer(shard))
      .map((shard) => ({ shard, entry: this.#entryOf(shard) }));
    let changed = false;
    for (const { shard, entry } of updates)
      if (this.#put(this.#shards.get(shard.id) ?? entry, shard)) changed = true;
    return changed;
  }

  /**
   * Applies placement's routes, including their leaders.
   * @returns the shards whose leader changed
   */
  learnRoutes(routes: readonly Route[]): GroupId[] {
    this.learn(routes.map((route) => route.shard));
    return routes.filter((route) => this.#learnLeader(route)).map((route) => route.shard.id);
  }

  forget(shard: GroupId): void {
    const entry = this.#shards.get(shard);
    if (entry === undefined) return;
    this.#shards.delete(shard);
    this.#byId.get(entry.shard.keyspace)?.remove(entry);
  }

  #isNewer(shard: ShardDescriptor): boolean {
    const present = this.#shards.get(shard.id);
    return present === undefined || isNewerEpoch(shard.epoch, present.shard.epoch);
  }

  #entryOf(shard: ShardDescriptor): RouteEntry {
    const known = this.#shards.get(shard.id);
    if (known !== undefined) return known;
    // A child inherits its parent's clock, and a merged shard the higher of the two clocks.
    let clockMicros = 0;
    for (const old of this.#byId.get(shard.keyspace)?.overlapping(shard.start, shard.end) ?? [])
      clockMicros = Math.max(clockMicros, old.clockMicros);
    return { shard, leader: undefined, published: undefined, clockMicros };
  }

  /** @returns false if the descriptor is outdated or invalid, or its keyspace is unknown */
  #put(entry: RouteEntry, shard: ShardDescriptor): boolean {
    const keyspace = this.#byId.get(shard.keyspace);
    // An empty range would break the order of the list.
    if (keyspace === undefined || !this.#isNewer(shard) || !inRange(shard.start, shard.start, shard.end))
      return false;
    if (entry.leader !== undefined && !hasReplicaOn(shard, entry.leader)) entry.leader = undefined;
    if (this.#shards.has(shard.id) && isSameRange(entry.shard, shard)) {
      entry.shard = shard;
      return true;
    }
    this.forget(shard.id);
    const others = [...keyspace.overlapping(shard.start, shard.end)];
    if (others.some((other) => other.shard.epoch.version > shard.epoch.version)) return false;
    for (const other of others) this.forget(other.shard.id);
    entry.shard = shard;
    keyspace.insert(entry);
    this.#shards.set(shard.id, entry);
    return true;
  }

  #learnLeader(route: Route): boolean {
    const entry = this.#shards.get(route.shard.id);
    if (entry === undefined) return false;
    const before = entry.published;
    entry.published = route;
    if (before?.leader === route.leader) return false;
    if (route.leader === undefined || entry.leader === route.leader) return false;
    if (!hasReplicaOn(entry.shard, route.leader)) return false;
    entry.leader = route.leader;
    return true;
  }
}

function isSameRange(a: ShardDescriptor, b: ShardDescriptor): boolean {
  const isSameVersion = a.keyspace === b.keyspace && a.epoch.version === b.epoch.version;
  return isSameVersion && equalBytes(a.start, b.start) && equalBytes(a.end, b.end);
}

export function hasReplicaOn(shard: ShardDescriptor, node: NodeId): boolean {
  return shard.replicas.some((replica) => replica.nodeId === node);
}
