import { type Change, type CommitId, compareBytes, type ShardDescriptor } from "#proto";
import { invariant } from "#runtime";
import {
  BaseWatch,
  openingCheckMs,
  readsMax,
  type WatchEvent,
  type WatchListener,
  type WatchScope,
  type WatchSpec,
} from "../base-watch.ts";
import { continuedIn } from "../cursor-layout.ts";
import { putOf } from "../initial-state.ts";
import { KeyIterator } from "../key-iterator.ts";
import { responseBytesMax, ShardCursor } from "../shard-cursor.ts";
import { bumpIntervalMs, type ClockBumps, type Floor } from "./clock-bumps.ts";
import { FuzzyPages } from "./fuzzy-pages.ts";
import { HeldTransactions } from "./held-transactions.ts";
import { Pacing, type PacingSpec } from "./pacing.ts";
import {
  compareCommits,
  encodeOrderedToken,
  endOfTime,
  type OrderedPosition,
  wholeTimeAt,
} from "./position.ts";

/** A larger transaction ends the watch: it could not be held, nor written as one event. */
const transactionBytesMax = 32 * 2 ** 20;
/** A shard that is this far behind, in µs, has so few writes that it is bumped without waiting for one. */
const idleMicros = 50_000;
/** How far a start that no shard has reached may be ahead of this process's clock, in µs. */
const aheadMicrosMax = 5_000_000;
/** The part of its memory that a watch allows for the responses to its own polls, or to one round. */
const burstShare = 0.25;

export interface OrderedScope extends WatchScope {
  readonly bumps: ClockBumps;
  /** The watch's present share of the memory for held changes, in bytes. */
  readonly heldBytesMax: () => number;
}

export interface OrderedSpec extends WatchSpec<OrderedPosition>, PacingSpec {
  /** `from` comes from a token, so every shard has been resolved up to it. */
  readonly isToken: boolean;
}

/**
 * A watch that delivers whole transactions in commit order (R79, ADR 49). It moves the changes from its
 * cursors into one buffer, and delivers a transaction once every cursor is resolved up to its time. No
 * revision is below its commit time, so cursors that start at a time miss no later transaction.
 */
export class OrderedWatch extends BaseWatch {
  readonly #scope: OrderedScope;
  readonly #spec: OrderedSpec;
  readonly #held = new HeldTransactions();
  readonly #pacing: Pacing;
  /**
   * - `starting`: waits for the clock of every shard. The highest is the start, because all logs cover it.
   * - `opening`: waits until every shard has confirmed its log, and is resolved up to the start.
   */
  #phase: "starting" | "opening" | "open";
  /** Every transaction up to this one has been delivered, or precedes the start. */
  #last: CommitId;
  /** Set after an overflow. Later transactions are dropped, and read again after this one is delivered. */
  #horizon: CommitId | undefined;
  /** Every transaction up to this time, and up to the horizon, has been received whole. */
  #resolvedMicros = 0;
  /** The latest time that a shard has reported. A client's time never becomes a floor (R25). */
  #seenMicros = 0;
  #pages: FuzzyPages | undefined;
  /** The time from which the initial state is exact; 0 if there is none, or after `ready`. */
  #readyMicros: number;
  #isProgressDue = false;
  /** The time of the last delivered transaction, until a progress event has covered it; otherwise 0. */
  #uncoveredMicros = 0;
  #isAdvanceDue = false;
  /** The resolved time at the last tick. */
  #tickMicros = 0;
  /** The survey of all keyspaces' clocks, for a start that no shard of this one has reached. */
  #survey: "none" | "running" | "done" = "none";

  constructor(scope: OrderedScope, spec: OrderedSpec, listener: WatchListener) {
    super(scope, spec, listener);
    const { from, initial, selection } = spec;
    this.#scope = scope;
    this.#spec = spec;
    this.#pacing = new Pacing(
      this.context.clock,
      spec,
      () => this.#phase === "open" && this.#readyMicros === 0,
    );
    this.#phase = from === undefined ? "starting" : "opening";
    this.#last = from?.last ?? endOfTime(0);
    this.#uncoveredMicros = this.#last.timeMicros;
    this.#readyMicros = from?.readyMicros ?? 0;
    if (from === undefined ? initial : from.iterator !== undefined)
      this.#pages = new FuzzyPages(this, new KeyIterator(selection, this.routes.descriptor, from?.iterator));
    this.#setTimer();
  }

  wants({ key, commit }: Change): boolean {
    // Only a malformed response lacks the commit, and `#receive` ends the watch at it.
    return commit === undefined || (this.#isAhead(commit) && this.selection.rangeOf(key) >= 0);
  }

  #isAhead(commit: CommitId): boolean {
    return compareCommits(commit, this.#last) > 0 && compareCommits(commit, this.#horizon ?? commit) <= 0;
  }

  protected cursorsIn(shard: ShardDescriptor): readonly ShardCursor[] {
    const range = this.selection.within(shard);
    if (range === undefined) return [];
    const { id, epoch } = shard;
    if (this.#phase === "starting")
      return this.unchangedCursors(shard, range) ?? [new ShardCursor(this, id, epoch.version, range)];
    if (this.cursors.length > 0) return continuedIn(this, shard, this.cursors);
    const start = { revision: wholeTimeAt(this.#last), mayReadMerged: false };
    return [new ShardCursor(this, id, epoch.version, range, start)];
  }

  /** The held changes have their own limit. A short backpressure must not take every cursor off its feed. */
  override get takesChanges(): boolean {
    return true;
  }

  /** A round brings a response from every shard, and `advance` visits all cursors, so it runs once a turn. */
  override onCursorChange(): void {
    if (this.#isAdvanceDue) return;
    this.#isAdvanceDue = true;
    this.context.clock.soon(() => {
      this.#isAdvanceDue = false;
      this.advance();
    });
  }

  override restUntilMs(resolvedMicros: number): number {
    return this.#pacing.restUntilMs(resolvedMicros);
  }

  advance(): void {
    if (this.#phase === "starting" && !this.isClosed) this.#start();
    if (this.#phase === "starting" || this.isClosed) return;
    this.#receive();
    if (this.isClosed) return;
    this.joinCursors();
    // First, so that cursors learn the resolved times of their feeds.
    this.#read();
    this.#resolve();
    if (this.#phase === "opening" && this.haveAllStarted()) this.#tryToOpen();
    if (this.#phase === "open" && this.#deliverPages()) this.#deliverTransactions();
    if (this.isClosed) return;
    if (this.#horizon !== undefined && compareCommits(this.#last, this.#horizon) >= 0)
      return this.#readAgain();
    this.#read();
    this.#awaitShards();
  }

  #start(): void {
    if (!this.haveAllStarted()) return this.readCursors(({ hasStarted }) => !hasStarted);
    this.#seenMicros = this.cursors.reduce((micros, { upTo }) => Math.max(micros, upTo), 0);
    this.#last = endOfTime(this.#seenMicros);
    this.#phase = "opening";
  }

  // Reading

  #receive(): void {
    const held = this.#held;
    for (const cursor of this.cursors) {
      for (let change = cursor.next; change !== undefined; change = cursor.next) {
        const { commit } = change;
        if (commit === undefined)
          return this.fail("unavailable", `shard ${cursor.shard} sent no commit time`);
        invariant(this.#isAhead(commit), "a cursor buffers only what the watch wants");
        const bytesBefore = held.bytes;
        held.add(commit, change);
        this.#pacing.countChange(held.bytes - bytesBefore);
        this.#seenMicros = Math.max(this.#seenMicros, commit.timeMicros);
        cursor.shift();
      }
    }
    const bytesMax = this.#scope.heldBytesMax();
    const isCut = held.bytes > bytesMax && held.shrinkTo(bytesMax / 2);
    const { earliest, latest } = held;
    if (isCut && latest !== undefined) this.#horizon = { timeMicros: latest.timeMicros, id: latest.id };
    if (earliest !== undefined && earliest.bytes > transactionBytesMax)
      this.fail(
        "compacted",
        `the transaction at ${earliest.timeMicros} changed more than ${transactionBytesMax} bytes, the limit of an ordered watch`,
      );
  }

  /**
   * With half its memory in use, the watch reads only the shards that the next transaction waits for (R41).
   */
  #read(): void {
    const { earliest, bytes } = this.#held;
    const limit = 2 * bytes > this.#scope.heldBytesMax() ? earliest : this.#horizon;
    const limitMicros = limit?.timeMicros ?? Number.POSITIVE_INFINITY;
    const isWanted = (cursor: ShardCursor): boolean => cursor.resolvedMicros < limitMicros;
    for (const cursor of this.cursors) if (!isWanted(cursor)) cursor.stop();
    this.readCursors(isWanted, Math.max(readsMax, Math.floor(this.#burstBytesMax / responseBytesMax)));
  }

  get #burstBytesMax(): number {
    return burstShare * this.#scope.heldBytesMax();
  }

  /**
   * The resolved time never falls: a cursor that replaces others starts at 0, but what they received stays.
   */
  #resolve(): void {
    let lowest = this.cursors[0]?.resolvedMicros ?? 0;
    for (const { resolvedMicros } of this.cursors) {
      lowest = Math.min(lowest, resolvedMicros);
      this.#seenMicros = Math.max(this.#seenMicros, resolvedMicros);
    }
    if (lowest <= this.#resolvedMicros) return;
    this.#resolvedMicros = lowest;
    this.#pacing.noteAdvance();
  }

  #readAgain(): void {
    this.#horizon = undefined;
    this.#resolvedMicros = wholeTimeAt(this.#last);
    this.restartCursors();
  }

  // Delivery

  /**
   * A write that is acknowledged after the first event has a later time than the start. Only the shards can
   * tell that a start is in the future, because their clocks may be far ahead of the wall clock (R43).
   */
  #tryToOpen(): void {
    const { timeMicros } = this.#last;
    if (this.#spec.isToken || this.#resolvedMicros >= timeMicros) this.#open();
    else if (timeMicros > Math.max(this.#seenMicros, this.context.clock.wallMicros() + aheadMicrosMax))
      this.#onFutureStart();
  }

  /** The start may be a commit time of another keyspace. Only then does it raise this one's clocks (R25). */
  #onFutureStart(): void {
    const { clocks } = this.context;
    const { timeMicros } = this.#last;
    if (clocks.hasReached(timeMicros)) this.#seenMicros = timeMicros;
    else if (this.#survey === "done") this.fail("bad_parameter", "the time is in the future");
    else if (this.#survey === "none") {
      this.#survey = "running";
      clocks.survey(() => {
        this.#survey = "done";
        this.advance();
      });
    }
  }

  #open(): void {
    this.#phase = "open";
    this.#pacing.planTick();
    this.#setTimer();
    this.#sendProgress(this.#pages === undefined && this.#readyMicros === 0);
  }

  get #mayDeliver(): boolean {
    return !this.isClosed && !this.isFull;
  }

  /** @returns whether all pages have been delivered */
  #deliverPages(): boolean {
    const pages = this.#pages;
    if (pages === undefined) return true;
    if (this.#isProgressDue && this.#mayDeliver) this.#sendProgress(false);
    while (this.#mayDeliver) {
      const row = pages.shift();
      this.#readyMicros = Math.max(this.#readyMicros, pages.latestMicros, this.#last.timeMicros);
      if (row === undefined) break;
      this.#send({ kind: "change", ...this.withUserKey(putOf(row, this.values)) });
    }
    if (pages.iterator.isExhausted) this.#pages = undefined;
    return this.#pages === undefined;
  }

  #deliverTransactions(): void {
    let hasDelivered = false;
    const held = this.#held;
    while (this.#mayDeliver) {
      const next = held.earliest;
      const isResolved = next !== undefined && next.timeMicros <= this.#resolvedMicros;
      const before = next ?? this.#horizon;
      const wholeMicros = Math.min(
        this.#resolvedMicros,
        (before?.timeMicros ?? Number.POSITIVE_INFINITY) - 1,
      );
      if (wholeMicros >= this.#last.timeMicros) this.#last = endOfTime(wholeMicros);
      const isReady = this.#readyMicros > 0 && wholeTimeAt(this.#last) >= this.#readyMicros;
      const coverMicros = Math.max(this.#uncoveredMicros, this.#pacing.unreportedMicros);
      const endsBurst = !isResolved && coverMicros > 0 && wholeMicros >= coverMicros;
      if (isReady || endsBurst || this.#isProgressDue) this.#sendProgress(isReady);
      else if (isResolved) {
        hasDelivered = true;
        held.shift();
        const { timeMicros, id } = next;
        invariant(compareCommits(next, this.#last) > 0, "transactions are delivered in commit order (R79)");
        this.#last = { timeMicros, id };
        this.#uncoveredMicros = timeMicros;
        const changes = next.changes.map((change) => this.withUserKey(change));
        this.#send({
          kind: "transaction",
          timeMicros,
          id,
          changes: changes.sort((a, b) => compareBytes(a.key, b.key)),
        });
      } else return;
    }
    // A burst that backpressure interrupts may last long.
    this.#isProgressDue ||= hasDelivered && this.#uncoveredMicros > 0;
  }

  #sendProgress(ready: boolean): void {
    this.#isProgressDue = false;
    if (ready) this.#readyMicros = 0;
    const timeMicros = wholeTimeAt(this.#last);
    if (timeMicros >= this.#uncoveredMicros) this.#uncoveredMicros = 0;
    this.#pacing.noteProgress();
    this.#send({ kind: "progress", ready, timeMicros, ...this.behindField(this.behindCursors()) });
  }

  #send(event: WatchEvent): void {
    const { selection, origin } = this.#spec;
    const position = {
      last: this.#last,
      readyMicros: this.#readyMicros,
      iterator: this.#pages?.iterator.position,
    };
    const token = encodeOrderedToken({ selection: selection.fingerprint, origin, ...position });
    if (!this.listener.event(event, token)) this.isFull = true;
  }

  // Clocks

  /** The time up to which the shards must be resolved for the next events. */
  get #awaitedMicros(): number {
    if (this.#phase === "opening") return this.#last.timeMicros;
    if (this.#pages !== undefined) return 0;
    return Math.max(this.#held.latest?.timeMicros ?? this.#uncoveredMicros, this.#readyMicros);
  }

  /** Follows the shards that the next events wait for, and plans their bumps. */
  #awaitShards(): void {
    const micros = this.#awaitedMicros;
    const followedMicros = Math.max(micros, this.#pacing.unreportedMicros);
    if (this.isFull || followedMicros <= this.#resolvedMicros) return;
    for (const cursor of this.cursors) if (cursor.resolvedMicros < followedMicros) cursor.awaitFeed();
    if (this.#pacing.isWaiting || micros <= this.#resolvedMicros) return;
    const bumpsIdleShards = this.#pacing.waitFor(micros);
    this.#setTimer();
    if (bumpsIdleShards) this.#bump(micros - idleMicros);
  }

  /** Brings every shard to the present and to the latest transaction, once if a tick is due as well. */
  #startRound(): void {
    const { clock } = this.context;
    // A round cannot reach the changes of a clock that is ahead, unless the watch has read them before it.
    const isAhead = this.#seenMicros > clock.wallMicros() + idleMicros;
    const limits = { gapMs: bumpIntervalMs(this.routes), restBytesMax: isAhead ? 0 : this.#burstBytesMax };
    if (!this.#pacing.tryToStartRound(limits)) return;
    // A client that stays full would cost no-ops for changes that it cannot take.
    if (this.isFull) return;
    const micros = Math.max(this.#awaitedMicros, clock.wallMicros() - idleMicros);
    this.#pacing.noteRound(micros);
    this.#bump(micros, [this.#seenMicros, "wall clock"]);
  }

  override run(): void {
    // Responses that have arrived count before any timeout (R15).
    if (this.#isAdvanceDue) this.advance();
    if (this.isClosed) return;
    const nowMs = this.context.clock.nowMs();
    const pacing = this.#pacing;
    const overdueMicros = pacing.takeOverdue(nowMs);
    if (overdueMicros !== undefined) {
      if (!pacing.hasRounds) this.#bump(overdueMicros);
      else if (this.#awaitedMicros > this.#resolvedMicros) this.#startRound();
    }
    if (pacing.isRoundDue(nowMs)) this.#startRound();
    if (pacing.takeProgress(nowMs)) this.#isProgressDue = true;
    if (pacing.isTickDue(nowMs)) this.#tick(nowMs);
    else if (this.#phase !== "open") this.failIfBlockedByOutage();
    this.#setTimer();
    this.advance();
  }

  #tick(nowMs: number): void {
    if (this.#phase !== "open") return this.fail("timeout", `${this.#obstacle()} before the deadline`);
    this.failIfUnavailable(1);
    if (!this.isFull && this.#pages === undefined) this.#bumpIdleShards();
    this.#tickMicros = this.#resolvedMicros;
    this.#pacing.noteTick(nowMs);
  }

  /** Skips the shards that writes, or the watches of other routers, have advanced recently. */
  #bumpIdleShards(): void {
    const wallMicros = this.context.clock.wallMicros();
    const isAhead = this.#seenMicros > wallMicros + aheadMicrosMax;
    if (!isAhead && this.#pacing.hasRounds) return this.#startRound();
    if (!isAhead) return this.#bump(wallMicros - 500 * this.#spec.progressMs);
    if (this.#resolvedMicros > this.#tickMicros) return;
    // A clock that is ahead of the wall clock advances only by entries, so every shard gets one.
    this.#bump(this.#seenMicros);
    this.#bump(this.#seenMicros + 1);
  }

  /** Names the shards that keep the watch from opening. */
  #obstacle(): string {
    const silent = this.cursors.filter(({ hasStarted, isPolling }) => !hasStarted && isPolling);
    const behind = this.cursors.filter(({ resolvedMicros }) => resolvedMicros < this.#last.timeMicros);
    if (silent.length > 0) return `${this.describeShards(silent)} did not respond`;
    if (behind.length > 0) return `${this.describeShards(behind)} did not reach the start of the watch`;
    return "the routes of the keyspace were not complete";
  }

  /** Bumps the shards that are not resolved up to `micros`. */
  #bump(
    micros: number,
    floors: readonly Floor[] = [micros <= this.#seenMicros ? this.#seenMicros : "wall clock"],
  ): void {
    for (const cursor of this.cursors)
      if (cursor.resolvedMicros < micros && cursor.hasStarted && !this.isClosed)
        this.#scope.bumps.request(this, cursor, floors);
  }

  #setTimer(): void {
    const { clock, wheel } = this.context;
    const checkAtMs = this.#phase === "open" ? Number.POSITIVE_INFINITY : clock.nowMs() + openingCheckMs;
    if (!this.isClosed) wheel.set(this, Math.min(this.#pacing.nextMs, checkAtMs));
  }

  override close(): void {
    this.#pages?.close();
    super.close();
  }
}
