import { emptyTxn, type GroupId, type Txn } from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, RangeDeleteOutcome, ScanOutcome, TxnOutcome } from "../outcome.ts";
import type { KeyRange } from "../routes/route-map.ts";
import { encodedIn } from "../routes/route-map.ts";
import { Contributions } from "./contributions.ts";
import type { ScanParams } from "./scan.ts";

/** The scan that finds the keys of one round, across all shards. */
const page = {
  consistency: "linearizable",
  keysOnly: true,
  reverse: false,
  limit: 2_000,
  maxBytes: 2 * 1024 * 1024,
} as const;
/** Limits of one transaction, which a shard applies without yielding (R13). */
const txnKeysMax = 250;
const txnBytesMax = 256 * 1024;
/** No round starts after this share of the timeout, so that the round in flight can finish in time. */
const workingShare = 0.8;

export interface RangeDeleteIntent {
  readonly keyspace: string;
  /** User keys, not encoded. */
  readonly range: KeyRange;
  readonly timeoutMs: number;
}

/** The router's methods, bound to one keyspace. */
export interface KeyspaceAccess {
  scan(params: ScanParams, timeoutMs: number, done: (outcome: ScanOutcome) => void): void;
  execute(txn: Txn, timeoutMs: number, done: (outcome: TxnOutcome) => void): void;
}

/** Deletes a range in rounds: scans a page of keys and deletes them, until the range is empty or time runs out. */
export class RangeDelete {
  readonly #access: KeyspaceAccess;
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #intent: RangeDeleteIntent;
  readonly #done: (outcome: RangeDeleteOutcome) => void;
  readonly #startMs: number;
  readonly #contributions = new Contributions();
  #range: KeyRange;
  #deleted = 0;
  /** The worst failure of the current round. An `unknown` outcome takes precedence. */
  #failure: Failure | undefined;
  #pendingTxns = 0;

  constructor(
    access: KeyspaceAccess,
    context: Pick<Context, "clock" | "cache">,
    intent: RangeDeleteIntent,
    done: (outcome: RangeDeleteOutcome) => void,
  ) {
    this.#access = access;
    this.#context = context;
    this.#intent = intent;
    this.#done = done;
    this.#startMs = context.clock.nowMs();
    this.#range = intent.range;
  }

  advance(): void {
    const { timeoutMs } = this.#intent;
    if (this.#leftMs < (1 - workingShare) * timeoutMs) return this.#finish(this.#range.start);
    const params = { ...page, range: this.#range };
    this.#access.scan(params, this.#leftMs, (outcome) => this.#deleteAll(outcome));
  }

  get #leftMs(): number {
    return this.#startMs + this.#intent.timeoutMs - this.#context.clock.nowMs();
  }

  #deleteAll(found: ScanOutcome): void {
    if (found.kind === "failed") return this.#fail({ ...found, outcome: "not_applied" });
    this.#contributions.addAll(found);
    const settled = (): void => {
      if (this.#failure !== undefined) return this.#fail(this.#failure);
      if (found.rest === undefined) return this.#finish(undefined);
      this.#range = { ...this.#range, start: found.rest };
      this.advance();
    };
    const batches = this.#batchByShard(found.items.map(({ key }) => key));
    this.#pendingTxns = batches.length;
    if (batches.length === 0) settled();
    for (const keys of batches) this.#delete(keys, settled);
  }

  /** Groups keys by their cached shard, into batches that each fit one transaction. */
  #batchByShard(keys: readonly Uint8Array[]): readonly (readonly Uint8Array[])[] {
    const { cache } = this.#context;
    const routes = cache.keyspace(this.#intent.keyspace);
    const batches: Uint8Array[][] = [];
    const open = new Map<GroupId | undefined, { keys: Uint8Array[]; bytes: number }>();
    for (const key of keys) {
      const shard = routes && cache.lookup(routes, encodedIn(routes, key))?.shard.id;
      let last = open.get(shard);
      if (last === undefined || last.keys.length === txnKeysMax || last.bytes > txnBytesMax) {
        last = { keys: [], bytes: 0 };
        open.set(shard, last);
        batches.push(last.keys);
      }
      last.keys.push(key);
      last.bytes += key.length;
    }
    return batches;
  }

  #delete(keys: readonly Uint8Array[], settled: () => void): void {
    const txn: Txn = { ...emptyTxn, then: keys.map((key) => ({ kind: "delete", key })) };
    this.#access.execute(txn, this.#leftMs, (outcome) => {
      if (outcome.kind === "failed" && outcome.code === "cross_shard" && keys.length > 1) {
        // A split has separated the keys.
        this.#pendingTxns += 1;
        const half = Math.ceil(keys.length / 2);
        for (const part of [keys.slice(0, half), keys.slice(half)]) this.#delete(part, settled);
        return;
      }
      this.#record(outcome);
      this.#pendingTxns -= 1;
      if (this.#pendingTxns === 0) settled();
    });
  }

  #record(outcome: TxnOutcome): void {
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") {
      if (this.#failure?.outcome !== "unknown") this.#failure = outcome;
    } else if (outcome.kind === "applied") {
      for (const result of outcome.results)
        if (result.kind === "deleted" && result.deleted) this.#deleted += 1;
    }
  }

  /**
   * If there was progress and the failed part was certainly not applied, reports a partial result; the caller meets the
   * error when it continues. If the outcome is unknown, no count would be accurate, so the request fails (R24).
   */
  #fail(failure: Failure): void {
    const hasProgress = this.#deleted > 0 || this.#range !== this.#intent.range;
    if (failure.outcome === "not_applied" && hasProgress) this.#finish(this.#range.start);
    else this.#done(failure);
  }

  #finish(rest: Uint8Array | undefined): void {
    this.#done({
      kind: "range_deleted",
      deleted: this.#deleted,
      ...(rest === undefined ? {} : { rest }),
      ...this.#contributions.all,
    });
  }
}
