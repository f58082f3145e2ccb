/**
 * Adds the traffic reports of all processes, and shares the sum between requests.
 * @module
 */
import { parseKeyId, type TopReport } from "#proto";
import type { ClusterTop, HotKey } from "#router/http";
import type { Clock } from "#runtime";
import { largestOf, sumTokens, topWindowMs } from "./top-log.ts";

/** Any token that may read can request a top list, so its cost to the cluster must not follow their rate. */
const reuseMs = 1_000;
/** An estimate's error is this many standard deviations. */
const deviations = 3;

export interface TopReports {
  readonly found: readonly (readonly [name: string, report: TopReport])[];
  readonly missing: readonly string[];
  readonly isStored: (token: string) => boolean;
}

/** Gathers the reports at most once at a time, and reuses their sum for `reuseMs`. */
export class SharedTop {
  readonly #clock: Clock;
  readonly #gather: (done: (reports: TopReports) => void) => void;
  readonly #waiting: ((top: ClusterTop) => void)[] = [];
  #latest: { readonly top: ClusterTop; readonly atMs: number } | undefined;

  constructor(clock: Clock, gather: (done: (reports: TopReports) => void) => void) {
    this.#clock = clock;
    this.#gather = gather;
  }

  get(done: (top: ClusterTop) => void): void {
    const latest = this.#latest;
    if (latest !== undefined && this.#clock.nowMs() - latest.atMs < reuseMs) return done(latest.top);
    if (this.#waiting.push(done) > 1) return;
    this.#gather((reports) => {
      const top = sumReports(reports);
      this.#latest = { top, atMs: this.#clock.nowMs() };
      for (const waiter of this.#waiting.splice(0)) waiter(top);
    });
  }
}

export function sumReports({ found, missing, isStored }: TopReports): ClusterTop {
  const reports = found.map(([, report]) => report);
  return {
    windowMs: topWindowMs,
    reads: reports.reduce((sum, { reads }) => sum + reads, 0),
    writes: reports.reduce((sum, { writes }) => sum + writes, 0),
    keys: hottestOf(reports),
    values: largestOf(reports.flatMap(({ values }) => values)).flatMap(({ id, ...value }) => {
      const key = parseKeyId(id);
      return key === undefined ? [] : [{ ...key, ...value }];
    }),
    tokens: sumTokens(reports.flatMap(({ tokens }) => tokens)).map((token) => ({
      ...token,
      isStored: isStored(token.name),
    })),
    sources: found.map(([name]) => name).sort(),
    missing,
  };
}

/**
 * Omits a key whose estimate is within its sampling error: under a uniform load, such keys were only sampled
 * by chance. A report that lacks a key may hide up to its `omittedRate`, which adds to the key's error.
 */
function hottestOf(reports: readonly TopReport[]): HotKey[] {
  const allOmitted = reports.reduce((sum, { omittedRate }) => sum + omittedRate, 0);
  const unseen = Math.max(0, ...reports.map(({ sampleVariance }) => sampleVariance));
  const byId = new Map<string, { reads: number; writes: number; variance: number; omitted: number }>();
  for (const { keys, omittedRate } of reports)
    for (const { id, reads, writes, variance } of keys) {
      const sum = byId.getOrInsert(id, { reads: 0, writes: 0, variance: unseen, omitted: allOmitted });
      sum.reads += reads;
      sum.writes += writes;
      sum.variance += variance;
      sum.omitted -= omittedRate;
    }
  return [...byId]
    .flatMap(([id, { reads, writes, variance, omitted }]) => {
      const error = deviations * Math.sqrt(variance);
      const key = reads + writes > error ? parseKeyId(id) : undefined;
      return key === undefined ? [] : [{ ...key, reads, writes, error: error + Math.max(0, omitted) }];
    })
    .sort((a, b) => b.reads + b.writes - a.reads - a.writes);
}
