import { encode, FieldReader, leasesSince, systemKeyspace, type TxnOp } from "#proto";
import type { Backend } from "#router/http";
import { executeSteps, type KeyRange } from "#router/routing";

const key = Buffer.from("consul/turn");
/** Ends a notice whose node has failed. */
const ttlMs = 1_000;
/** A node that writes reads the notice at most this often. */
export const noticePollMs = 25;

/**
 * Tells the other nodes which range a starving transaction needs, through one row of the internal keyspace. The row is only
 * advice, so no request waits for a read or write of it, and failures are ignored.
 */
export class TurnNotice {
  readonly #backend: Backend;
  #range: KeyRange | undefined;
  #readAtMs = Number.NEGATIVE_INFINITY;
  #isReading = false;

  constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** Returns the range of the notice that was last seen, and reads the notice again in the background. */
  poll(): KeyRange | undefined {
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
          this.#range = outcome.kind === "found" ? decodeRange(outcome.stored.value) : undefined;
        },
      );
    }
    return ageMs < ttlMs ? this.#range : undefined;
  }

  /** Replaces any other notice, so its owner repeats this after each conflict. */
  post({ start, end }: KeyRange): void {
    this.#write({ kind: "put", key, value: encode([start, end]), contentType: "", ttlMs });
  }

  withdraw(): void {
    this.#range = undefined;
    this.#write({ kind: "delete", key });
  }

  #write(step: TxnOp): void {
    const { router } = this.#backend;
    // The internal keyspace came with leases.
    if (router.clusterVersion() >= leasesSince)
      executeSteps(router, { keyspace: systemKeyspace, steps: [step], timeoutMs: ttlMs }, () => {});
  }
}

function decodeRange(value: Uint8Array): KeyRange {
  const f = FieldReader.of(value, "turn notice");
  return { start: f.bytes(), end: f.bytes() };
}
