import { type Attribution, keepsHistory, type Txn } from "#proto";
import { timesWith, withAction, workingShare, writeByShard } from "../bulk-writes.ts";
import type { Context } from "../calls/call.ts";
import type { Failure, RangeDeleteOutcome, ScanOutcome, TxnOutcome, WrittenTimes } from "../outcome.ts";
import { type Procedure, wait } from "../procedure.ts";
import type { KeyRange } from "../routes/route-map.ts";
import type { TxnIntent } from "../txn.ts";
import { Contributions } from "./contributions.ts";
import type { ScanParams } from "./scan.ts";
import { type Place, WorkWindow } from "./work-window.ts";

/** The scan that finds the keys of one round, across all shards. */
const page = {
  consistency: "linearizable",
  keysOnly: true,
  reverse: false,
  limit: 2_000,
  maxBytes: 2 * 1024 * 1024,
} as const;
/**
 * The keys in flight. Replicas apply a command without yielding, and other requests wait behind all that are
 * committed together, so a delete sends about one command at a time (R90).
 */
const windowKeys = 128;
const commandKeysMax = 72;
/** The fixed cost of a command, in keys. */
const commandCostKeys = 8;
/** A command that takes longer spends the rest on disks and the network, so the window grows with it. */
const commandMs = 15;
/** No command starts after this share of the timeout, once there is progress to report. */
const sendingShare = 0.9;
const outOfTime: Failure = {
  kind: "failed",
  code: "timeout",
  detail: "the timeout expired before all keys were deleted",
  outcome: "not_applied",
  attempts: 0,
};

export interface RangeDeleteIntent {
  readonly keyspace: string;
  /** User keys, not encoded. */
  readonly range: KeyRange;
  readonly attribution?: Attribution | undefined;
  /** The `times` of the previous page, which this page extends. */
  readonly times?: WrittenTimes | undefined;
  readonly timeoutMs: number;
}

/** The router's methods, bound to one keyspace. */
export interface KeyspaceAccess {
  scan(params: ScanParams, timeoutMs: number, done: (outcome: ScanOutcome) => void): void;
  execute(
    write: Pick<TxnIntent, "txn" | "attribution">,
    timeoutMs: number,
    done: (outcome: TxnOutcome) => void,
  ): void;
}

/** Scans a page of keys and deletes them, in rounds, until the range is empty or time runs out. */
export class RangeDelete {
  readonly #access: KeyspaceAccess;
  readonly #context: Pick<Context, "clock" | "cache" | "random">;
  readonly #intent: RangeDeleteIntent;
  readonly #deadlineMs: number;
  readonly #contributions = new Contributions();
  readonly #window: WorkWindow;
  /** The duration of the fastest command. */
  #fastestMs = Number.POSITIVE_INFINITY;
  #deleted = 0;
  /** Set if the keyspace keeps history. It then has an action. */
  #recorded: Attribution | undefined;
  #times: WrittenTimes | undefined;
  /** The worst failure. An `unknown` outcome takes precedence. */
  #failure: Failure | undefined;

  constructor(
    access: KeyspaceAccess,
    context: Pick<Context, "clock" | "cache" | "random">,
    intent: RangeDeleteIntent,
  ) {
    this.#access = access;
    this.#context = context;
    this.#intent = intent;
    this.#times = intent.times;
    this.#window = new WorkWindow(context.clock, windowKeys);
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
      yield* this.#delete(found.items.map(({ key }) => key));
      if (this.#failure !== undefined) return this.#failed(this.#failure, range);
      if (found.rest === undefined) return this.#result({});
      range = { ...whole, start: found.rest };
    }
    return this.#result({ rest: range.start });
  }

  get #leftMs(): number {
    return this.#deadlineMs - this.#context.clock.nowMs();
  }

  *#delete(keys: readonly Uint8Array[]): Procedure {
    const { cache, random } = this.#context;
    const { keyspace } = this.#intent;
    const routes = cache.keyspace(keyspace);
    if (routes !== undefined && keepsHistory(routes.descriptor))
      this.#recorded ??= withAction(this.#intent.attribution, "delete", random);
    const attribution = this.#recorded ?? this.#intent.attribution;
    const ops = keys.map((key) => ({ kind: "delete", key }) as const);
    const execute = (txn: Txn): Procedure<TxnOutcome> => this.#execute({ txn, attribution });
    for (const { outcome } of yield* writeByShard(cache, keyspace, ops, execute, commandKeysMax))
      this.#take(outcome);
  }

  /** Sends a command once the window has room for it. */
  *#execute(write: Pick<TxnIntent, "txn" | "attribution">): Procedure<TxnOutcome> {
    const { clock, cache } = this.#context;
    const size = (): number => commandCostKeys + write.txn.then.length;
    const place = yield* wait<Place>((start) => this.#window.submit({ size, start }));
    const hasProgress = this.#fastestMs < Number.POSITIVE_INFINITY;
    if (this.#leftMs <= (hasProgress ? (1 - sendingShare) * this.#intent.timeoutMs : 0)) {
      place.leave();
      return outOfTime;
    }
    const startMs = clock.nowMs();
    const outcome = yield* wait<TxnOutcome>((done) => this.#access.execute(write, this.#leftMs, done));
    if (outcome.kind !== "failed") {
      this.#fastestMs = Math.min(this.#fastestMs, clock.nowMs() - startMs);
      // Commands on different nodes do not delay the same requests.
      const replicas = cache.keyspace(this.#intent.keyspace)?.descriptor.replicas;
      const nodeSets = replicas === undefined ? 1 : Math.floor(cache.nodes.length / replicas);
      this.#window.capacity = windowKeys * Math.max(1, nodeSets) * Math.max(1, this.#fastestMs / commandMs);
    }
    place.progress();
    place.leave();
    return outcome;
  }

  #take(outcome: TxnOutcome): void {
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") {
      if (this.#failure?.outcome !== "unknown") this.#failure = outcome;
    } else if (outcome.kind === "applied") {
      const [first] = outcome.results;
      // The commit time of a command is the first revision that it draws (R75).
      if (first?.kind === "deleted") this.#times = timesWith(this.#times, first.revision);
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
    const recorded = this.#recorded && { action: this.#recorded.action, times: this.#times };
    return {
      kind: "range_deleted",
      deleted: this.#deleted,
      ...partial,
      ...recorded,
      ...this.#contributions.all,
    };
  }
}
