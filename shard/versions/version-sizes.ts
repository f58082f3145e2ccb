import { FieldReader, type HistoryBucket } from "#proto";
import { RecordWindow } from "../dedup/idempotency/window.ts";

/** The open bucket closes at this share of all bytes, which is the resolution of a cutoff. */
const bucketShare = 1 / 32;
const bucketBytesMin = 2_048;
/** A summary joins buckets up to this share of all bytes, so it has at most 16. */
const summaryShare = 1 / 8;

/** Pairs of a commit time and the bytes of the versions up to it, after those of the previous pair. */
export type Buckets = readonly number[];

function bytesOf(buckets: Buckets): number {
  let bytes = 0;
  for (let at = 1; at < buckets.length; at += 2) bytes += buckets[at] as number;
  return bytes;
}

/** The bytes of the buckets that may have a version up to a commit time. */
export function bytesUpTo(buckets: Buckets, micros: number): number {
  const last = buckets.findIndex((value, at) => at % 2 === 0 && value >= micros);
  return bytesOf(last < 0 ? buckets : buckets.slice(0, last + 2));
}

/** Adds bytes to the bucket of a commit time, unless that follows the last one. */
export function addToBucket(buckets: number[], micros: number, bytes: number): void {
  let at = 0;
  while (at < buckets.length && (buckets[at] as number) < micros) at += 2;
  if (at < buckets.length) buckets[at + 1] = (buckets[at + 1] as number) + bytes;
}

/**
 * Combines the buckets after a commit time into a few of similar size.
 * @param buckets - in any order
 * @param bytesMax - a larger total is scaled down to this
 */
export function summaryOf(buckets: Buckets, sinceMicros: number, bytesMax: number): HistoryBucket[] {
  const kept: HistoryBucket[] = [];
  for (let at = 0; at < buckets.length; at += 2) {
    const bucket = { untilMicros: buckets[at] as number, bytes: buckets[at + 1] as number };
    if (bucket.untilMicros > sinceMicros && bucket.bytes > 0) kept.push(bucket);
  }
  const totalBytes = kept.reduce((sum, { bytes }) => sum + bytes, 0);
  const summary: HistoryBucket[] = [];
  for (const { untilMicros, bytes } of kept.sort((a, b) => a.untilMicros - b.untilMicros)) {
    const joinedBytes = (summary.at(-1)?.bytes ?? Number.POSITIVE_INFINITY) + bytes;
    if (joinedBytes > totalBytes * summaryShare) summary.push({ untilMicros, bytes });
    else summary[summary.length - 1] = { untilMicros, bytes: joinedBytes };
  }
  const scale = Math.min(1, bytesMax / totalBytes);
  return summary.map(({ untilMicros, bytes }) => ({ untilMicros, bytes: Math.round(bytes * scale) }));
}

/** @throws ProtocolError */
export function readBuckets(f: FieldReader): number[] {
  return f.list((value) => new FieldReader([value], "version sizes").integer());
}

/**
 * A histogram of the bytes of a shard's versions by commit time, which tells where to cut for the byte limit.
 * It changes with each version, never with a batch, so that replicas agree (R38). Most versions change only
 * the open bucket, which is stored on its own.
 */
export class VersionSizes {
  readonly #closed = new RecordWindow();
  #closedBytes = 0;
  #openUntilMicros = 0;
  #openBytes = 0;

  get bytes(): number {
    return this.#closedBytes + this.#openBytes;
  }

  /** The newest bucket is never dropped, so a single one cannot shrink. */
  get canShrink(): boolean {
    return this.#closed.buckets.length > (this.#openBytes > 0 ? 0 : 2);
  }

  get closed(): Buckets {
    return this.#closed.buckets;
  }

  get open(): readonly [untilMicros: number, bytes: number] {
    return [this.#openUntilMicros, this.#openBytes];
  }

  /** @returns whether a bucket was closed. The versions of one commit stay in one bucket. */
  add(commitMicros: number, bytes: number): boolean {
    const isLater = commitMicros > this.#openUntilMicros;
    const isFull = isLater && this.#openBytes >= Math.max(bucketBytesMin, this.#closedBytes * bucketShare);
    if (isFull) this.#close();
    if (isLater) this.#openUntilMicros = commitMicros;
    this.#openBytes += bytes;
    return isFull;
  }

  /**
   * Drops the buckets up to `sinceMicros`, and the oldest ones beyond `bytesMax`.
   * @returns the time up to which versions must be deleted for that
   */
  shrink(sinceMicros: number, bytesMax: number): number {
    this.#close();
    this.#closed.shrink(sinceMicros, bytesMax);
    this.#closedBytes = bytesOf(this.#closed.buckets);
    return Math.max(sinceMicros, this.#closed.cutoffMicros);
  }

  /** Empties the histogram, and returns its buckets. */
  take(): Buckets {
    this.#close();
    const { buckets } = this.#closed;
    this.load([], this.open);
    return buckets;
  }

  /** Adds buckets of any times. */
  include(buckets: Buckets): void {
    const all = [...buckets, ...this.take()];
    const filled = all.filter((_, at) => (all[at | 1] as number) > 0);
    const latest = filled.reduce((max, value, at) => (at % 2 === 0 ? Math.max(max, value) : max), 0);
    this.load(filled, [Math.max(latest, this.#openUntilMicros), 0]);
  }

  load(closed: Buckets, [untilMicros = 0, bytes = 0]: Buckets): void {
    this.#closed.load(closed, 0);
    this.#closedBytes = bytesOf(this.#closed.buckets);
    this.#openUntilMicros = untilMicros;
    this.#openBytes = bytes;
  }

  #close(): void {
    if (this.#openBytes === 0) return;
    this.#closed.add(this.#openUntilMicros, this.#openBytes);
    this.#closedBytes += this.#openBytes;
    this.#openBytes = 0;
  }
}
