import { type Backoff, backoffMs } from "#client/shared";
import {
  type Address,
  addressOf,
  compareRouteVersions,
  type GroupId,
  type NodeId,
  nodeOf,
  noRouteVersion,
  ProtocolError,
  type Route,
  type RouteDelta,
  type RouteMetadata,
  type RouteNode,
  type RouteTable,
  type RouteVersion,
  routeDeltaCodec,
  type ShardDescriptor,
} from "#proto";
import { type Cancel, type Clock, jittered, type Logger, type Random, StepTimeout, Waiters } from "#runtime";
import type { Rpc, Sender } from "#transport";
import { hasReplicaOn, type KeyspaceRoutes, type RouteEntry, RouteMap } from "./route-map.ts";
import { type Fetched, fetchRoutePages, pageLimits, pageOf, serveRoutePages } from "./route-pages.ts";

/** The delay after a failed fetch. */
const fetchBackoff: Backoff = { minMs: 50, maxMs: 1_000 };
/** Deltas are sent once. If the last one before a quiet period is lost, only this periodic fetch notices. */
const refreshEveryMs = 30_000;
/** The interval grows with the table, so that the load of an idle process does not. */
const refreshEveryMsPerShard = 30;

export interface RouteCacheOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly rpc: Pick<Rpc, "call" | "serve">;
  readonly logger: Logger;
  /** Nodes to fetch from before any table is known: the members met while joining. Called for each fetch. */
  readonly seeds: () => readonly Address[];
  /** This process's own address, which is never fetched from. */
  readonly self: Address;
  /** Whether placement's leader has not responded to this process lately. Default: never. */
  readonly isOutOfContact?: () => boolean;
}

export class RouteStats {
  fetches = 0;
  fetchFailures = 0;
  tablesApplied = 0;
  deltasApplied = 0;
  /** Deltas whose base version was not the cached version. */
  gaps = 0;
  malformed = 0;
  /** Descriptors learned from replicas' rejections. */
  healed = 0;
}

/**
 * This process's view of which nodes hold which shards. It combines placement's route table, its deltas, and
 * the descriptors in replicas' rejections. The cache may be stale: a replica rejects a request for another
 * epoch, and the rejection corrects the cache.
 */
export class RouteCache {
  readonly stats: RouteStats = new RouteStats();
  readonly #options: RouteCacheOptions;
  readonly #map = new RouteMap();
  readonly #nodes = new Map<NodeId, RouteNode>();
  #clusterId = "";
  #version: RouteVersion = noRouteVersion;
  #members: readonly NodeId[] = [];
  #placementLeader: NodeId | undefined;
  #isStandby = false;
  #isClusterClosed = false;
  #fetching = false;
  /** A refresh was requested while a fetch was in flight. */
  #again = false;
  #failures = 0;
  #rotation = 0;
  #lastFetchedMs = Number.NEGATIVE_INFINITY;
  /** The highest version seen in a delta. An older table does not close the gap. */
  #latestVersion: RouteVersion = noRouteVersion;
  /**
   * The last term whose leader has sent all its routes. A new leader does not push those that it inherits,
   * although a fetch may have given it some that other caches of the same version lack.
   */
  #verifiedTerm = 0;
  #closed = false;
  #cancelFetch: Cancel = () => {};
  #cancelRefresh: Cancel = () => {};
  readonly #waiting: Waiters;
  readonly #pageTimeout: StepTimeout;
  readonly #changeListeners: (() => void)[] = [];
  readonly #leaderListeners: ((shard: GroupId) => void)[] = [];

  constructor(options: RouteCacheOptions) {
    this.#options = options;
    this.#waiting = new Waiters(options.clock);
    this.#pageTimeout = new StepTimeout(options.clock, pageLimits);
  }

  /** Fetches the table until that succeeds, and periodically afterwards. */
  start(): void {
    this.refresh();
    this.#refreshLater();
  }

  close(): void {
    this.#closed = true;
    this.#cancelFetch();
    this.#cancelRefresh();
    this.#waiting.release();
  }

  /** Serves this cache's table to other processes. */
  serve(): void {
    serveRoutePages(this.#options.rpc, this.#map, () => this.#metadata());
  }

  /** True once a complete table has arrived. */
  get loaded(): boolean {
    return this.#version.sequence > 0 || this.#version.term > 0;
  }

  get version(): RouteVersion {
    return this.#version;
  }

  /** Whether the table may lack an acknowledged change, as after a pause or in a partition (R100). */
  get mayBeStale(): boolean {
    return this.#options.isOutOfContact?.() === true;
  }

  /** Whether the cluster rejects all writes but its replayer's (R82). */
  get isStandby(): boolean {
    return this.#isStandby;
  }

  /** Whether the cluster rejects all clients (R95). */
  get isClusterClosed(): boolean {
    return this.#isClusterClosed;
  }

  get clusterId(): string {
    return this.#clusterId;
  }

  get placementMembers(): readonly NodeId[] {
    return this.#members;
  }

  get placementLeader(): NodeId | undefined {
    return this.#placementLeader;
  }

  get nodes(): readonly RouteNode[] {
    return [...this.#nodes.values()];
  }

  /** Time since the last complete table arrived. */
  get ageMs(): number {
    return this.#options.clock.nowMs() - this.#lastFetchedMs;
  }

  node(id: NodeId): RouteNode | undefined {
    return this.#nodes.get(id);
  }

  keyspace(name: string): KeyspaceRoutes | undefined {
    return this.#map.keyspace(name);
  }

  keyspaceById(id: number): KeyspaceRoutes | undefined {
    return this.#map.keyspaceById(id);
  }

  keyspaces(): KeyspaceRoutes[] {
    return [...this.#map.keyspaces];
  }

  shard(id: GroupId): RouteEntry | undefined {
    return this.#map.shard(id);
  }

  /** The shard of an encoded key. If none is known, the caller should `refresh`. */
  lookup(keyspace: KeyspaceRoutes, key: Uint8Array): RouteEntry | undefined {
    return keyspace.find(key);
  }

  /** The cache's contents, in a deterministic order. */
  table(): RouteTable {
    return pageOf(this.#map, this.#metadata()).table;
  }

  /** The routes from deltas and fetches, without what replicas have told this process since. */
  publishedRoutes(): Route[] {
    const routes: Route[] = [];
    for (const { sorted } of this.#map.keyspaces)
      for (const { published } of sorted) if (published !== undefined) routes.push(published);
    return routes;
  }

  #metadata(): RouteMetadata {
    const keyspaces = this.keyspaces().sort((a, b) => a.descriptor.id - b.descriptor.id);
    return {
      clusterId: this.#clusterId,
      version: this.#version,
      placementMembers: this.#members,
      ...(this.#placementLeader === undefined ? {} : { placementLeader: this.#placementLeader }),
      nodes: this.nodes,
      keyspaces: keyspaces.map((keyspace) => keyspace.descriptor),
      ...(this.#isStandby ? { isStandby: true } : {}),
      ...(this.#isClusterClosed ? { isClosed: true } : {}),
    };
  }

  onChange(listener: () => void): void {
    this.#changeListeners.push(listener);
  }

  onLeaderChange(listener: (shard: GroupId) => void): void {
    this.#leaderListeners.push(listener);
  }

  /** Handles a message on the transport's `event` channel: an encoded `RouteDelta`. */
  onEvent(from: Sender, body: Uint8Array): void {
    try {
      this.applyDelta(routeDeltaCodec.decode(body));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.stats.malformed++;
      this.#options.logger.warn({ from: from.address, err: error }, "dropped a malformed route delta");
    }
  }

  applyDelta(delta: RouteDelta): void {
    if (!this.#isOurs(delta.table)) return;
    if (compareRouteVersions(delta.table.version, this.#version) <= 0) return;
    if (compareRouteVersions(delta.table.version, this.#latestVersion) > 0)
      this.#latestVersion = delta.table.version;
    if (compareRouteVersions(delta.base, this.#version) !== 0) {
      this.stats.gaps++;
      this.refresh();
      return;
    }
    this.stats.deltasApplied++;
    this.#applyMetadata(delta.table);
    for (const shard of delta.removedShards) this.#map.forget(shard);
    this.#changed(this.#map.learnRoutes(delta.table.routes));
  }

  /**
   * Applies a complete table unless it is older than the cached one.
   * @returns whether it was applied
   */
  applyTable(table: RouteTable): boolean {
    const order = compareRouteVersions(table.version, this.#version);
    if (!this.#isOurs(table) || order < 0 || compareRouteVersions(table.version, noRouteVersion) === 0)
      return false;
    this.#lastFetchedMs = this.#options.clock.nowMs();
    this.stats.tablesApplied++;
    this.#applyMetadata(table);
    this.#changed(this.#map.learnRoutes(table.routes));
    return true;
  }

  /**
   * Applies the descriptors from a replica's epoch mismatch.
   * @returns true if the cache changed
   */
  heal(shards: readonly ShardDescriptor[]): boolean {
    const changed = this.#map.learn(shards);
    if (changed) {
      this.stats.healed += shards.length;
      this.#changed([]);
    }
    return changed;
  }

  /**
   * Records a leader that a replica named or that the local node knows. Ignores a node without a replica of
   * the shard.
   * @returns true if the leader changed
   */
  setLeader(shard: GroupId, leader: NodeId): boolean {
    const entry = this.#map.shard(shard);
    if (entry === undefined || entry.leader === leader || !hasReplicaOn(entry.shard, leader)) return false;
    entry.leader = leader;
    this.#leaderChanged(shard);
    return true;
  }

  /** Forgets the shard's leader if it is `node`, which denies being the leader or is unreachable. */
  clearLeader(shard: GroupId, node: NodeId): void {
    const entry = this.#map.shard(shard);
    if (entry?.leader === node) entry.leader = undefined;
  }

  setPlacementLeader(node: NodeId): void {
    this.#placementLeader = node;
  }

  clearPlacementLeader(node: NodeId): void {
    if (this.#placementLeader === node) this.#placementLeader = undefined;
  }

  /** Fetches the complete table. Calls made during a fetch are coalesced into one further fetch. */
  refresh(): void {
    if (this.#fetching) {
      this.#again = true;
      return;
    }
    if (this.#closed) return;
    this.#fetching = true;
    this.#failures = 0;
    this.#fetch();
  }

  /** Calls `done` after the next fetch, whether or not it succeeds, and at the latest after `timeoutMs`. */
  afterRefresh(done: () => void, timeoutMs: number = 2 * pageLimits.firstMs): void {
    this.#waiting.add(Math.max(0, timeoutMs), done);
    this.refresh();
  }

  #refreshLater(): void {
    const { clock, random } = this.#options;
    const everyMs = Math.max(refreshEveryMs, this.#map.size * refreshEveryMsPerShard);
    this.#cancelRefresh = clock.after(everyMs + random.below(refreshEveryMs / 4), () => {
      this.refresh();
      this.#refreshLater();
    });
  }

  #fetch(): void {
    const candidates = this.#candidates();
    const to = candidates[this.#rotation % Math.max(1, candidates.length)];
    if (to === undefined) {
      // Either this is the only node, and local placement supplies the routes, or no other node is known yet.
      if (this.loaded) this.#fetched();
      else this.#fetchAgain();
      return;
    }
    this.stats.fetches++;
    const before = this.#version;
    const isFromLeader = nodeOf(to) === this.#placementLeader;
    const known = (): RouteVersion => {
      if (isFromLeader && this.#verifiedTerm !== this.#version.term) return noRouteVersion;
      return this.keyspaces().every(({ isWhole }) => isWhole) ? this.#version : noRouteVersion;
    };
    fetchRoutePages(this.#options.rpc, to, this.#pageTimeout, known, (fetched) => {
      if (this.#closed) return;
      if (isFromLeader && fetched.kind === "table" && fetched.table.placementLeader === nodeOf(to))
        this.#verifiedTerm = fetched.table.version.term;
      if (this.#applyFetched(to, fetched, before)) {
        this.#rotation = 0;
        this.#fetched();
        return;
      }
      this.stats.fetchFailures++;
      this.#rotation += 1;
      this.#fetchAgain();
    });
  }

  #fetchAgain(): void {
    this.#waiting.release();
    this.#fetchLater(backoffMs(fetchBackoff, this.#failures));
    this.#failures += 1;
  }

  #fetchLater(aboutMs: number): void {
    const { clock, random } = this.#options;
    this.#cancelFetch = clock.after(jittered(aboutMs, random), () => this.#fetch());
  }

  /** @param before - the cached version when the fetch began */
  #applyFetched(from: Address, fetched: Fetched, before: RouteVersion): boolean {
    if (fetched.kind === "malformed") {
      this.stats.malformed++;
      this.#options.logger.warn({ from, err: fetched.error }, "dropped a malformed route table");
    }
    if (fetched.kind !== "table") return false;
    const { table } = fetched;
    const isOvertaken =
      compareRouteVersions(before, table.version) <= 0 &&
      compareRouteVersions(table.version, this.#version) < 0;
    // Deltas may overtake every fetch of a large table. Its descriptors still fill the cache's gaps.
    if (isOvertaken && this.#isOurs(table)) {
      if (this.#map.learn(table.routes.map(({ shard }) => shard))) this.#changed([]);
    } else if (!this.applyTable(table)) return false;
    // Fetching continues until the cache has the version of the latest delta seen.
    return compareRouteVersions(this.#version, this.#latestVersion) >= 0;
  }

  #fetched(): void {
    this.#fetching = this.#again && !this.#closed;
    this.#again = false;
    this.#failures = 0;
    this.#waiting.release();
    // Whatever was missing may still be missing, so pause to avoid a busy loop.
    if (this.#fetching) this.#fetchLater(fetchBackoff.minMs);
  }

  /** Nodes to fetch from, most current first: the placement leader, its members, then all others. */
  #candidates(): Address[] {
    const nodes = [...this.#members, ...this.#nodes.keys()].map(addressOf);
    const leader = this.#placementLeader === undefined ? [] : [addressOf(this.#placementLeader)];
    const all = new Set([...leader, ...nodes, ...this.#options.seeds()]);
    all.delete(this.#options.self);
    return [...all];
  }

  #isOurs(table: RouteTable): boolean {
    if (table.clusterId === "") return false;
    if (this.#clusterId === "" || table.clusterId === this.#clusterId) return true;
    this.#options.logger.warn({ clusterId: table.clusterId }, "dropped routes from another cluster");
    return false;
  }

  #applyMetadata(table: RouteTable): void {
    this.#clusterId = table.clusterId;
    this.#version = table.version;
    this.#isStandby = table.isStandby === true;
    this.#isClusterClosed = table.isClosed === true;
    this.#members = table.placementMembers;
    this.#placementLeader = table.placementLeader ?? this.#placementLeader;
    this.#nodes.clear();
    for (const node of table.nodes) this.#nodes.set(node.id, node);
    this.#map.setKeyspaces(table.keyspaces);
  }

  #changed(leaderChanged: readonly GroupId[]): void {
    for (const shard of leaderChanged) this.#leaderChanged(shard);
    for (const listener of this.#changeListeners) listener();
  }

  #leaderChanged(shard: GroupId): void {
    for (const listener of this.#leaderListeners) listener(shard);
  }
}
