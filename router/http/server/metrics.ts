import { AggregatorRegistry } from "prom-client";
import type { LeaseApi, ReservationApi, RouteCache, Router, Services, StandbyApi } from "#router/routing";
import { caughtExceptions } from "#runtime";
import {
  commonMetrics,
  type MetricDefinition,
  type MetricName,
  type MetricValues,
  nodeMetrics,
} from "../api/metrics.ts";

const definitions: Readonly<Record<MetricName, MetricDefinition>> = { ...commonMetrics, ...nodeMetrics };

const durationName = "kvorum_http_request_duration_seconds";
/** Upper bounds of the histogram's buckets, in seconds. */
const buckets = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60];
export const latencyBoundsMs: readonly number[] = buckets.map((seconds) => seconds * 1_000);

interface Series {
  readonly resource: string;
  readonly method: string;
  readonly status: number;
  requests: number;
}

interface Durations {
  /** Searched linearly, because there are few combinations of method and status. */
  readonly series: Series[];
  readonly counts: number[];
  sumSeconds: number;
  count: number;
}

/** Counts requests in plain numbers, because prom-client's counters hash their labels on every increment. */
export class HttpMetrics {
  readonly #durations = new Map<string, Durations>();

  count(resource: string, method: string, status: number, ms: number): void {
    let durations = this.#durations.get(resource);
    if (durations === undefined) {
      durations = { series: [], counts: buckets.map(() => 0), sumSeconds: 0, count: 0 };
      this.#durations.set(resource, durations);
    }
    countIn(durations.series, resource, methodLabel(method), status);
    const seconds = ms / 1000;
    durations.sumSeconds += seconds;
    durations.count += 1;
    for (let i = 0; i < buckets.length; i++) {
      if (seconds <= (buckets[i] ?? 0)) {
        durations.counts[i] = (durations.counts[i] ?? 0) + 1;
        break;
      }
    }
  }

  /** Adds up the histograms of some resources. Counts are not cumulative; the last bucket is unbounded. */
  latencies(resources: readonly string[]): number[] {
    const all = resources.flatMap((resource) => this.#durations.get(resource) ?? []);
    const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
    const bounded = buckets.map((_, i) => sum(all.map(({ counts }) => counts[i] ?? 0)));
    return [...bounded, sum(all.map(({ count }) => count)) - sum(bounded)];
  }

  /**
   * Renders `/metrics`: the request metrics, the given values, and those of the process. A `Histogram` of
   * prom-client cannot take finished counts, so the metrics go through `aggregate`, which accepts plain data.
   */
  page(values: readonly MetricValues[]): Promise<string> {
    const metrics = new Map<MetricName, PlainMetric>();
    const register = (name: MetricName, samples: readonly Sample[]): void => {
      // The aggregation would silently drop the second value.
      if (metrics.has(name)) throw new Error(`the metric ${name} has two sources`);
      const { type, help } = definitions[name];
      metrics.set(name, { name, type, help, values: samples, aggregator: "first" });
    };
    register("kvorum_http_requests_total", this.#requestSamples());
    register(durationName, this.#durationSamples());
    for (const [name, value] of [...values, processValues()].flatMap((group) => Object.entries(group))) {
      register(name as MetricName, samplesOf(name as MetricName, value));
    }
    return AggregatorRegistry.aggregate([[...metrics.values()]]).metrics();
  }

  #requestSamples(): Sample[] {
    return [...this.#durations.values()]
      .flatMap(({ series }) => series)
      .map(({ resource, method, status, requests }) => ({
        value: requests,
        labels: { resource, method, status: String(status) },
      }));
  }

  #durationSamples(): Sample[] {
    const samples: Sample[] = [];
    for (const [resource, { counts, sumSeconds, count }] of this.#durations) {
      const add = (suffix: string, value: number, labels = {}): number =>
        samples.push({ metricName: `${durationName}_${suffix}`, value, labels: { resource, ...labels } });
      let below = 0;
      for (const [i, bound] of buckets.entries()) {
        below += counts[i] ?? 0;
        add("bucket", below, { le: String(bound) });
      }
      add("bucket", count, { le: "+Inf" });
      add("sum", sumSeconds);
      add("count", count);
    }
    return samples;
  }
}

/** A metric in the format of prom-client's `getMetricsAsJSON`. */
interface PlainMetric extends Pick<MetricDefinition, "type" | "help"> {
  readonly name: MetricName;
  readonly values: readonly Sample[];
  readonly aggregator: "first";
}

/** One line of the page, in prom-client's format. */
interface Sample {
  readonly value: number;
  readonly labels: Readonly<Record<string, string>>;
  /** Set if it differs from the metric's name, as in a histogram. */
  readonly metricName?: string;
}

function samplesOf(name: MetricName, value: Required<MetricValues>[MetricName]): Sample[] {
  if (typeof value === "number") return [{ value, labels: {} }];
  const { type, labels: [label = ""] = [] } = definitions[name];
  if (type === "histogram") return histogramSamples(name, value);
  return Object.entries(value).map(([kind, count]) => ({ value: count, labels: { [label]: kind } }));
}

function histogramSamples(
  name: string,
  { sum = 0, "+Inf": count = 0, ...below }: Readonly<Record<string, number>>,
): Sample[] {
  const bounds = Object.entries(below).sort(([a], [b]) => Number(a) - Number(b));
  const bucket = (le: string, value: number): Sample => ({
    metricName: `${name}_bucket`,
    value,
    labels: { le },
  });
  return [
    ...bounds.map(([le, value]) => bucket(le, value)),
    bucket("+Inf", count),
    { metricName: `${name}_sum`, value: sum, labels: {} },
    { metricName: `${name}_count`, value: count, labels: {} },
  ];
}

function countIn(all: Series[], resource: string, method: string, status: number): void {
  for (const series of all) {
    if (series.status !== status || series.method !== method) continue;
    series.requests += 1;
    return;
  }
  all.push({ resource, method, status, requests: 1 });
}

const knownMethods = ["GET", "HEAD", "PUT", "DELETE", "POST", "PATCH", "OPTIONS"];

/** Bounds the cardinality of the label, whatever clients send. */
function methodLabel(method: string): string {
  return knownMethods.includes(method) ? method : "other";
}

function processValues(): MetricValues {
  const { user, system } = process.cpuUsage();
  const { rss, heapUsed, external } = process.memoryUsage();
  return {
    kvorum_process_exceptions_total: caughtExceptions,
    kvorum_process_cpu_seconds_total: (user + system) / 1e6,
    kvorum_process_resident_memory_bytes: rss,
    kvorum_process_heap_used_bytes: heapUsed,
    kvorum_process_external_memory_bytes: external,
    kvorum_process_nodejs_info: { [process.versions.node]: 1 },
    kvorum_process_uptime_seconds: process.uptime(),
  };
}

export function routerValues(
  { stats, inFlight, inFlightBytes }: Pick<Router, "stats" | "inFlight" | "inFlightBytes">,
  {
    accounts,
    leases,
    reservations,
    standby,
  }: Pick<Services, "accounts"> & {
    readonly leases: LeaseApi;
    readonly reservations: ReservationApi;
    readonly standby: StandbyApi;
  },
  cache: Pick<RouteCache, "stats">,
): MetricValues {
  return {
    kvorum_reservations_total: reservations.stats,
    kvorum_leases_granted_total: leases.stats.granted,
    kvorum_leases_renewed_total: leases.stats.renewed,
    kvorum_leases_revoked_total: leases.stats.revoked,
    kvorum_leases_cleanup_requests: leases.pendingCleanups,
    kvorum_standby_lag_seconds: standby.gauges.lagMs / 1000,
    kvorum_router_writes_total: stats.writes,
    kvorum_router_reads_total: stats.reads,
    kvorum_router_scans_total: stats.scans,
    kvorum_router_admin_total: stats.admin,
    kvorum_router_watches_total: stats.watches,
    kvorum_router_attempts_total: stats.attempts,
    kvorum_router_hedges_total: stats.hedges,
    kvorum_router_scouts_total: stats.scouts,
    kvorum_router_relayed_total: stats.relayed,
    kvorum_router_redirects_total: stats.redirects,
    kvorum_router_epoch_mismatches_total: stats.epochMismatches,
    kvorum_router_deadlines_renewed_total: stats.deadlinesRenewed,
    kvorum_router_stale_fallbacks_total: stats.staleFallbacks,
    kvorum_router_rate_limited_total: Object.fromEntries(
      [...accounts.all()].flatMap(({ name, limiter, usage }) => (limiter ? [[name, usage.throttled]] : [])),
    ),
    kvorum_share_window_requests: accounts.sharing?.window ?? 0,
    kvorum_share_held_total: accounts.sharing?.stats.held ?? 0,
    kvorum_share_rejected_total: accounts.sharing?.stats.rejected ?? 0,
    kvorum_router_too_busy_total: stats.tooBusy,
    kvorum_router_unavailable_total: stats.unavailable,
    kvorum_router_timeouts_total: stats.timeouts,
    kvorum_router_unknown_outcomes_total: stats.unknownOutcomes,
    kvorum_router_cross_shard_transactions_total: stats.crossShardTxns,
    kvorum_router_transaction_conflicts_total: stats.txnConflicts,
    kvorum_router_contention_total: stats.contention,
    kvorum_router_malformed_total: stats.malformed,
    kvorum_router_inflight_requests: inFlight,
    kvorum_router_inflight_bytes: inFlightBytes,
    kvorum_routes_fetches_total: cache.stats.fetches,
    kvorum_routes_fetch_failures_total: cache.stats.fetchFailures,
    kvorum_routes_tables_applied_total: cache.stats.tablesApplied,
    kvorum_routes_deltas_applied_total: cache.stats.deltasApplied,
    kvorum_routes_gaps_total: cache.stats.gaps,
    kvorum_routes_malformed_total: cache.stats.malformed,
    kvorum_routes_healed_total: cache.stats.healed,
  };
}
