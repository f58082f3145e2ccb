import { encode, FieldReader, systemKeyspace, type TxnOp } from "#proto";
import type { Backend } from "#router/http";
import { executeOps, type KeyRange } from "#router/routing";

const key = Buffer.from("consul/turn");
/** Ends a notice whose node has failed. */
const ttlMs = 1_000;
/** A node that writes reads the notice at most this often. */
export const noticePollMs = 25;

/**
 * Tells the other nodes which ranges a starving transaction needs, through one row of the internal keyspace.
 * The row is only advice, so no request waits for a read or write of it, and failures are ignored.
 * An exclusive reservation cannot replace it: that names hashes of single keys, and holds back only writes
 * with a condition, but a transaction over a tree conflicts with plain writes of new keys.
 */
export class QueueNotice {
  readonly #backend: Backend;
  #ranges: readonly KeyRange[] = [];
  #readAtMs = Number.NEGATIVE_INFINITY;
  #isReading = false;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** Returns the ranges of the notice that was last seen, and reads the notice again in the background. */
  poll(): readonly KeyRange[] {
    const { router, clock, cache } = this.#backend;
    const ageMs = clock.nowMs() - this.#readAtMs;
    // A read would create the internal keyspace, which holds no notice until the first one has created it.
    if (ageMs >= noticePollMs && !this.#isReading && cache.keyspace(systemKeyspace) !== undefined) {
      this.#isReading = true;
      router.read(
        { keyspace: systemKeyspace, key, consistency: "linearizable", timeoutMs: ttlMs },
        (outcome) => {
          this.#isReading = false;
          this.#readAtMs = clock.nowMs();
          this.#ranges = outcome.kind === "found" ? decodeRanges(outcome.stored.value) : [];
        },
      );
    }
    return ageMs < ttlMs ? this.#ranges : [];
  }

  /** Replaces any other notice, so its owner repeats this after each conflict. */
  post(ranges: readonly KeyRange[]): void {
    const value = encode([ranges.map(({ start, end }) => [start, end])]);
    this.#write({ kind: "put", key, value, contentType: "", lifetime: { kind: "for", ms: ttlMs } });
  }

  withdraw(): void {
    this.#ranges = [];
    this.#write({ kind: "delete", key });
  }

  #write(op: TxnOp): void {
    const { router } = this.#backend;
    executeOps(router, { keyspace: systemKeyspace, ops: [op], timeoutMs: ttlMs }, () => {});
  }
}

function decodeRanges(value: Uint8Array): readonly KeyRange[] {
  return FieldReader.of(value, "queue notice").list((range) => {
    const f = new FieldReader(range, "range of a queue notice");
    return { start: f.bytes(), end: f.bytes() };
  });
}
