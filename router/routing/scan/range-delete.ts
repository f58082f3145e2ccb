import { type Attribution, emptyTxn, type GroupId, type Txn } from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, RangeDeleteOutcome, ScanOutcome, TxnOutcome } from "../outcome.ts";
import { all, type Procedure, wait } from "../procedure.ts";
import { encodedIn, type KeyRange } from "../routes/route-map.ts";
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
  readonly attribution?: Attribution | undefined;
  readonly timeoutMs: number;
}

/** The router's methods, bound to one keyspace. */
export interface KeyspaceAccess {
  scan(params: ScanParams, timeoutMs: number, done: (outcome: ScanOutcome) => void): void;
  execute(txn: Txn, timeoutMs: number, done: (outcome: TxnOutcome) => void): void;
}

/** Scans a page of keys and deletes them, in rounds, until the range is empty or time runs out. */
export class RangeDelete {
  readonly #access: KeyspaceAccess;
  readonly #context: Pick<Context, "clock" | "cache">;
  readonly #intent: RangeDeleteIntent;
  readonly #deadlineMs: number;
  readonly #contributions = new Contributions();
  #deleted = 0;
  /** The worst failure. An `unknown` outcome takes precedence. */
  #failure: Failure | undefined;

  constructor(access: KeyspaceAccess, context: Pick<Context, "clock" | "cache">, intent: RangeDeleteIntent) {
    this.#access = access;
    this.#context = context;
    this.#intent = intent;
    this.#deadlineMs = context.clock.nowMs() + intent.timeoutMs;
  }

  *run(): Procedure<RangeDeleteOutcome> {
    const { range: whole, timeoutMs } = this.#intent;
    let range = whole;
    while (this.#leftMs >= (1 - workingShare) * timeoutMs) {
      const params = { ...page, range };
      const found = yield* wait<ScanOutcome>((done) => this.#access.scan(params, this.#leftMs, done));
      if (found.kind === "failed") return this.#failed({ ...found, outcome: "not_applied" }, range);
      this.#contributions.addAll(found);
      yield* all(this.#batchByShard(found.items.map(({ key }) => key)).map((keys) => this.#delete(keys)));
      if (this.#failure !== undefined) return this.#failed(this.#failure, range);
      if (found.rest === undefined) return this.#result({});
      range = { ...whole, start: found.rest };
    }
    return this.#result({ rest: range.start });
  }

  get #leftMs(): number {
    return this.#deadlineMs - this.#context.clock.nowMs();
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

  *#delete(keys: readonly Uint8Array[]): Procedure {
    const txn: Txn = { ...emptyTxn, then: keys.map((key) => ({ kind: "delete", key })) };
    const outcome = yield* wait<TxnOutcome>((done) => this.#access.execute(txn, this.#leftMs, done));
    if (outcome.kind === "failed" && outcome.code === "cross_shard" && keys.length > 1) {
      // A split has separated the keys.
      const half = Math.ceil(keys.length / 2);
      yield* all([this.#delete(keys.slice(0, half)), this.#delete(keys.slice(half))]);
      return;
    }
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") {
      if (this.#failure?.outcome !== "unknown") this.#failure = outcome;
    } else if (outcome.kind === "applied") {
      for (const result of outcome.results)
        if (result.kind === "deleted" && result.deleted) this.#deleted += 1;
    }
  }

  /**
   * If there was progress and the failed part was certainly not applied, reports a partial result; the caller
   * meets the error when it continues. If the outcome is unknown, no count would be accurate, so the request
   * fails (R24).
   */
  #failed(failure: Failure, left: KeyRange): RangeDeleteOutcome {
    const hasProgress = this.#deleted > 0 || left !== this.#intent.range;
    return failure.outcome === "not_applied" && hasProgress ? this.#result({ rest: left.start }) : failure;
  }

  #result(partial: { readonly rest?: Uint8Array }): RangeDeleteOutcome {
    return { kind: "range_deleted", deleted: this.#deleted, ...partial, ...this.#contributions.all };
  }
}
