import type { Call, Entry, Keys, Range } from "../base/types.ts";
import { type Condition, type Operation, op, when } from "../requests/operations.ts";
import type { Space } from "../requests/space.ts";
import { sendTransaction } from "../transactions/txn.ts";
import { bytes, encodedAs } from "../values/codec.ts";
import type { OpenQueue } from "./context.ts";
import { errorKey } from "./jobs/layout.ts";
import { Readings } from "./jobs/readings.ts";
import { partitionPrefixes } from "./jobs/search.ts";
import { payloadBytesMax } from "./jobs/store.ts";

/** Limit of the jobs in one transaction. A move takes up to four of its 1,000 conditions and operations. */
export const batchJobsMax = 240;
/**
 * The weight of a key's character in a transaction's size. A key occurs up to four times, and escapes
 * lengthen it.
 */
const keyWeight = 16;
/** A character of an error takes up to 6 bytes in JSON, and a byte of a payload about 2. */
const errorWeight = 3;

/** A job as it was read. Its key omits the partition's prefix. */
export type StoredJob = Pick<Entry<Uint8Array>, "key" | "value" | "contentType">;

/** A change of a job's state. */
export interface Move extends StoredJob {
  /** The job's new key. Without one, the job is deleted. */
  readonly to?: string | undefined;
  /** The error that is stored beside a job that moves to `failed/`. */
  readonly error?: string;
  /** An empty key that is stored beside a job that moves far into the future, until it is due. */
  readonly hint?: { readonly key: string; readonly ttl: number };
}

/** A transaction's conditions and writes besides its moves. Their keys include the partition's prefix. */
export interface Terms {
  readonly if?: readonly Condition[];
  readonly then?: readonly Operation<unknown>[];
  /** The id of a reservation that the transaction releases. */
  readonly reservation?: string | undefined;
}

/** @returns a function that accepts jobs as long as they fit in one transaction. The first always does. */
export function batchLimit(): (job: Move) => boolean {
  let jobs = 0;
  let size = 0;
  return ({ key, value, error = "" }) => {
    size += value.length + keyWeight * key.length + errorWeight * error.length;
    return jobs++ === 0 || (jobs <= batchJobsMax && size <= payloadBytesMax);
  };
}

/** All partitions that any process has announced. */
export async function partitionsOf<T>(queue: OpenQueue<T>, call?: Call): Promise<Partition[]> {
  return (await partitionPrefixes(queue.store, call)).map((prefix) => new Partition(queue, prefix));
}

/** Reads and moves the jobs of one partition. */
export class Partition {
  declare readonly prefix: string;
  declare readonly keys: Keys<Uint8Array>;
  /** Readings of the servers' clock, which depend on no other partition's shard. */
  declare readonly readings: Readings;
  readonly #space: Space;

  constructor({ client, store }: OpenQueue<unknown>, prefix: string) {
    this.prefix = prefix;
    this.keys = client.at(prefix, bytes);
    this.readings = new Readings(store.space, store.clock, prefix);
    this.#space = store.space;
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
   * @returns false if a job or the holder is gone, or a condition of `terms` is not met
   */
  async move(moves: readonly Move[], call?: Call, holder?: string, terms: Terms = {}): Promise<boolean> {
    const { prefix } = this;
    const conditions = holder ? [when.exists(prefix + holder)] : [];
    const writes: Operation<unknown>[] = [];
    for (const { key, value, contentType, to, error, hint } of moves) {
      // Deleting an active job twice is harmless, and its holder's key proves that it has not moved.
      if (to || !holder) conditions.push(when.exists(prefix + key));
      writes.push(op.delete(prefix + key));
      if (key.startsWith("failed/")) writes.push(op.delete(prefix + errorKey(key)));
      if (to) writes.push(op.put(prefix + to, null, { codec: encodedAs(value, contentType) }));
      if (to?.startsWith("failed/")) writes.push(op.put(prefix + errorKey(to), error));
      if (hint) writes.push(op.put(prefix + hint.key, "", { ttl: hint.ttl }));
    }
    const transaction = { if: conditions.concat(terms.if ?? []), then: writes.concat(terms.then ?? []) };
    const commit = { reservation: terms.reservation };
    const options = { ...call, isCopy: true };
    return (await sendTransaction(this.#space, transaction, true, options, commit)).succeeded;
  }
}
