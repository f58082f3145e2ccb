import { type Indivisibility, type Partition, queueCutBy, slotBytes } from "#proto";
import { boundaryBetween, sharedGroups } from "./key-groups.ts";
import type { KeySpan } from "./load-sample.ts";

/**
 * Chooses the boundaries of a split by load, if there are any that gain something (ADR 66).
 * @module
 */

/** Fewer requests say too little about the load. */
const spansMin = 24;
/** The least share of the requests that is worth a shard of its own. */
const partShareMin = 1 / 6;
/**
 * The share of the requests that a split may spread over several shards. Each then costs several times more.
 */
const dividedShareMax = 0.02;
/**
 * How far the share of requests below a boundary may change between the sample's first and last third. In a
 * sample of 150 stable requests, its standard deviation is 0.1. Ascending keys change it by at least 0.5.
 */
const driftMax = 1 / 3;
/** How far a boundary may move, as a fraction of one part's load, to cut fewer groups of keys. */
const tolerance = 0.25;

export type LoadBoundaries =
  | { readonly kind: "at"; readonly boundaries: readonly string[] }
  | { readonly kind: "blocked"; readonly reason: Indivisibility };

interface Candidate {
  readonly boundary: string;
  /** The share of the requests that start below it. */
  readonly share: number;
  readonly cutGroups: number;
}

/** @param spans - oldest first */
export function loadBoundaries(
  spans: readonly KeySpan[],
  ways: number,
  partition: Partition,
): LoadBoundaries {
  if (spans.length < spansMin) return blocked("little_load");
  const balanced = candidates(spans, partition).filter(
    ({ share }) => share >= partShareMin && 1 - share >= partShareMin,
  );
  if (balanced.length === 0) return blocked(partition === "hash" ? "one_slot" : "one_key");
  const stable = balanced.filter(({ boundary }) => driftAt(spans, boundary) <= driftMax);
  if (stable.length === 0) return blocked("moving_keys");
  // A job passes through all of its partition, although the sample may have no request that shows it.
  const usable = stable.filter(({ boundary }) => queueCutBy(Buffer.from(boundary, "latin1")) === undefined);
  const chosen: Candidate[] = [];
  for (let part = 1; part < ways; part++) {
    const shareMin = (chosen.at(-1)?.share ?? 0) + partShareMin;
    const allowed = usable.filter(
      (next) => next.share >= shareMin && dividedShare(spans, [...chosen, next]) <= dividedShareMax,
    );
    const best = nearest(allowed, part / ways, tolerance / ways);
    if (best !== undefined) chosen.push(best);
  }
  if (chosen.length === 0) return blocked("related_keys");
  return { kind: "at", boundaries: chosen.map(({ boundary }) => boundary) };
}

function blocked(reason: Indivisibility): LoadBoundaries {
  return { kind: "blocked", reason };
}

/** One boundary between each two neighbouring keys, or slots, of the sample. */
function candidates(spans: readonly KeySpan[], partition: Partition): Candidate[] {
  const isHash = partition === "hash";
  const keys = spans.flatMap(({ first, last }) => [first, last]);
  const sorted = [...new Set(isHash ? keys.map((key) => key.slice(0, slotBytes)) : keys)].sort();
  return sorted.slice(1).map((after, at) => {
    const before = sorted[at] ?? "";
    const boundary = isHash ? after : boundaryBetween(before, after);
    const cutGroups = isHash ? 0 : sharedGroups(before, after);
    return { boundary, share: shareBelow(spans, boundary), cutGroups };
  });
}

function shareBelow(spans: readonly KeySpan[], boundary: string): number {
  return spans.filter(({ first }) => first < boundary).length / spans.length;
}

/** Ascending keys are all below a boundary at first, and all above it later. */
function driftAt(spans: readonly KeySpan[], boundary: string): number {
  const third = Math.floor(spans.length / 3);
  return Math.abs(shareBelow(spans.slice(0, third), boundary) - shareBelow(spans.slice(-third), boundary));
}

function dividedShare(spans: readonly KeySpan[], cuts: readonly Candidate[]): number {
  const isDivided = ({ first, last }: KeySpan): boolean =>
    cuts.some(({ boundary }) => first < boundary && boundary <= last);
  return spans.filter(isDivided).length / spans.length;
}

/**
 * Of the candidates within `slack` of `target`, the one that cuts the fewest groups; otherwise the nearest.
 */
function nearest(allowed: readonly Candidate[], target: number, slack: number): Candidate | undefined {
  const distance = ({ share }: Candidate): number => Math.abs(share - target);
  const byDistance = allowed.toSorted((a, b) => distance(a) - distance(b));
  const near = byDistance.filter((candidate) => distance(candidate) <= slack);
  return near.sort((a, b) => a.cutGroups - b.cutGroups)[0] ?? byDistance[0];
}
