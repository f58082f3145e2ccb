import { invariant } from "#runtime";
import { covers, type Footprint, type LockedRange, mayOverlap } from "./footprint.ts";

/** The owner of a set of locks. */
export interface Holder {
  readonly txnId: string;
  /** The start of the transaction, in µs since 1970. Lower is older. */
  readonly priority: number;
  readonly footprint: Footprint;
  /** The earliest end of a TTL among the locked rows, in ms since 1970; infinite if there is none. */
  readonly expiresMs: number;
}

/**
 * Whether the expiry watermark hides a row that the holder has seen. All its locks then count as exclusive:
 * the row must not appear absent before the transaction, which found it present, has finished (R44).
 */
export function delaysExpiry(holder: Holder, watermarkMs: number): boolean {
  return holder.expiresMs <= watermarkMs;
}

/** Finds conflicts among shared and exclusive key locks and shared range locks. Callers set the policy. */
export class LockTable<H extends Holder> {
  readonly #holders = new Set<H>();
  readonly #byKey = new Map<string, Set<H>>();
  #withRanges: readonly H[] = [];

  get size(): number {
    return this.#holders.size;
  }

  /** The holders, in the order in which they were added. */
  get holders(): ReadonlySet<H> {
    return this.#holders;
  }

  add(holder: H): void {
    const { keys, ranges } = holder.footprint;
    invariant(!this.#holders.has(holder), "a holder takes its locks once");
    this.#holders.add(holder);
    for (const name of keys.keys()) {
      const holders = this.#byKey.getOrInsertComputed(name, () => new Set());
      holders.add(holder);
    }
    if (ranges.length > 0) this.#withRanges = [...this.#withRanges, holder];
  }

  remove(holder: H): void {
    invariant(this.#holders.delete(holder), "a holder releases its locks once");
    const { keys, ranges } = holder.footprint;
    for (const name of keys.keys()) {
      const others = this.#byKey.get(name);
      invariant(others?.delete(holder) === true, "a holder is listed under each of its keys (R44)");
      if (others.size === 0) this.#byKey.delete(name);
    }
    if (ranges.length > 0) this.#withRanges = this.#withRanges.filter((other) => other !== holder);
  }

  /** Whether any key is locked against reads. */
  hasExclusive(watermarkMs: number): boolean {
    return this.conflict(wholeShard, watermarkMs) !== undefined;
  }

  /** Returns a holder that conflicts with `wanted` and satisfies `counts`, if there is one. */
  conflict(wanted: Footprint, watermarkMs: number, counts: (holder: H) => boolean = always): H | undefined {
    for (const [name, isWritten] of wanted.keys) {
      for (const holder of this.#byKey.get(name) ?? [])
        if ((isWritten || isExclusive(holder, name, watermarkMs)) && counts(holder)) return holder;
      for (const holder of this.#withRanges) {
        if (!isWritten && !delaysExpiry(holder, watermarkMs)) continue;
        if (holder.footprint.ranges.some((range) => covers(range, name)) && counts(holder)) return holder;
      }
    }
    for (const range of wanted.ranges)
      for (const holder of this.#holders)
        if (blocksRange(holder, range, watermarkMs) && counts(holder)) return holder;
    return undefined;
  }
}

const always = (): boolean => true;
const wholeShard: Footprint = { keys: new Map(), ranges: [{ start: "", end: "", keys: undefined }] };

function isExclusive(holder: Holder, name: string, watermarkMs: number): boolean {
  return holder.footprint.keys.get(name) === true || delaysExpiry(holder, watermarkMs);
}

function blocksRange(holder: Holder, range: LockedRange, watermarkMs: number): boolean {
  const { keys, ranges } = holder.footprint;
  for (const name of keys.keys())
    if (covers(range, name) && isExclusive(holder, name, watermarkMs)) return true;
  return delaysExpiry(holder, watermarkMs) && ranges.some((held) => mayOverlap(held, range));
}
