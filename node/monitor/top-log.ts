/**
 * The traffic of one process in the last minute.
 * @module
 */
import type { KeyRate, LargeValue, TokenRate, TopReport } from "#proto";
import type { Account, Accounts, KeyInterval, KeyTraffic } from "#router/routing";
import { type Cancel, type Clock, untilNextMultiple } from "#runtime";

export const topWindowMs = 60_000;
const intervalMs = 5_000;
/** The limit of each list in a report, which therefore has at most about 400 KiB. */
export const reportRowsMax = 256;
const addressesMax = 3;

interface Counts {
  requests: number;
  bytes: number;
  held: number;
  rejected: number;
}

/** What one principal did in one interval. */
interface TokenInterval extends Counts {
  readonly name: string;
  /** A uniform sample of the client addresses of its requests. */
  readonly addresses: readonly string[];
  /** The number of requests for which each address stands. */
  readonly weight: number;
}

interface Interval extends KeyInterval {
  readonly startMs: number;
  readonly tokens: readonly TokenInterval[];
}

/** Keeps the intervals of the last minute. A report covers them and the present one, so 60 to 65 s. */
export class TopLog {
  readonly #traffic: KeyTraffic;
  readonly #accounts: Accounts;
  readonly #clock: Clock;
  #past: readonly Interval[] = [];
  #startMs: number;
  /** The accounts' counters at the start of the present interval. */
  readonly #before = new WeakMap<Account, Counts>();
  #cancel: Cancel = () => {};

  constructor(traffic: KeyTraffic, accounts: Accounts, clock: Clock) {
    this.#traffic = traffic;
    this.#accounts = accounts;
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  start(): Cancel {
    this.#cancel = this.#clock.after(untilNextMultiple(this.#clock, intervalMs), () => {
      this.#endInterval();
      this.start();
    });
    return () => this.#cancel();
  }

  report(): TopReport {
    const intervals = [...this.#past, this.#present()];
    const coveredMs = this.#clock.nowMs() - (intervals[0]?.startMs ?? 0);
    const perS = 1_000 / Math.max(1_000, coveredMs);
    return {
      ...keyRates(intervals, perS),
      values: largestOf(intervals.flatMap(({ values }) => values)).slice(0, reportRowsMax),
      tokens: tokenRates(intervals, perS),
    };
  }

  #endInterval(): void {
    this.#past = [...this.#past, this.#present()].slice(-topWindowMs / intervalMs);
    this.#startMs = this.#clock.nowMs();
    this.#traffic.startInterval();
    for (const account of this.#accounts.all()) {
      this.#before.set(account, countsOf(account));
      account.clients.restart();
    }
  }

  #present(): Interval {
    const tokens: TokenInterval[] = [];
    for (const account of this.#accounts.all()) {
      const now = countsOf(account);
      const before = this.#before.get(account);
      const used = {
        requests: now.requests - (before?.requests ?? 0),
        bytes: now.bytes - (before?.bytes ?? 0),
        held: now.held - (before?.held ?? 0),
        rejected: now.rejected - (before?.rejected ?? 0),
      };
      const { items: addresses, weight } = account.clients;
      if (used.requests + used.bytes > 0) tokens.push({ name: account.name, ...used, addresses, weight });
    }
    return { startMs: this.#startMs, ...this.#traffic.interval, tokens };
  }
}

function countsOf({ usage }: Account): Counts {
  const { operations, bytesIn, bytesOut, throttled, held, shed } = usage;
  const rejected = throttled + shed;
  return { requests: operations + rejected, bytes: bytesIn + bytesOut, held, rejected };
}

/** A sample of weight `w` adds `w` to its key's estimate, and `w * (w - 1)` to the estimate's variance. */
function keyRates(intervals: readonly Interval[], perS: number): Omit<TopReport, "values" | "tokens"> {
  const byId = new Map<string, { -readonly [Name in keyof KeyRate]: KeyRate[Name] }>();
  const totals = { reads: 0, writes: 0, sampleVariance: 0 };
  for (const { samples, weight } of intervals) {
    const variance = weight * (weight - 1) * perS ** 2;
    totals.sampleVariance = Math.max(totals.sampleVariance, variance);
    for (const { id, isWrite } of samples) {
      const rate = byId.getOrInsert(id, { id, reads: 0, writes: 0, variance: 0 });
      rate.variance += variance;
      for (const sum of [rate, totals]) sum[isWrite ? "writes" : "reads"] += weight * perS;
    }
  }
  const keys = [...byId.values()].sort((a, b) => b.reads + b.writes - a.reads - a.writes);
  const { reads = 0, writes = 0 } = keys[reportRowsMax] ?? {};
  return { ...totals, keys: keys.slice(0, reportRowsMax), omittedRate: reads + writes };
}

function tokenRates(intervals: readonly Interval[], perS: number): TokenRate[] {
  const rates = intervals
    .flatMap(({ tokens }) => tokens)
    .map(({ name, requests, bytes, held, rejected, addresses, weight }) => ({
      name,
      requests: requests * perS,
      bytes: bytes * perS,
      held: held * perS,
      rejected: rejected * perS,
      addresses: addresses.map((address) => ({ address, requests: weight * perS })),
      ofAllAddresses: addresses.length * weight * perS,
    }));
  const all = sumTokens(rates);
  // A token that scans has few requests and many bytes.
  const byBytes = new Set(all.toSorted((a, b) => b.bytes - a.bytes).slice(0, reportRowsMax / 2));
  const others = all.filter((token) => !byBytes.has(token));
  return [...byBytes, ...others].slice(0, reportRowsMax);
}

/** Each key's largest value, the largest first. */
export function largestOf(values: readonly LargeValue[]): LargeValue[] {
  const byId = new Map<string, LargeValue>();
  for (const value of values.toSorted((a, b) => b.bytes - a.bytes))
    if (!byId.has(value.id)) byId.set(value.id, value);
  return [...byId.values()];
}

/**
 * Adds the rates of each name, and keeps its busiest addresses. The token with the most requests is first.
 */
export function sumTokens(rates: readonly TokenRate[]): TokenRate[] {
  const byName = new Map<string, Counts & { ofAllAddresses: number; byAddress: Map<string, number> }>();
  for (const { name, requests, bytes, held, rejected, addresses, ofAllAddresses } of rates) {
    const sum = byName.get(name) ?? {
      requests: 0,
      bytes: 0,
      held: 0,
      rejected: 0,
      ofAllAddresses: 0,
      byAddress: new Map(),
    };
    sum.ofAllAddresses += ofAllAddresses;
    byName.set(name, sum);
    sum.requests += requests;
    sum.bytes += bytes;
    sum.held += held;
    sum.rejected += rejected;
    for (const { address, requests: own } of addresses)
      sum.byAddress.set(address, (sum.byAddress.get(address) ?? 0) + own);
  }
  const byRequests = (a: { requests: number }, b: { requests: number }): number => b.requests - a.requests;
  return [...byName]
    .map(([name, { byAddress, ...counts }]) => {
      const addresses = [...byAddress].map(([address, requests]) => ({ address, requests }));
      return { name, ...counts, addresses: addresses.sort(byRequests).slice(0, addressesMax) };
    })
    .sort(byRequests);
}
