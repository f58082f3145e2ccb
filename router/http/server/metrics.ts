import { AggregatorRegistry } from "prom-client";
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
