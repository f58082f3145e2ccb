import { msOf } from "../arguments/duration.ts";
import type { Call, Entry } from "../base/types.ts";
import { op, when } from "../requests/operations.ts";
import { textOf } from "../values/bytes.ts";
import { bytes } from "../values/codec.ts";
import type { OpenQueue } from "./context.ts";
import type { Partition, Terms } from "./partition.ts";
import type { Rate } from "./types.ts";

/**
 * A period has this many parts. The claims within one part share an item of the log, which has the time of
 * the last of them.
 */
const partsPerPeriod = 100;

/** A number of claimed jobs, and when they were claimed in ms since 1970. */
type Claims = readonly [jobs: number, atMs: number];

/** The stored log. The time of the last claim is not known before its commit, and is read from the expiry. */
interface RateLog {
  readonly earlier: readonly Claims[];
  readonly last: number;
}

/** What the rate allows, as long as no other worker claims jobs first. */
export interface Allowance {
  readonly jobs: number;
  /** The time at which the rate next allows more jobs. */
  readonly growsAtMs: number;
  /** The condition and the write with which a claim records this many jobs. */
  terms(jobs: number): Terms;
}

export const unlimited: Allowance = { jobs: Infinity, growsAtMs: 0, terms: () => ({}) };

/**
 * Reads the log of the claims within the last period, which is one key in the first partition. A claim
 * extends it in its own transaction, on the condition that it is unchanged. All times are the servers', so no
 * window of that length has more claims than the rate allows (R97).
 * @param partition - reads the servers' clock if that is needed
 */
export async function readAllowance<T>(
  { client, store }: OpenQueue<T>,
  partition: Partition,
  rate: Rate,
  call: Call,
): Promise<Allowance> {
  const { clock } = store;
  const perMs = Math.ceil(msOf(rate.per));
  const key = `${store.prefixOf(0)}rate/${perMs}`;
  const entry = await client.at("", bytes).get(key, call);
  const logged = entry ? claimsIn(entry, perMs) : [];
  const isRecent = ([, atMs]: Claims): boolean => atMs + perMs > clock.reachedMs;
  const mayHaveAged = logged.some((claims) => isRecent(claims) && claims[1] + perMs <= clock.estimateMs);
  if (mayHaveAged) await partition.readings.take(call);
  const earlier = logged.filter(isRecent);
  return {
    jobs: Math.max(0, rate.jobs - earlier.reduce((sum, [jobs]) => sum + jobs, 0)),
    growsAtMs: (earlier[0]?.[1] ?? 0) + perMs,
    terms: (last) => ({
      if: [when.revision(key, entry?.revision ?? 0)],
      then: [op.put(key, { earlier, last }, { ttl: perMs })],
    }),
  };
}

/** @returns the claims, oldest first. A malformed log counts as empty, so that it cannot block its queue. */
function claimsIn({ value, expires }: Entry<Uint8Array>, perMs: number): Claims[] {
  const lastMs = Number(expires) - perMs;
  const partOf = (atMs: number): number => Math.floor((atMs * partsPerPeriod) / perMs);
  try {
    const { earlier, last } = JSON.parse(textOf(value)) as RateLog;
    const [jobs, atMs] = earlier.at(-1) ?? [0, 0];
    const claims: Claims[] =
      partOf(atMs) === partOf(lastMs)
        ? [...earlier.slice(0, -1), [jobs + last, lastMs]]
        : [...earlier, [last, lastMs]];
    return claims.filter((item) => item.every(Number.isFinite));
  } catch {
    return [];
  }
}
