/**
 * The recent request rates of a process, and their sum over a cluster.
 * @module
 */
import type { ActivitySample, ApiType, ProcessResources } from "#proto";
import { type Cancel, type Clock, rounded } from "#runtime";

export const sampleIntervalMs = 5_000;
export const windowMs: number = 15 * 60_000;
const samplesMax = windowMs / sampleIntervalMs;

/** Counts since the start of the process. */
export type ActivityTotals = Omit<ActivitySample, "atMs" | "resources">;

interface Source {
  readonly totals: () => ActivityTotals;
  /** Called once for each sample. */
  readonly resources: () => ProcessResources;
}

/** Samples counters at multiples of the interval on the wall clock, so that all processes line up. */
export class ActivityLog {
  readonly #clock: Clock;
  readonly #onSample: () => void;
  #samples: ActivitySample[] = [];
  #cancel: Cancel = () => {};

  constructor(clock: Clock, onSample: () => void) {
    this.#clock = clock;
    this.#onSample = onSample;
  }

  start(source: Source): Cancel {
    this.#schedule(source, source.totals());
    return () => this.#cancel();
  }

  /** The samples that were taken after this wall-clock time, oldest first. */
  after(afterMs: number): readonly ActivitySample[] {
    return this.#samples.filter(({ atMs }) => atMs > afterMs);
  }

  #schedule(source: Source, before: ActivityTotals): void {
    const clock = this.#clock;
    const startMs = clock.nowMs();
    const wallMs = clock.wallMicros() / 1_000;
    // Rounding, because a timer may fire slightly before the wall clock reaches the boundary.
    const atMs = (Math.round(wallMs / sampleIntervalMs) + 1) * sampleIntervalMs;
    this.#cancel = clock.after(atMs - wallMs, () => {
      const now = source.totals();
      const sample = {
        atMs,
        ...ratesOf(before, now, clock.nowMs() - startMs),
        resources: source.resources(),
      };
      this.#samples = appendSamples(this.#samples, [sample]);
      this.#schedule(source, now);
      this.#onSample();
    });
  }
}

/** After the wall clock has jumped back, old samples from its future would be counted twice, so they go. */
export function appendSamples(
  old: readonly ActivitySample[],
  fresh: readonly ActivitySample[],
): ActivitySample[] {
  const firstMs = fresh[0]?.atMs ?? Number.POSITIVE_INFINITY;
  return [...old.filter(({ atMs }) => atMs < firstMs), ...fresh].slice(-samplesMax);
}

function ratesOf(before: ActivityTotals, now: ActivityTotals, ms: number): ActivityTotals {
  const rate = (from = 0, to = 0): number => ((to - from) * 1_000) / ms;
  return {
    reads: rate(before.reads, now.reads),
    writes: rate(before.writes, now.writes),
    errors: rate(before.errors, now.errors),
    cacheHits: rate(before.cacheHits, now.cacheHits),
    cacheMisses: rate(before.cacheMisses, now.cacheMisses),
    latencies: now.latencies.map((count, i) => rate(before.latencies[i], count)),
  };
}

/**
 * Adds the samples of several processes by time. Percentiles come from the sum of the histograms.
 * @param boundsMs - the upper bounds of the latency buckets
 * @param options - `withResources` is for the samples of a single process
 */
export function sumSamples(
  samples: readonly ActivitySample[],
  boundsMs: readonly number[],
  options: { readonly withResources?: boolean } = {},
): ApiType<"ActivitySample">[] {
  const byTime = Map.groupBy(samples, ({ atMs }) => atMs);
  return [...byTime]
    .sort(([a], [b]) => a - b)
    .map(([atMs, parts]) => {
      const sum = (of: (part: ActivitySample) => number): number =>
        parts.reduce((total, part) => total + of(part), 0);
      const latencies = [...boundsMs, 0].map((_, i) => sum((part) => part.latencies[i] ?? 0));
      const lookups = sum((part) => part.cacheHits + part.cacheMisses);
      const resources = options.withResources === true ? parts[0]?.resources : undefined;
      return {
        at_ms: atMs,
        reads_per_s: rounded(sum((part) => part.reads)),
        writes_per_s: rounded(sum((part) => part.writes)),
        errors_per_s: rounded(sum((part) => part.errors)),
        p50_ms: quantile(latencies, boundsMs, 0.5),
        p99_ms: quantile(latencies, boundsMs, 0.99),
        cache_hit_rate: lookups === 0 ? null : rounded(sum((part) => part.cacheHits) / lookups),
        ...(resources === undefined ? {} : { resources: resourcesJson(resources) }),
      };
    });
}

function resourcesJson(resources: ProcessResources): ApiType<"Resources"> {
  const { diskUsedBytes, diskFreeBytes } = resources;
  return {
    cpu: rounded(resources.cpu),
    loop_busy: rounded(resources.loopBusy),
    loop_delay_mean_ms: rounded(resources.loopDelayMeanMs),
    loop_delay_max_ms: rounded(resources.loopDelayMaxMs),
    resident_bytes: resources.residentBytes,
    heap_bytes: resources.heapBytes,
    ...(diskUsedBytes === undefined ? {} : { disk_used_bytes: diskUsedBytes }),
    ...(diskFreeBytes === undefined ? {} : { disk_free_bytes: diskFreeBytes }),
  };
}

/** Interpolates linearly within a bucket, like Prometheus. The unbounded one yields the highest bound. */
function quantile(counts: readonly number[], boundsMs: readonly number[], share: number): number | null {
  let rank = share * counts.reduce((total, count) => total + count, 0);
  if (rank === 0) return null;
  for (const [i, upperMs] of boundsMs.entries()) {
    const count = counts[i] ?? 0;
    const lowerMs = boundsMs[i - 1] ?? 0;
    if (rank <= count) return rounded(lowerMs + ((upperMs - lowerMs) * rank) / count);
    rank -= count;
  }
  return boundsMs.at(-1) ?? null;
}
