import {
  type ApiType,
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
  placementGroup,
  topReportCodec,
  topSince,
} from "#proto";
import { type ClusterMonitor, type ClusterTop, latencyBoundsMs } from "#router/http";
import type { Cancel } from "#runtime";
import { ActivityLog, type ActivityTotals, rounded, sampleIntervalMs, sumSamples } from "./activity.ts";
import { Peers, type PeersOptions, type Question } from "./peers.ts";
import { SharedTop } from "./top.ts";
import { TopLog } from "./top-log.ts";

export interface MonitorOptions extends PeersOptions {
  readonly name: string;
  readonly isStoredToken: (name: string) => boolean;
  readonly totals: () => Omit<ActivityTotals, "latencies">;
  /** Returns undefined on a stateless router. */
  readonly localView: () => ApiType<"LocalView"> | undefined;
}

/**
 * Collects the request rates and local views of all processes. A browser may reach only one node, so that
 * node asks the others. They send nothing unless they are asked.
 */
export class Monitor implements ClusterMonitor {
  readonly #options: MonitorOptions;
  readonly #log: ActivityLog;
  readonly #peers: Peers;
  readonly #topLog: TopLog;
  readonly #top: SharedTop;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#peers = new Peers(options);
    this.#log = new ActivityLog(options.clock);
    this.#topLog = new TopLog(options.service.router, options.clock);
    const topQuestion = { ...questionOf({ kind: "top" }, topReportCodec.decode), since: topSince };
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
    options.service.rpc.serve(monitorMethod, (_from, body, reply) => {
      const request = decodeMonitorRequest(body);
      if (request.kind === "activity") return reply(encodeActivity(this.#log.after(request.afterMs)));
      if (request.kind === "top") return reply(topReportCodec.encode(this.#topLog.report()));
      const view = options.localView();
      if (view !== undefined) reply(encodeNodeView(summarise(view)));
    });
  }

  /**
   * Starts sampling this process.
   * @param latencies - the HTTP server's counts of data requests, by the buckets of `latencyBoundsMs`
   */
  start(latencies: () => readonly number[]): Cancel {
    const stopLog = this.#log.start(() => ({ ...this.#options.totals(), latencies: latencies() }));
    const stopTop = this.#topLog.start();
    return () => {
      stopLog();
      stopTop();
    };
  }

  top(done: (top: ClusterTop) => void): void {
    this.#top.get(done);
  }

  activity(afterMs: number, done: (activity: ApiType<"Activity">) => void): void {
    this.#peers.all((peers) => {
      this.#peers.gather(
        peers,
        questionOf({ kind: "activity", afterMs }, decodeActivity),
        ({ found, missing }) => {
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
        },
      );
    });
  }

  views(done: (views: ApiType<"Views">) => void): void {
    this.#peers.gather(
      this.#peers.nodes(),
      questionOf({ kind: "view" }, decodeNodeView),
      ({ found, missing }) => {
        const own = this.#options.localView();
        const views = [...(own === undefined ? [] : [summarise(own)]), ...found.map(([, view]) => view)];
        done({ views: views.map(viewJson), missing });
      },
    );
  }
}

function questionOf<T>(request: MonitorRequest, decode: Question<T>["decode"]): Question<T> {
  return { method: monitorMethod, since: monitorSince, body: encodeMonitorRequest(request), decode };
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
