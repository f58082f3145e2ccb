import { type Attribution, compareBytes, formatTime, noBytes, type TxnOp } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import type { Failure, TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, rejection, wait } from "../../core/procedure.ts";
import { hasKey } from "../../core/routes/key-ranges.ts";
import type { TxnIntent } from "../../core/txn.ts";
import { withAction, workingShare } from "../../data/bulk-writes.ts";
import { Batches, type Finished } from "./batches.ts";
import { Collections } from "./collections/collections.ts";
import type { KeyPlan } from "./key-plan.ts";
import { keptSpansMax, settle } from "./linked.ts";
import { divided, firstPosition, nextPass, roundKeysMax } from "./position.ts";
import { outOfTime, type ReadBackend, UndoReader } from "./reader.ts";
import { RoundPlan } from "./round-plan.ts";
import { Spans } from "./spans.ts";
import type { UndoIntent, UndoneKey, UndoOutcome, UndoPosition } from "./types.ts";
import { fits, type Group, type Parts, type Written, writeGroups } from "./writes.ts";

/** How often a round reads its keys again because one of them has changed under its write. */
const retriesMax = 2;

/** The router's methods that an undo is built on. */
export interface UndoBackend extends ReadBackend {
  execute(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void;
}

/**
 * Runs one page of an undo, in rounds of a read and its writes. Each write requires that the last version
 * which the round has read is still its key's latest (R78), so a page can be repeated.
 */
export class Undo {
  readonly #backend: UndoBackend;
  readonly #cache: Context["cache"];
  readonly #intent: UndoIntent;
  readonly #attribution: Attribution;
  readonly #reader: UndoReader;
  readonly #keys: UndoneKey[] = [];
  #indexKeys = 0;
  #writtenKeys = 0;
  #keysInDoubt = 0;
  /** What has ended the page early. */
  #failure: Failure | undefined;

  constructor(
    backend: UndoBackend,
    context: Pick<Context, "clock" | "cache" | "random">,
    intent: UndoIntent,
  ) {
    this.#backend = backend;
    this.#cache = context.cache;
    this.#intent = intent;
    this.#attribution = withAction(intent.attribution, "undo", context.random);
    this.#reader = new UndoReader(backend, context, intent, this.#attribution.action);
  }

  *run(): Procedure<UndoOutcome> {
    const reader = this.#reader;
    let first = this.#intent.rest;
    let at = first;
    try {
      first ??= yield* this.#begin();
      at = first;
      do at = yield* this.#round(at);
      while (at !== undefined && this.#mayContinue);
    } catch (error) {
      if (!(error instanceof ProcedureFailure)) throw error;
      this.#failure = error.failure;
      if (first === undefined) return this.#failed(error.failure);
    }
    // After progress, the page must report it. The caller meets a lasting failure again with the next page.
    if (this.#failure !== undefined && at === first && this.#writtenKeys === 0)
      return this.#failed(this.#failure);
    const hasMatch = first.hasMatch || reader.firstMicros !== undefined;
    if (at === undefined && !hasMatch && this.#intent.action !== undefined) return this.#noMatch(first);
    return {
      kind: "undone",
      keys: this.#keys,
      indexKeys: this.#indexKeys,
      writtenKeys: this.#writtenKeys,
      keysInDoubt: this.#keysInDoubt,
      untilMicros: first.untilMicros,
      resolvedMicros: first.resolvedMicros,
      firstMicros: reader.firstMicros,
      earliestMicros: reader.earliestMicros,
      isNearLimit: reader.isNearLimit,
      isWhole: reader.isWhole,
      action: this.#attribution.action,
      rest: at && { ...at, hasMatch },
    };
  }

  *#begin(): Procedure<UndoPosition> {
    const { range, sinceMicros, untilMicros, isDryRun } = this.#intent;
    if (sinceMicros === undefined && !isDryRun)
      throw rejection("bad_parameter", "an undo needs the time since");
    const times = yield* this.#reader.begin();
    return firstPosition(range, { ...times, untilMicros: untilMicros ?? times.resolvedMicros });
  }

  /**
   * Reports the keys before the first unfinished group, and continues there. A later key that it has written
   * is reported by a later round, because its latest change then has this undo's action.
   * @returns the position after the round; `at` itself without progress; undefined after the last round
   */
  *#round(at: UndoPosition): Procedure<UndoPosition | undefined> {
    for (let retries = 0; ; retries++) {
      const round = yield* this.#reader.round(at);
      if (round === undefined) return divided(at);
      const { keys, next } = round;
      const collections = this.#collections(at);
      yield* collections.open(keys);
      const isLive = yield* this.#reader.liveLeases(keys);
      const plan = new RoundPlan(at, round, collections, isLive);
      const batches = this.#batches(at, plan, collections);
      yield* batches.run();
      this.#failure = batches.failure;
      const mayRetry = retries < retriesMax;
      const open = keys.find(({ key }) => batches.isOpen(key, mayRetry));
      const finished = open === undefined ? keys : keys.slice(0, keys.indexOf(open));
      const hasProgress = open === undefined || finished.length > 0;
      const isWorthRetry = this.#failure === undefined && (this.#reader.mayRead || !hasProgress);
      if (batches.hasRejected && mayRetry && isWorthRetry) continue;
      if (!hasProgress) return at;
      const resultOf = (key: Uint8Array): Finished | undefined => batches.resultOf(key);
      const { reported, indexKeys, position } = plan.conclude(finished, resultOf);
      this.#keys.push(...reported);
      this.#indexKeys += indexKeys;
      if (open !== undefined) return { ...position, start: { key: this.#reader.encoded(open.key) } };
      return next === undefined ? nextPass({ ...position, start: undefined }) : { ...position, start: next };
    }
  }

  #collections({ untilMicros }: UndoPosition): Collections {
    const reader = this.#reader;
    const { range, isDryRun, mayRead = () => true, mayWrite = () => true } = this.#intent;
    return new Collections({
      range,
      mayRead,
      mayWrite,
      get: (key) => reader.get(key),
      versions: (key, sinceMicros) => reader.versions(key, sinceMicros),
      versionsBefore: (key, sinceMicros, micros) => reader.versionsBefore(key, sinceMicros, micros),
      latest: (key, micros) => reader.latest(key, micros),
      changes: (key) => reader.changes(key, untilMicros),
      write: isDryRun ? undefined : (op) => this.#writeOne(op),
    });
  }

  #batches(at: UndoPosition, plan: RoundPlan, collections: Collections): Batches {
    const { keyspace, isDryRun } = this.#intent;
    const writes = !isDryRun && at.pass !== "survey";
    // A record that an earlier round has passed was reported as skipped, or holds no entry that it would
    // release. A round with all linked keys lacks no other record.
    const mayJoin = (record: Uint8Array): boolean =>
      !writes ||
      (!plan.hasAllLinked && compareBytes(this.#reader.encoded(record), at.start?.key ?? noBytes) >= 0);
    return new Batches(plan.groups, {
      prepare: (one) => collections.prepare(one),
      groupOf: (record) => this.#groupOf(at, collections, mayJoin(record) ? record : undefined),
      fits: (plans) => fits({ cache: this.#cache, keyspace }, plans),
      write: writes ? (groups) => this.#write(groups) : undefined,
      leftMs: () => this.#reader.leftMs,
    });
  }

  /** The plan of a record outside the round. */
  *#groupOf(
    at: UndoPosition,
    collections: Collections,
    record: Uint8Array | undefined,
  ): Procedure<Group | undefined> {
    if (record === undefined || !hasKey(this.#intent.range, record)) return undefined;
    const changes = yield* this.#reader.changes(record, at.untilMicros);
    const plan = changes && collections.planOf(changes);
    return plan && settle([plan], new Spans(keptSpansMax, at.kept));
  }

  *#write(groups: readonly Parts[]): Procedure<Written> {
    const { keyspace } = this.#intent;
    const attribution = this.#attribution;
    // The transactions of a large group take several steps, which must not all start.
    let hasResponse = false;
    const execute = (txn: TxnIntent["txn"]): Procedure<TxnOutcome> =>
      wait((done) => {
        const timeoutMs = this.#reader.leftMs;
        if (timeoutMs === 0 || (hasResponse && this.#reader.hasUsed(workingShare)))
          return done(outOfTime.failure);
        this.#backend.execute({ keyspace, txn, attribution, timeoutMs }, (outcome) => {
          hasResponse = true;
          done(outcome);
        });
      });
    const written = yield* writeGroups({ cache: this.#cache, keyspace, execute }, groups);
    this.#writtenKeys += written.applied.length;
    this.#keysInDoubt += written.inDoubt.length;
    return written;
  }

  *#writeOne(op: TxnOp): Procedure {
    const plan: KeyPlan = { key: op.key, value: undefined, result: "restored", op, reverts: [], keeps: [] };
    const { failure } = yield* this.#write([[[plan]]]);
    if (failure !== undefined) throw new ProcedureFailure(failure);
  }

  /** A mistyped action must not look like a finished undo. */
  #noMatch({ untilMicros }: UndoPosition): Failure {
    const { action, by, type, sinceMicros = this.#reader.earliestMicros } = this.#intent;
    const author = by === undefined ? "" : ` by ${JSON.stringify(by)}`;
    const span = `from ${formatTime(sinceMicros)} to ${formatTime(untilMicros)}`;
    const detail = `no ${type ?? "change"}${author} of the selected keys ${span} has the action ${JSON.stringify(action)}; their history shows the actions`;
    return rejection("not_found", detail).failure;
  }

  /** `not_applied` must mean that the page has changed nothing (R24). */
  #failed(failure: Failure): Failure {
    if (this.#keysInDoubt === 0) return { ...failure, outcome: "not_applied" };
    return { ...failure, detail: `${failure.detail}; this page may have reverted keys`, outcome: "unknown" };
  }

  get #mayContinue(): boolean {
    return this.#failure === undefined && this.#keys.length < roundKeysMax / 2 && this.#reader.mayRead;
  }
}
