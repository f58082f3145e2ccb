import {
  type Address,
  type ApiType,
  addressOf,
  decodeActivity,
  decodeMonitorRequest,
  decodeNodeView,
  encodeActivity,
  encodeMonitorRequest,
  encodeNodeView,
  type MonitorRequest,
  monitorMethod,
  monitorSince,
  type NodeView,
  ProtocolError,
  placementGroup,
  type RouteNode,
} from "#proto";
import { type ClusterMonitor, latencyBoundsMs } from "#router/http";
import type { Cancel, Clock } from "#runtime";
import type { AssembledNode } from "../assembly/node.ts";
import { ActivityLog, type ActivityTotals, rounded, sampleIntervalMs, sumSamples } from "./activity.ts";

/** How long a request waits for a process that does not respond. */
const timeoutMs = 1_000;
/** How long the list of stateless routers is reused. */
const routersMaxAgeMs = 30_000;

export interface MonitorOptions {
  readonly name: string;
  readonly service: Pick<AssembledNode, "mesh" | "rpc" | "router" | "clusterVersion">;
  readonly clock: Clock;
  readonly totals: () => Omit<ActivityTotals, "latencies">;
  /** The nodes of the cluster, as far as this process knows them without a quorum. */
  readonly knownNodes: () => readonly RouteNode[];
  /** Returns undefined on a stateless router. */
  readonly localView: () => ApiType<"LocalView"> | undefined;
}

interface Peer {
  readonly name: string;
  readonly address: Address;
}

interface Gathered<T> {
  readonly found: readonly (readonly [name: string, value: T])[];
  readonly missing: readonly string[];
}

/**
 * Collects the request rates and local views of all processes. A browser may reach only one node, so that
 * node asks the others. They send nothing unless they are asked.
 */
export class Monitor implements ClusterMonitor {
  readonly #options: MonitorOptions;
  readonly #log: ActivityLog;
  #routers: readonly Peer[] = [];
  #routersAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#log = new ActivityLog(options.clock);
    options.service.rpc.serve(monitorMethod, (_from, body, reply) => {
      const request = decodeMonitorRequest(body);
      if (request.kind === "activity") return reply(encodeActivity(this.#log.after(request.afterMs)));
      const view = options.localView();
      if (view !== undefined) reply(encodeNodeView(summarise(view)));
    });
  }

  /**
   * Starts sampling this process.
   * @param latencies - the HTTP server's counts of data requests, by the buckets of `latencyBoundsMs`
   */
  start(latencies: () => readonly number[]): Cancel {
    return this.#log.start(() => ({ ...this.#options.totals(), latencies: latencies() }));
  }

  activity(afterMs: number, done: (activity: ApiType<"Activity">) => void): void {
    this.#withRouters((routers) => {
      const peers = [...this.#nodes(), ...routers];
      this.#gather(peers, { kind: "activity", afterMs }, decodeActivity, ({ found, missing }) => {
        const all = [[this.#options.name, this.#log.after(afterMs)] as const, ...found];
        const sources = all.map(([name, samples]) => {
          const last = samples.at(-1);
          return { name, requests_per_s: last === undefined ? null : rounded(last.reads + last.writes) };
        });
        const samples = sumSamples(
          all.flatMap(([, own]) => own),
          latencyBoundsMs,
        );
        done({ interval_ms: sampleIntervalMs, samples, sources, missing });
      });
    });
  }

  views(done: (views: ApiType<"Views">) => void): void {
    this.#gather(this.#nodes(), { kind: "view" }, decodeNodeView, ({ found, missing }) => {
      const own = this.#options.localView();
      const views = [...(own === undefined ? [] : [summarise(own)]), ...found.map(([, view]) => view)];
      done({ views: views.map(viewJson), missing });
    });
  }

  #nodes(): Peer[] {
    return this.#options.knownNodes().map(({ id, name }) => ({ name, address: addressOf(id) }));
  }

  /** Only placement knows the stateless routers. Without it, the last list stays in use. */
  #withRouters(done: (routers: readonly Peer[]) => void): void {
    const { clock, service } = this.#options;
    const isFresh = clock.nowMs() - this.#routersAtMs < routersMaxAgeMs;
    if (isFresh || service.clusterVersion() < monitorSince) return done(this.#routers);
    this.#routersAtMs = clock.nowMs();
    service.router.admin({ operation: "routers.list", parameters: {} }, timeoutMs, (outcome) => {
      if (outcome.kind === "ok" && Array.isArray(outcome.body)) {
        const addresses = outcome.body.filter((address): address is Address => typeof address === "string");
        this.#routers = addresses.map((address) => ({ name: `router ${address.slice(1)}`, address }));
      }
      done(this.#routers);
    });
  }

  /** Sends a request to all of `peers` but this process. An older build cannot serve it (R11). */
  #gather<T>(
    peers: readonly Peer[],
    request: MonitorRequest,
    decode: (bytes: Uint8Array) => T,
    done: (gathered: Gathered<T>) => void,
  ): void {
    const { mesh, rpc, clusterVersion } = this.#options.service;
    const others = peers.filter(({ address }) => address !== mesh.self);
    if (others.length === 0 || clusterVersion() < monitorSince)
      return done({ found: [], missing: others.map(({ name }) => name) });
    const found: [string, T][] = [];
    const missing: string[] = [];
    const body = encodeMonitorRequest(request);
    for (const { name, address } of others) {
      rpc.call(address, monitorMethod, body, timeoutMs, (result) => {
        const value = result.ok ? decodeOrSkip(decode, result.body) : undefined;
        if (value === undefined) missing.push(name);
        else found.push([name, value]);
        if (found.length + missing.length === others.length) done({ found, missing: missing.sort() });
      });
    }
  }
}

function decodeOrSkip<T>(decode: (bytes: Uint8Array) => T, bytes: Uint8Array): T | undefined {
  try {
    return decode(bytes);
  } catch (error) {
    if (error instanceof ProtocolError) return undefined;
    throw error;
  }
}

function summarise({ node, nodes, groups }: ApiType<"LocalView">): NodeView {
  const placement = groups.find(({ id }) => id === placementGroup);
  const shards = groups.filter((group) => group !== placement);
  return {
    node,
    peers: nodes.map(({ name, up, heard_at: heardAt }) =>
      heardAt === null ? { name, up } : { name, up, heardAt },
    ),
    ...(placement === undefined ? {} : { placementHasQuorum: placement.has_quorum }),
    replicas: shards.length,
    leaders: shards.filter(({ leader }) => leader === node).length,
    shardsWithoutQuorum: shards.filter((shard) => !shard.has_quorum).map(({ id }) => id),
  };
}

function viewJson(view: NodeView): ApiType<"View"> {
  return {
    node: view.node,
    peers: view.peers.map(({ name, up, heardAt }) => ({ name, up, heard_at: heardAt ?? null })),
    placement_has_quorum: view.placementHasQuorum ?? null,
    replicas: view.replicas,
    leaders: view.leaders,
    shards_without_quorum: view.shardsWithoutQuorum,
  };
}
