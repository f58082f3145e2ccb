import {
  type ApiType,
  diagnosisCodecs as codecs,
  diagnosisMethod,
  type MonitorRequest,
  monitorMethod,
  monitorRequestCodec,
  type NodeView,
  nodeViewCodec,
  placementGroup,
  type RouteNode,
  topReportCodec,
} from "#proto";
import type { ActivityQuery, ClusterMonitor, ClusterTop, SlowLog } from "#router/http";
import type { Cancel } from "#runtime";
import type { ActivityTotals } from "./activity.ts";
import { Charts, diagnosisQuestion } from "./charts.ts";
import { MonitorPeers, type PeersOptions, type Question } from "./peers.ts";
import { ResourceMeter, type Usage } from "./resources.ts";
import { SharedTop } from "./top.ts";
import { TopLog } from "./top-log.ts";

const slowRequestsMax = 500;
const probedNodesMax = 32;

export interface MonitorOptions extends PeersOptions {
  readonly name: string;
  readonly isStoredToken: (name: string) => boolean;
  readonly totals: () => Omit<ActivityTotals, "latencies">;
  readonly usage: () => Usage;
  readonly slowLog?: Pick<SlowLog, "recent" | "thresholdMs">;
  /** Finds out which of these nodes run without NATS, within a second. */
  readonly probeNats?: (nodes: readonly RouteNode[], done: (names: string[]) => void) => void;
  /** Returns undefined on a stateless router. */
  readonly localView: () => ApiType<"LocalView"> | undefined;
}

/**
 * Collects the samples, slow requests and local views of all processes. A browser may reach only one node,
 * so that node asks the others.
 */
export class Monitor implements ClusterMonitor {
  readonly #options: MonitorOptions;
  readonly #charts: Charts;
  readonly #peers: MonitorPeers;
  readonly #topLog: TopLog;
  readonly #top: SharedTop;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#peers = new MonitorPeers(options);
    const { router, services } = options.service;
    this.#topLog = new TopLog(router.traffic, services.accounts, options.clock);
    const topQuestion = questionOf({ kind: "top" }, topReportCodec.decode);
    this.#top = new SharedTop(options.clock, (done) =>
      this.#peers.all((peers) =>
        this.#peers.gather(peers, topQuestion, ({ found, missing }) =>
          done({
            found: [[options.name, this.#topLog.report()], ...found],
            missing,
            isStored: options.isStoredToken,
          }),
        ),
      ),
    );
    this.#charts = new Charts(options, this.#peers);
    const { log, kept } = this.#charts;
    options.service.rpc.serve(diagnosisMethod, (_from, body, reply) => {
      const request = codecs.request.decode(body);
      if (request.kind === "keep")
        reply(codecs.keptCount.encode({ count: kept.keep(request.series, request.fromMs) }));
      else if (request.kind === "kept") reply(codecs.keptSeries.encode({ series: kept.select(request) }));
      else reply(codecs.slowRequests.encode({ requests: options.slowLog?.recent ?? [] }));
    });
    options.service.rpc.serve(monitorMethod, (_from, body, reply) => {
      const request = monitorRequestCodec.decode(body);
      if (request.kind === "activity")
        return reply(codecs.activity.encode({ samples: log.after(request.afterMs) }));
      if (request.kind === "top") return reply(topReportCodec.encode(this.#topLog.report()));
      const view = options.localView();
      if (view !== undefined) reply(nodeViewCodec.encode(summarise(view)));
    });
  }

  /**
   * Starts sampling this process.
   * @param latencies - the HTTP server's counts of data requests, by the buckets of `latencyBoundsMs`
   */
  start(latencies: () => readonly number[]): Cancel {
    const { clock, totals, usage } = this.#options;
    const meter = new ResourceMeter(clock, usage);
    const stop = this.#charts.log.start({
      totals: () => ({ ...totals(), latencies: latencies() }),
      resources: () => meter.take(),
    });
    const stopTop = this.#topLog.start();
    return () => {
      stopTop();
      stop();
      meter.stop();
    };
  }

  top(done: (top: ClusterTop) => void): void {
    this.#top.get(done);
  }

  activity(query: ActivityQuery, done: (activity: ApiType<"Activity"> | undefined) => void): void {
    this.#charts.activity(query, done);
  }

  slowRequests(done: (slow: ApiType<"SlowRequests">) => void): void {
    const { name, slowLog } = this.#options;
    const question = diagnosisQuestion({ kind: "slow" }, codecs.slowRequests.decode);
    this.#peers.all((peers) =>
      this.#peers.gather(peers, question, ({ found, missing }) => {
        const items = [[name, { requests: slowLog?.recent ?? [] }] as const, ...found]
          .flatMap(([server, { requests }]) => requests.map((request) => ({ server, ...request })))
          .sort((a, b) => b.at_ms - a.at_ms)
          .slice(0, slowRequestsMax);
        done({ threshold_ms: slowLog?.thresholdMs ?? 0, items, missing });
      }),
    );
  }

  views(done: (views: ApiType<"Views">) => void): void {
    this.#peers.gather(
      this.#peers.nodes(),
      questionOf({ kind: "view" }, nodeViewCodec.decode),
      ({ found, missing }) => {
        const own = this.#options.localView();
        const views = [...(own === undefined ? [] : [summarise(own)]), ...found.map(([, view]) => view)];
        const { service, knownNodes, probeNats = (_nodes, none) => none([]) } = this.#options;
        const silent = knownNodes().filter(({ name }) => missing.includes(name));
        probeNats(silent.slice(0, probedNodesMax), (names) =>
          done({
            views: views.map(viewJson),
            nats_connected: service.mesh.connected,
            without_nats: names,
            missing,
          }),
        );
      },
    );
  }
}

function questionOf<T>(request: MonitorRequest, decode: Question<T>["decode"]): Question<T> {
  return { method: monitorMethod, body: monitorRequestCodec.encode(request), decode };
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
