import {
  concatBytes,
  decodeKey,
  type GroupId,
  keyAfter,
  type LeaseId,
  leaseOfRowKey,
  leaseRowKey,
  type ShardDescriptor,
} from "#proto";
import { type Cancel, type Clock, invariant } from "#runtime";
import { type Engine, readEach, whenFetched } from "#storage";
import type { KeyRange } from "../store/owned-rows.ts";
import { isStored, storedKeys } from "../store/user-rows.ts";

/** Limits of one read of the search (R13), and the pause after it. */
const slice = { limit: 1_024, maxBytes: 2 ** 20 };
const pauseMs = 10;

/** @param end - `suspected` unless a committed entry has removed the lease's row; the receiver must check */
export type ReportLease = (lease: LeaseId, end: "expired" | "revoked" | "suspected") => void;

/** The shards that this node leads. */
export interface LedShards {
  groups(): readonly GroupId[];
  /** The shard's descriptor; undefined unless this node leads the shard. */
  descriptorOf(group: GroupId): ShardDescriptor | undefined;
}

/**
 * Finds the leases that have ended and still have a list of members, in the shards that this node leads
 * (R62). An end is reported as its entry is applied. A new leader searches its rows, because the previous one
 * may have failed before the keys were deleted. A lease may be reported more than once.
 */
export class EndedLeases {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #led: LedShards;
  #keyspace: number | undefined;
  #report: ReportLease | undefined;
  /** The rows that remain to be searched. */
  readonly #unread = new Map<GroupId, KeyRange>();
  #cancelTimer: Cancel | undefined;

  constructor(engine: Engine, clock: Clock, led: LedShards) {
    this.#engine = engine;
    this.#clock = clock;
    this.#led = led;
  }

  /**
   * Starts reporting. A repeated call has no effect.
   * @param keyspace - the id of the internal keyspace
   * @param report - may be called while an entry is applied
   */
  start(keyspace: number, report: ReportLease): void {
    if (this.#keyspace === keyspace) return;
    this.#keyspace = keyspace;
    this.#report = report;
    for (const group of this.#led.groups()) this.search(group);
  }

  close(): void {
    this.#keyspace = undefined;
    this.#cancelTimer?.();
  }

  /** @param key - an encoded key that was deleted or has expired */
  keyRemoved(group: GroupId, key: Uint8Array, by: "delete" | "expire"): void {
    const lease = this.#ledSystemShard(group) && leaseOfRowKey("lease", decodeKey(key, "hash"));
    if (lease !== undefined) this.#report?.(lease, by === "delete" ? "revoked" : "expired");
  }

  /** Searches a shard from its start, after an election or a merge. */
  search(group: GroupId): void {
    const shard = this.#ledSystemShard(group);
    if (shard === undefined) return;
    this.#unread.set(group, shard);
    this.#schedule();
  }

  #ledSystemShard(group: GroupId): ShardDescriptor | undefined {
    const shard = this.#keyspace === undefined ? undefined : this.#led.descriptorOf(group);
    return shard?.keyspace === this.#keyspace ? shard : undefined;
  }

  #schedule(): void {
    this.#cancelTimer ??= this.#clock.after(pauseMs, () => {
      const [group] = this.#unread.keys();
      invariant(group !== undefined, "the timer runs only while a shard remains to be searched");
      whenFetched(
        this.#engine.fetches,
        "leases",
        () => this.#readSlice(group),
        ({ ended, rest }) => {
          this.#cancelTimer = undefined;
          this.#unread.delete(group);
          if (rest !== undefined) this.#unread.set(group, rest);
          for (const lease of ended) this.#report?.(lease, "suspected");
          if (this.#unread.size > 0 && this.#keyspace !== undefined) this.#schedule();
        },
      );
    });
  }

  #readSlice(group: GroupId): { readonly ended: readonly LeaseId[]; readonly rest?: KeyRange } {
    const ended: LeaseId[] = [];
    const range = this.#unread.get(group);
    const shard = this.#ledSystemShard(group);
    if (range === undefined || shard === undefined) return { ended };
    const { keys, finished } = storedKeys(this.#engine, range, slice);
    readEach(keys, (encoded) => {
      const key = decodeKey(encoded, "hash");
      const lease = leaseOfRowKey("members", key);
      if (lease === undefined) return;
      const slot = encoded.subarray(0, encoded.length - key.length);
      if (!isStored(this.#engine, shard.keyspace, concatBytes(slot, leaseRowKey("lease", lease))))
        ended.push(lease);
    });
    if (finished) return { ended };
    const last = keys.at(-1);
    invariant(last !== undefined, "the search for ended leases advances with every slice (R62)");
    return { ended, rest: { ...range, start: keyAfter(last) } };
  }
}
