import {
  type Address,
  type ClusterId,
  compareRouteVersions,
  type GroupId,
  isSameEpoch,
  type NodeId,
  nodeOf,
  noRouteVersion,
  type Route,
  type RouteDelta,
  type RouteMetadata,
  type RouteNode,
  type RouteTable,
  type RouteVersion,
  routeDeltaCodec,
  smallTableRoutesMax,
} from "#proto";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { RouteSink } from "../dependencies.ts";
import { avoidsLeading, type Model, unsteadyShards } from "../model/model.ts";
import { type Steps, visitInSteps } from "../model/steps.ts";
import { RouteLog } from "./route-log.ts";

/** For this long after a push, an old reported version is ignored, because the push may be in flight. */
const pushGraceMs = 300;
const pushesKeptMax = 32;
/** A subscriber that has not reported or registered for this long is dropped. */
const subscriberTimeoutMs = 15_000;
/** The routes that a new leader adds to its log without a pause (R13). */
const inheritedPerStep = 5_000;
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
  /** The local route cache. */
  readonly sink: RouteSink;
}

type Metadata = Omit<RouteMetadata, "version">;

/** The encoded delta for the subscribers of one version. */
interface Push {
  readonly body: Uint8Array;
  readonly version: RouteVersion;
}

/**
 * Maintains the route table of one placement term and pushes its changes. A subscriber that is behind gets
 * one delta per report and per change, so that a large table never fills a window (R28).
 */
export class RoutePublisher {
  readonly #options: PublisherOptions;
  readonly #subscribers = new Map<Address, Subscriber>();
  readonly #log = new RouteLog();
  /** Undefined until the first table is complete. */
  #metadata: Metadata | undefined;
  #wasWarm = false;
  /** What the last change removed. A cache that misses it drops those for their overlap or keyspace. */
  #removed: readonly GroupId[] = [];
  /** A version of an earlier term that has all routes of the log up to `sequence`. */
  #inherited: { readonly version: RouteVersion; readonly sequence: number } | undefined;
  /** The pushes since the last change, by their base version. */
  readonly #pushes = new Map<string, Push>();
  /** The sequence of the first table of this term with the current `isStandby` and `isClosed`. */
  #standbySequence = 1;
  /** Until this time, a router that is no subscriber yet may have the other value. */
  #unregisteredUntilMs = 0;

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  get table(): RouteTable | undefined {
    const routes = this.#log.routes().sort((a, b) => a.shard.id - b.shard.id);
    return this.#metadata && { ...this.#metadata, version: this.#version, routes };
  }

  /** The stateless routers that are subscribed. */
  get routers(): Address[] {
    return [...this.#subscribers.keys()].filter((address) => nodeOf(address) === undefined);
  }

  /**
   * Publishes the model's routes. It reads the live state at once, so the steps may run after a change.
   * @param rebuilt - the shards that may differ from the last update; in the first one, all
   */
  update(model: Model, rebuilt: Iterable<GroupId>): Steps {
    const { clusterId, self } = this.#options;
    const { own, keyspaces, standby } = model.state;
    return this.#publish(model, rebuilt, {
      clusterId,
      placementMembers: own.replicas.map((r) => r.nodeId),
      placementLeader: self,
      nodes: routeNodes(model),
      keyspaces: [...keyspaces.values()],
      ...(standby.on ? { isStandby: true } : {}),
      ...(standby.isClosed === true ? { isClosed: true } : {}),
    });
  }

  *#publish(model: Model, rebuilt: Iterable<GroupId>, metadata: Metadata): Steps {
    const before = this.#metadata;
    const log = this.#log;
    if (before === undefined && model.shards.size > smallTableRoutesMax) yield* this.#inherit(model);
    const changed: Route[] = [];
    const removed: GroupId[] = [];
    const ids =
      model.warm && !this.#wasWarm
        ? new Set([...rebuilt, ...unsteadyShards(model).map(({ id }) => id)])
        : rebuilt;
    this.#wasWarm = model.warm;
    yield* visitInSteps(ids, (id) => {
      const old = log.get(id);
      const { descriptor: shard, leader } = model.shards.get(id) ?? {};
      if (shard === undefined) {
        removed.push(id);
        return;
      }
      // Until the model is warm, a missing leader may only be a missing report.
      const node = leader?.nodeId ?? (model.warm ? undefined : old?.leader);
      // Descriptors are immutable, so comparing their identity is enough.
      if (old?.shard !== shard || old.leader !== node)
        changed.push(node === undefined ? { shard } : { shard, leader: node });
    });
    if (before !== undefined && changed.length + removed.length === 0 && sameMetadata(before, metadata))
      return;
    if (
      before === undefined ||
      before.isStandby !== metadata.isStandby ||
      before.isClosed !== metadata.isClosed
    ) {
      this.#standbySequence = log.sequence + 1;
      const untilMs =
        this.#options.clock.nowMs() + (before === undefined ? routerSilenceMs : firstRegistrationMs);
      this.#unregisteredUntilMs = Math.max(this.#unregisteredUntilMs, untilMs);
    }
    log.append(changed, removed);
    this.#metadata = metadata;
    this.#removed = removed;
    this.#pushes.clear();
    yield* this.#distribute(metadata);
  }

  /** Starts the log with the local cache's routes, so that an election sends only the changes since then. */
  *#inherit({ shards }: Model): Steps {
    const { sink } = this.#options;
    const version = sink.version();
    const routes: Route[] = [];
    yield* visitInSteps(sink.published(), (route) => {
      const shard = shards.get(route.shard.id)?.descriptor;
      if (shard !== undefined && isSameEpoch(shard.epoch, route.shard.epoch))
        routes.push({ ...route, shard });
    });
    for (let at = 0; at === 0 || at < routes.length; at += inheritedPerStep) {
      yield;
      this.#log.append(routes.slice(at, at + inheritedPerStep), []);
    }
    this.#inherited = { version, sequence: this.#log.sequence };
  }

  *#distribute(metadata: Metadata): Steps {
    const { sink, clock, term } = this.#options;
    for (let sequence = 0; sequence < this.#log.sequence;) {
      const delta = this.#deltaAfter(sink.version(), metadata);
      sink.take(delta);
      // A cache that has a later term's table takes nothing.
      if (!sameVersion(sink.version(), delta.table.version)) break;
      sequence = delta.table.version.sequence;
      yield;
    }
    for (const [address, subscriber] of this.#subscribers) {
      if (clock.nowMs() - subscriber.seenAtMs > subscriberTimeoutMs) this.#subscribers.delete(address);
      else if (subscriber.version.term === term) this.#push(address, subscriber);
      yield;
    }
  }

  /** Describes the live nodes and routers that may not know whether it is a standby or closed (R82, R95). */
  standbyPending({ state, nodes, nowMs }: Model): string | undefined {
    const { isStandby = false, isClosed } = this.#metadata ?? {};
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
   * Records the table version of a node or router. If it is out of date, sends the next delta, unless a push
   * may still be in flight.
   */
  onVersionReported(address: Address, version: RouteVersion): void {
    const nowMs = this.#options.clock.nowMs();
    const subscriber = this.#subscribers.getOrInsert(address, {
      confirmed: version,
      version,
      pushedAtMs: Number.NEGATIVE_INFINITY,
      seenAtMs: nowMs,
    });
    subscriber.seenAtMs = nowMs;
    subscriber.confirmed = version;
    const mayBeInFlight = compareRouteVersions(version, subscriber.version) < 0;
    if (mayBeInFlight && nowMs - subscriber.pushedAtMs < pushGraceMs) return;
    subscriber.version = version;
    this.#push(address, subscriber);
  }

  #push(address: Address, subscriber: Subscriber): void {
    const { self, transport, clock } = this.#options;
    const base = subscriber.version;
    if (
      this.#metadata === undefined ||
      nodeOf(address) === self ||
      compareRouteVersions(base, this.#version) >= 0
    )
      return;
    const key = `${base.term}.${base.sequence}`;
    const push = this.#pushes.get(key) ?? pushOf(this.#deltaAfter(base, this.#metadata));
    if (this.#pushes.size >= pushesKeptMax) this.#pushes.clear();
    this.#pushes.set(key, push);
    // A process starts to serve with its first table, so it must fetch one that takes several deltas.
    if (sameVersion(base, noRouteVersion) && !sameVersion(push.version, this.#version)) return;
    if (transport.send(address, "event", push.body) !== "queued") return;
    subscriber.version = push.version;
    subscriber.pushedAtMs = clock.nowMs();
  }

  #deltaAfter(base: RouteVersion, metadata: Metadata): RouteDelta {
    const { routes, sequence } = this.#log.after(this.#sequenceOf(base));
    const table = { ...metadata, version: { term: this.#options.term, sequence }, routes };
    return { base, table, removedShards: sequence === this.#log.sequence ? this.#removed : [] };
  }

  /** The sequence number up to which a cache with this version has the log. */
  #sequenceOf(version: RouteVersion): number {
    if (version.term === this.#options.term) return version.sequence;
    return this.#inherited !== undefined && sameVersion(version, this.#inherited.version)
      ? this.#inherited.sequence
      : 0;
  }

  get #version(): RouteVersion {
    return { term: this.#options.term, sequence: this.#log.sequence };
  }
}

function pushOf(delta: RouteDelta): Push {
  return { body: routeDeltaCodec.encode(delta), version: delta.table.version };
}

function sameVersion(a: RouteVersion, b: RouteVersion): boolean {
  return compareRouteVersions(a, b) === 0;
}

function routeNodes(model: Model): RouteNode[] {
  return [...model.nodes.values()].map(({ row, reported }) => ({
    id: row.id,
    name: row.name,
    http: reported?.info.http ?? row.http,
    ...(avoidsLeading(reported) ? { isUnhealthy: true } : {}),
  }));
}

/** Compares everything but the routes: the leader, members, nodes, keyspaces and standby state. */
function sameMetadata(a: Metadata, b: Metadata): boolean {
  return (
    a.placementLeader === b.placementLeader &&
    a.isStandby === b.isStandby &&
    a.isClosed === b.isClosed &&
    sameList(a.placementMembers, b.placementMembers, (x, y) => x === y) &&
    sameList(a.keyspaces, b.keyspaces, (x, y) => x === y) &&
    sameList(a.nodes, b.nodes, sameNode)
  );
}

function sameNode(a: RouteNode, b: RouteNode): boolean {
  return a.id === b.id && a.name === b.name && a.http === b.http && a.isUnhealthy === b.isUnhealthy;
}

function sameList<T>(a: readonly T[], b: readonly T[], same: (x: T, y: T) => boolean): boolean {
  return a.length === b.length && a.every((x, i) => same(x, b[i] as T));
}
