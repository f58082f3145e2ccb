import {
  type Attribution,
  compareBytes,
  decodeKey,
  isInside,
  keepsHistory,
  noBytes,
  type Sliced,
  sharedSlot,
  type Txn,
} from "#proto";
import type { Permit } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Requested } from "../../core/calls/in-flight.ts";
import type {
  Failure,
  RangeDeleteOutcome,
  ScanOutcome,
  TxnOutcome,
  WrittenTimes,
} from "../../core/outcome.ts";
import { type Procedure, wait } from "../../core/procedure.ts";
import { divideByShard, laterKey } from "../../core/routes/key-ranges.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { TxnIntent } from "../../core/txn.ts";
import { timesWith, withAction, workingShare, writeByShard } from "../bulk-writes.ts";
import { selectionOf } from "../past/purge.ts";
import { Contributions } from "./contributions.ts";
import { DeletePace, sliceKeysDefault } from "./delete-pace.ts";
import type { ScanParams } from "./scan.ts";
import type { SliceOutcome, SliceWrite } from "./slice-call.ts";
import { deleteSpans } from "./slices.ts";

/** The scan that finds the keys of one round, across all shards. */
const page = {
  consistency: "linearizable",
  keysOnly: true,
  reverse: false,
  limit: 2_000,
  maxBytes: 2 * 1024 * 1024,
} as const;
/** Slices write to the log of every shard. That pays from about one full slice for this many shards. */
const shardsPerSlice = 16;
/** A key that a command names costs as much as this many in a slice, because every replica looks it up. */
const namedKeyCost = 2;
/** A cursor must fit into the head of a request. A shortened position is merely an earlier one. */
const positionBytesMax = 128;
const abandoned: Failure = {
  kind: "failed",
  code: "unavailable",
  detail:
    "a range delete stops when its client closes the connection: keep both sides open until the response",
  outcome: "not_applied",
  attempts: 0,
};

export interface RangeDeleteIntent extends Requested {
  readonly keyspace: string;
  /** User keys, not encoded. */
  readonly range: KeyRange;
  /** The `from` of the previous page. Without it, the shards that are done are searched again. */
  readonly from?: Uint8Array | undefined;
  readonly attribution?: Attribution | undefined;
  /** The `times` of the previous page, which this page extends. */
  readonly times?: WrittenTimes | undefined;
  readonly timeoutMs: number;
  /** A rebuild deletes only while the cluster is closed, and a client only while it is open (R95). */
  readonly isRebuild?: boolean | undefined;
  /** Calls back once the delete may write or end, as when its audit record is stored (R84). */
  readonly whenPermitted?: ((resume: () => void) => void) | undefined;
  /** Whether the caller has gone. It may have finished through another router, and written again (R138). */
  readonly isAbandoned?: (() => boolean) | undefined;
  /** Tests and the simulator use small slices, so that a few keys take the path of a large range. */
  readonly sliceKeys?: number | undefined;
}

/** The router's methods, bound to one keyspace. */
export interface KeyspaceAccess {
  scan(params: ScanParams, timeoutMs: number, done: (outcome: ScanOutcome) => void): void;
  execute(
    write: Pick<TxnIntent, "txn" | "attribution">,
    timeoutMs: number,
    done: (outcome: TxnOutcome) => void,
  ): void;
  deleteSlice(write: SliceWrite, timeoutMs: number, done: (outcome: SliceOutcome) => void): void;
}

/** Where the next page continues. */
type Remainder = Pick<Exclude<RangeDeleteOutcome, Failure>, "rest" | "from">;

/**
 * Deletes a range until it is empty or time runs out (ADR 60). It scans a page of keys and deletes them by
 * name, which writes only to the shards that have some. If more remain, the shards find and delete them in
 * slices. Keys that are contiguous in one shard need no scan, and start with a slice.
 */
export class RangeDelete {
  readonly #access: KeyspaceAccess;
  readonly #context: Pick<Context, "clock" | "cache" | "random">;
  readonly #intent: RangeDeleteIntent;
  readonly #sliceKeys: number;
  readonly #pace: DeletePace;
  readonly #contributions = new Contributions();
  #deleted = 0;
  /** The next page would start after this one's start. */
  #hasAdvanced = false;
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
    this.#sliceKeys = intent.sliceKeys ?? sliceKeysDefault;
    this.#pace = new DeletePace(context, intent, intent.sliceKeys);
  }

  *run(): Procedure<RangeDeleteOutcome> {
    const { range: whole, keyspace, from, timeoutMs } = this.#intent;
    let range = whole;
    if (this.#intent.isAbandoned !== undefined) yield* this.#awaitInput();
    while (this.#pace.leftMs >= (1 - workingShare) * timeoutMs) {
      const routes = this.#context.cache.keyspace(keyspace);
      if (routes !== undefined && (this.#hasAdvanced || from !== undefined || isContiguous(routes, range))) {
        yield* this.#awaitPermission();
        return this.#end(yield* this.#deleteInSlices(routes, range));
      }
      const params = { ...page, range, limit: this.#pageKeys(routes) };
      const found = yield* wait<ScanOutcome>((done) => this.#access.scan(params, this.#pace.leftMs, done));
      yield* this.#awaitPermission();
      if (found.kind === "failed") {
        this.#fail({ ...found, outcome: "not_applied" });
        break;
      }
      this.#contributions.addAll(found);
      yield* this.#deleteByName(found.items.map(({ key }) => key));
      if (this.#failure !== undefined) break;
      if (found.rest === undefined) return this.#end({});
      range = { ...whole, start: found.rest };
      this.#hasAdvanced = true;
    }
    return this.#end({ rest: range.start });
  }

  /**
   * A request that has waited in a socket, as during a pause of the process, is read one poll before the end
   * of its connection. The first turn only ends the poll that has read the request.
   */
  *#awaitInput(): Procedure {
    for (let turns = 0; turns < 2; turns++) yield* wait<void>((resume) => this.#context.clock.soon(resume));
  }

  /** Sends a command, unless the caller has gone. */
  *#send<Outcome>(
    start: (timeoutMs: number, done: (outcome: Outcome | Failure) => void) => void,
  ): Procedure<Outcome | Failure> {
    return this.#intent.isAbandoned?.() === true ? abandoned : yield* this.#pace.send(start);
  }

  /** The wait is not part of the timeout, so that a late audit record fails no delete (ADR 54). */
  *#awaitPermission(): Procedure {
    const { whenPermitted } = this.#intent;
    if (whenPermitted === undefined) return;
    const { clock } = this.#context;
    const sinceMs = clock.nowMs();
    yield* wait(whenPermitted);
    this.#pace.extend(clock.nowMs() - sinceMs);
  }

  /** @param routes - undefined if the cache lacks the keyspace, which the scan then looks up */
  #pageKeys(routes: KeyspaceRoutes | undefined): number {
    if (routes === undefined) return page.limit;
    return Math.min(
      page.limit,
      this.#sliceKeys * Math.ceil(Math.max(1, routes.sorted.length) / shardsPerSlice),
    );
  }

  #attribution(): Attribution | undefined {
    const { cache, random } = this.#context;
    const { keyspace, attribution } = this.#intent;
    const routes = cache.keyspace(keyspace);
    if (routes !== undefined && keepsHistory(routes.descriptor))
      this.#recorded ??= withAction(attribution, "delete", random);
    return this.#recorded ?? attribution;
  }

  *#deleteByName(keys: readonly Uint8Array[]): Procedure {
    const attribution = this.#attribution();
    const ops = keys.map((key) => ({ kind: "delete", key }) as const);
    const execute = (txn: Txn): Procedure<TxnOutcome> => this.#execute({ txn, attribution });
    const opsMax = Math.ceil(this.#sliceKeys / namedKeyCost);
    const commands = yield* writeByShard(this.#context.cache, this.#intent.keyspace, ops, execute, opsMax);
    for (const { outcome } of commands) this.#take(outcome);
  }

  *#execute(write: Pick<TxnIntent, "txn" | "attribution">): Procedure<TxnOutcome> {
    const permit = yield* this.#pace.admit(() => namedKeyCost * write.txn.then.length);
    const outcome = yield* this.#send<TxnOutcome>((timeoutMs, done) =>
      this.#access.execute(write, timeoutMs, done),
    );
    permit.release();
    return outcome;
  }

  #take(outcome: TxnOutcome): void {
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") this.#fail(outcome);
    else if (outcome.kind === "applied") {
      const [first] = outcome.results;
      // The commit time of a command is the first revision that it draws (R75).
      if (first?.kind === "deleted") this.#times = timesWith(this.#times, first.revision);
      for (const result of outcome.results)
        if (result.kind === "deleted" && result.deleted) this.#deleted += 1;
    }
  }

  *#deleteInSlices(routes: KeyspaceRoutes, range: KeyRange): Procedure<Remainder> {
    const { from = noBytes } = this.#intent;
    const { span, inSlots } = selectionOf(routes, range);
    // `from` comes from a client's cursor, which must not reach other keys.
    const start = laterKey(from, span.start);
    const owner = {
      pace: this.#pace,
      deleteSlice: (part: KeyRange, permit: Permit) =>
        this.#deleteSlice(routes, { span: part, inSlots, limit: this.#pace.sliceKeys }, permit),
    };
    const position = yield* deleteSpans(owner, divideByShard({ ...span, start }, routes));
    if (position === undefined) return {};
    // In a hash keyspace, the position says nothing about the order of user keys.
    const next = inSlots === undefined ? position : position.subarray(0, positionBytesMax);
    this.#hasAdvanced ||= compareBytes(next, start) > 0;
    return inSlots === undefined ? { rest: next } : { rest: range.start, from: next };
  }

  *#deleteSlice(
    routes: KeyspaceRoutes,
    slice: SliceWrite["slice"],
    permit: Permit,
  ): Procedure<Sliced | undefined> {
    const write = { routes, slice, attribution: this.#attribution() };
    const outcome = yield* this.#send<SliceOutcome>((timeoutMs, done) =>
      this.#access.deleteSlice(write, timeoutMs, done),
    );
    this.#contributions.add(outcome);
    if (outcome.kind === "failed") {
      this.#fail(outcome);
      return undefined;
    }
    this.#deleted += outcome.deleted;
    if (outcome.deleted > 0) this.#times = timesWith(this.#times, outcome.commitMicros);
    if (outcome.deleted > 0 && outcome.rest !== undefined) {
      this.#pace.resize();
      yield* this.#pace.pause();
    }
    if (outcome.locked.length === 0) return outcome;
    // The deletes by name wait in the same queue.
    permit.release();
    yield* this.#deleteByName(outcome.locked.map((key) => decodeKey(key, routes.descriptor.partition)));
    return this.#failure === undefined ? outcome : undefined;
  }

  #fail(failure: Failure): void {
    if (this.#failure?.outcome !== "unknown") this.#failure = failure;
  }

  /**
   * If there was progress and the failed part was certainly not applied, reports a partial result; the caller
   * meets the error when it continues. If the outcome is unknown, the count is only a lower bound, so the
   * request fails (R24).
   */
  #end(remainder: Remainder): RangeDeleteOutcome {
    const failure = this.#failure;
    const hasProgress = this.#deleted > 0 || this.#hasAdvanced;
    if (failure !== undefined && !(failure.outcome === "not_applied" && hasProgress))
      return this.#deleted === 0 ? failure : { ...failure, deletedAtLeast: this.#deleted };
    const recorded = this.#recorded && { action: this.#recorded.action, times: this.#times };
    return {
      kind: "range_deleted",
      deleted: this.#deleted,
      ...remainder,
      ...recorded,
      ...this.#contributions.all,
    };
  }
}

/**
 * Whether the keys are stored next to each other in one shard. A slice searches only a few slots of a hash
 * keyspace, so a short range in all slots would take many log entries.
 */
function isContiguous({ descriptor, sorted }: KeyspaceRoutes, range: KeyRange): boolean {
  const { partition, slots } = descriptor;
  if (partition === "hash") return sharedSlot(range.start, range.end, slots) !== undefined;
  return !sorted.some(({ shard }) => isInside(shard.start, range));
}
