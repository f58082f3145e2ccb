import {
  type Address,
  type ClusterId,
  encodeRouteDelta,
  type GroupId,
  type NodeId,
  nodeOf,
  type Route,
  type RouteNode,
  type RouteTable,
  type RouteVersion,
} from "#proto";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { Model } from "../model/model.ts";

/** For this long after a push, an old reported version is ignored, because the push may be in flight. */
const pushGraceMs = 300;
/** A large table takes longer to arrive, and a needless copy of it would delay the next push in turn. */
const pushGraceMsPerRoute = 0.5;
/** A subscriber that has not reported or registered for this long is dropped. */
const subscriberTimeoutMs = 15_000;
/** A router registers at least every three seconds. After this silence, no request waits for it. */
const routerSilenceMs = 5_000;
/** A router that has just started has routes this long before it registers. */
const firstRegistrationMs = 500;

interface Subscriber {
  /** The version that the subscriber last reported. */
  confirmed: RouteVersion;
  /** The version that the subscriber last reported or was last sent. */
  version: RouteVersion;
  pushedAtMs: number;
  seenAtMs: number;
}

export interface PublisherOptions {
  readonly clusterId: ClusterId;
  readonly term: number;
  readonly self: NodeId;
  readonly clock: Clock;
  readonly transport: Pick<Transport, "send">;
  /** Passes each new table to the local route cache. */
  readonly take: (table: RouteTable) => void;
}

/**
 * Builds the route table for one placement term and pushes its changes. A subscriber with the previous
 * version gets a delta; a subscriber that reports any other version gets the full table.
 */
export class RoutePublisher {
  readonly #options: PublisherOptions;
  readonly #subscribers = new Map<Address, Subscriber>();
  #table: RouteTable | undefined;
  /** The sequence of the first table of this term with the current `isStandby` and `isClosed`. */
  #standbySequence = 1;
  /** Until this time, a router that is no subscriber yet may have the other value. */
  #unregisteredUntilMs = 0;

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  get table(): RouteTable | undefined {
    return this.#table;
  }

  /** The stateless routers that are subscribed. */
  get routers(): Address[] {
    return [...this.#subscribers.keys()].filter((address) => nodeOf(address) === undefined);
  }

  /** Rebuilds the table from the model and pushes any changes. */
  update(model: Model): void {
    const { term, clusterId, self } = this.#options;
    const before = this.#table;
    const next: RouteTable = {
      clusterId,
      version: { term, sequence: (before?.version.sequence ?? 0) + 1 },
      placementMembers: model.state.own.replicas.map((r) => r.nodeId),
      placementLeader: self,
      nodes: routeNodes(model),
      keyspaces: [...model.state.keyspaces.values()],
      routes: routesOf(model),
      ...(model.state.standby.on ? { isStandby: true } : {}),
      ...(model.state.standby.isClosed === true ? { isClosed: true } : {}),
    };
    if (before === undefined || before.isStandby !== next.isStandby || before.isClosed !== next.isClosed) {
      this.#standbySequence = next.version.sequence;
      const untilMs = model.nowMs + (before === undefined ? routerSilenceMs : firstRegistrationMs);
      this.#unregisteredUntilMs = Math.max(this.#unregisteredUntilMs, untilMs);
    }
    const changed = changedRoutes(before, next);
    const kept = new Set(next.routes.map((route) => route.shard.id));
    const removed = (before?.routes ?? []).map((route) => route.shard.id).filter((id) => !kept.has(id));
    if (before !== undefined && changed.length === 0 && removed.length === 0 && sameMetadata(before, next)) {
      return;
    }
    this.#table = next;
    this.#options.take(next);
    if (before !== undefined) this.#push(before.version, { ...next, routes: changed }, removed);
  }

  /** Describes the live nodes and routers that may not know whether it is a standby or closed (R82, R95). */
  standbyPending({ state, nodes, nowMs }: Model): string | undefined {
    const { isStandby = false, isClosed } = this.#table ?? {};
    if (isStandby !== state.standby.on || isClosed !== state.standby.isClosed)
      return "the routes are not published yet";
    const isBehind = (version: RouteVersion | undefined): boolean =>
      version?.term !== this.#options.term || version.sequence < this.#standbySequence;
    const names = [...nodes.values()]
      .filter(({ liveness, reported }) => liveness === "up" && isBehind(reported?.routes))
      .map(({ row }) => row.name);
    for (const [address, { confirmed, seenAtMs }] of this.#subscribers)
      if (nodeOf(address) === undefined && nowMs - seenAtMs < routerSilenceMs && isBehind(confirmed))
        names.push(`router ${address}`);
    if (names.length > 0) return `the change has not reached ${names.join(", ")} yet`;
    return nowMs < this.#unregisteredUntilMs ? "routers may not have registered yet" : undefined;
  }

  /**
   * Records the table version of a node or router. If it is out of date, sends the full table, unless a push
   * may still be in flight.
   */
  onVersionReported(address: Address, version: RouteVersion): void {
    const nowMs = this.#options.clock.nowMs();
    const subscriber = this.#subscribers.get(address) ?? {
      confirmed: version,
      version,
      pushedAtMs: Number.NEGATIVE_INFINITY,
      seenAtMs: nowMs,
    };
    this.#subscribers.set(address, subscriber);
    subscriber.seenAtMs = nowMs;
    subscriber.confirmed = version;
    if (this.#table === undefined) return;
    if (sameVersion(version, this.#table.version)) {
      subscriber.version = version;
      return;
    }
    const graceMs = Math.max(pushGraceMs, this.#table.routes.length * pushGraceMsPerRoute);
    if (nowMs - subscriber.pushedAtMs < graceMs) return;
    subscriber.version = version;
    this.#send(address, subscriber, version, this.#table, []);
  }

  #push(base: RouteVersion, table: RouteTable, removed: readonly GroupId[]): void {
    const nowMs = this.#options.clock.nowMs();
    for (const [address, subscriber] of this.#subscribers) {
      if (nowMs - subscriber.seenAtMs > subscriberTimeoutMs) this.#subscribers.delete(address);
      else if (sameVersion(subscriber.version, base)) this.#send(address, subscriber, base, table, removed);
    }
  }

  #send(
    address: Address,
    subscriber: Subscriber,
    base: RouteVersion,
    table: RouteTable,
    removedShards: readonly GroupId[],
  ): void {
    if (address === String(this.#options.self)) return;
    const body = encodeRouteDelta({ base, table, removedShards });
    if (this.#options.transport.send(address, "event", body) !== "queued") return;
    subscriber.version = table.version;
    subscriber.pushedAtMs = this.#options.clock.nowMs();
  }
}

function sameVersion(a: RouteVersion, b: RouteVersion): boolean {
  return a.term === b.term && a.sequence === b.sequence;
}

function routeNodes(model: Model): RouteNode[] {
  return [...model.nodes.values()].map(({ row, reported }) => ({
    id: row.id,
    name: row.name,
    http: reported?.info.http ?? row.http,
  }));
}

function routesOf(model: Model): Route[] {
  return [...model.shards.values()].map(({ descriptor, leader }) => ({
    shard: descriptor,
    ...(leader === undefined ? {} : { leader: leader.nodeId }),
  }));
}

function changedRoutes(before: RouteTable | undefined, next: RouteTable): Route[] {
  const previous = new Map((before?.routes ?? []).map((route) => [route.shard.id, route]));
  return next.routes.filter((route) => {
    const old = previous.get(route.shard.id);
    // Descriptors are immutable, so comparing their identity is enough.
    return old === undefined || old.shard !== route.shard || old.leader !== route.leader;
  });
}

/** Compares everything but the routes: the leader, members, nodes, keyspaces and standby state. */
function sameMetadata(a: RouteTable, b: RouteTable): boolean {
  return (
    a.placementLeader === b.placementLeader &&
    a.isStandby === b.isStandby &&
    a.isClosed === b.isClosed &&
    sameList(a.placementMembers, b.placementMembers, (x, y) => x === y) &&
    sameList(a.keyspaces, b.keyspaces, (x, y) => x === y) &&
    sameList(a.nodes, b.nodes, (x, y) => x.id === y.id && x.name === y.name && x.http === y.http)
  );
}

function sameList<T>(a: readonly T[], b: readonly T[], same: (x: T, y: T) => boolean): boolean {
  return a.length === b.length && a.every((x, i) => same(x, b[i] as T));
}
