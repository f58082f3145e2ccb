import { FieldReader } from "#proto";
import { RecordWindow } from "../dedup/idempotency/window.ts";

/** The open bucket closes at this share of all bytes, which is the resolution of a cutoff. */
const bucketShare = 1 / 32;
const bucketBytesMin = 2_048;

/** Pairs of a commit time and the bytes of the versions up to it, after those of the previous pair. */
export type Buckets = readonly number[];

function bytesOf(buckets: Buckets): number {
  let bytes = 0;
  for (let at = 1; at < buckets.length; at += 2) bytes += buckets[at] as number;
  return bytes;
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
