import type { Call, Entry, Keys, Range } from "../base/types.ts";
import type { Space } from "../calls/space.ts";
import { errorKey } from "../jobs/layout.ts";
import { encoded, payloadBytesMax } from "../jobs/store.ts";
import { op, when } from "../operations/operations.ts";
import { sendTransaction } from "../operations/transaction.ts";
import { bytes } from "../values/codec.ts";
import type { QueueClient } from "./types.ts";

/** A move takes up to four of a transaction's 1,000 conditions and operations. */
export const batchJobsMax = 240;
/** A key occurs up to four times in a transaction, and escapes lengthen it. */
const keyWeight = 16;

/** A job as it was read. Its key omits the partition's prefix. */
export type StoredJob = Pick<Entry<Uint8Array>, "key" | "value" | "contentType">;

/** A change of a job's state. */
export interface Move extends StoredJob {
  /** The job's new key. Without one, the job is deleted. */
  readonly to?: string | undefined;
  /** Stored beside a job that moves to `failed/`. */
  readonly error?: string;
}

/** @returns a function that accepts jobs as long as they fit in one transaction. The first always does. */
export function batchLimit(): (job: StoredJob) => boolean {
  let jobs = 0;
  let size = 0;
  return ({ key, value }) => {
    size += value.length + keyWeight * key.length;
    return jobs++ === 0 || (jobs <= batchJobsMax && size <= payloadBytesMax);
  };
}

/** Reads and moves the jobs of one partition. */
export class Partition {
  declare readonly prefix: string;
  declare readonly keys: Keys<Uint8Array>;
  readonly #space: Space;

  constructor(client: QueueClient, space: Space, prefix: string) {
    this.prefix = prefix;
    this.keys = client.at(prefix, bytes);
    this.#space = space;
  }

  /** Reads the first jobs of a range: at most `limit`, and at most one more than a transaction can move. */
  async read(range: Range, limit: number, call?: Call): Promise<StoredJob[]> {
    const jobs: StoredJob[] = [];
    const fits = batchLimit();
    for await (const job of this.keys.scan(range, { ...call, limit: Math.min(limit, batchJobsMax + 1) })) {
      jobs.push(job);
      if (!fits(job)) break;
    }
    return jobs;
  }

  /**
   * Applies all moves or none. A job is written at its new key only if it is still at the old one, so it is
   * always at one key at most, and a deleted job never returns (R92).
   * @param holder - the key of a worker, which must exist
   * @param reservation - is released by this transaction
   * @returns false if a job or the holder is gone
   */
  async move(moves: readonly Move[], call?: Call, holder?: string, reservation?: string): Promise<boolean> {
    const { prefix } = this;
    const conditions = holder ? [when.exists(prefix + holder)] : [];
    const writes = [];
    for (const { key, value, contentType, to, error } of moves) {
      // Deleting an active job twice is harmless, and its holder's key proves that it has not moved.
      if (to || !holder) conditions.push(when.exists(prefix + key));
      writes.push(op.delete(prefix + key));
      if (key.startsWith("failed/")) writes.push(op.delete(prefix + errorKey(key)));
      if (to) writes.push(op.put(prefix + to, null, { codec: encoded(value, contentType) }));
      if (to?.startsWith("failed/")) writes.push(op.put(prefix + errorKey(to), error));
    }
    const transaction = { if: conditions, then: writes };
    return (await sendTransaction(this.#space, transaction, true, call, { reservation })).succeeded;
  }
}
