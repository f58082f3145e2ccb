import { type ExpireCommand, type Expired, type GroupId, latin1Of, type WatermarkCommand } from "#proto";
import { invariant } from "#runtime";
import { type Engine, type Fetch, missed, type Range, readOrMiss } from "#storage";
import { isLocked } from "../apply/expiry.ts";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { ttlIndexRange } from "../store/owned-rows.ts";
import { indexedExpiries, scanTtlIndex } from "../store/ttl-index.ts";
import { keysReadBy } from "./read-keys.ts";
import type { UpcomingExpiries } from "./upcoming.ts";

/** Keys per `expire` command. Applying them takes a few ms, so no turn stalls (R13). */
const keysMax = 256;
/** Limits of one read of the TTL index. */
const sliceRows = 1_024;
const sliceBytes = 2 ** 20;
/** Deletion that lags by more than this is covered by the watermark. Longer than the sweeper's period. */
const lagMsMax = 300;
/** Minimum time between two raises of a shard's watermark, unless a request needs one. */
const raiseEveryMs = 200;
/** How long the deletion of a locked key is postponed. */
const lockedRetryMs = 200;

/** Proposes commands in a shard led here. `done` receives undefined if one may not have been applied. */
export interface ExpiryLog {
  /** `done` receives the number of deleted keys. */
  expire(group: GroupId, command: ExpireCommand, done: (expired: number | undefined) => void): void;
  /** `done` receives the shard's clock. */
  watermark(group: GroupId, command: WatermarkCommand, done: (clockMicros: number | undefined) => void): void;
}

/** The work that remains: `more` now, some `later`, or `nothing` until a TTL is set. */
export type WorkLeft = "more" | "later" | "nothing";

interface Raise {
  readonly ms: number;
  /** The callbacks that wait for the command; undefined after it was applied. */
  waiting: ((isApplied: boolean) => void)[] | undefined;
}

/**
 * Expires the keys of a shard led here (R26). Deletes the keys that are due, raises the watermark while
 * deletion lags, and clears it after deletion has caught up. All times are wall clock in ms since 1970.
 */
export class ShardExpiry {
  readonly #machine: ShardStateMachine;
  readonly #engine: Pick<Engine, "getMany" | "scan">;
  readonly #log: ExpiryLog;
  readonly #upcoming: UpcomingExpiries;
  /** The unread part of the TTL index, which may have expiries that `#upcoming` lacks. */
  #unread: Range | undefined;
  #unreadSinceMs: number | undefined;
  #isInFlight = false;
  /** Until this time, `#upcoming` may list a locked key later than it is due. */
  #postponedUntilMs = 0;
  #lastRaise: Raise | undefined;
  /** Entries of earlier leaders were not applied at the election. They may set TTLs that have ended. */
  #hasInheritedEntries: boolean;

  constructor(
    machine: ShardStateMachine,
    engine: Pick<Engine, "getMany" | "scan">,
    log: ExpiryLog,
    hasInheritedEntries: boolean,
    upcoming: UpcomingExpiries,
  ) {
    this.#upcoming = upcoming;
    this.#machine = machine;
    this.#engine = engine;
    this.#log = log;
    this.#hasInheritedEntries = hasInheritedEntries;
    this.rescan();
  }

  /** False if the shard is known to have no TTL. */
  get mayHaveTtls(): boolean {
    return this.#mayLackTtls || this.#upcoming.nextMs < Number.POSITIVE_INFINITY;
  }

  /** The time before which `work` has nothing to do, unless a TTL is set or the watermark is raised. */
  get dueMs(): number {
    if (this.#isInFlight || this.#mayLackTtls || this.#machine.watermarkMs > 0) return 0;
    return this.#upcoming.nextMs;
  }

  get needsShare(): boolean {
    return this.#upcoming.needsShare;
  }

  get #mayLackTtls(): boolean {
    return this.#hasInheritedEntries || this.#unread !== undefined;
  }

  /** Restarts the scan of the TTL index. */
  rescan(): void {
    this.#upcoming.startRescan();
    this.#unread = ttlIndexRange(this.#machine.currentDescriptor);
  }

  ttlSet(key: Uint8Array, expiresMs: number): void {
    this.#upcoming.set(latin1Of(key), expiresMs);
  }

  /** Raises the watermark if deletion lags, or if reading the rows takes so long that it might. */
  coverLag(nowMs: number): void {
    this.#unreadSinceMs = this.#unread === undefined ? undefined : (this.#unreadSinceMs ?? nowMs);
    if (Math.min(this.#upcoming.nextMs, this.#unreadSinceMs ?? nowMs) <= nowMs - lagMsMax)
      this.#raiseRarely(nowMs);
  }

  /**
   * Raises the watermark ahead of a write, unless the write is certain to read no key whose TTL has ended.
   * Other writes raise it only if deletion lags, because it makes every put load its key.
   * @param command - absent for the hold of a snapshot, which reads every key
   */
  beforeWrite(nowMs: number, command?: Uint8Array): void {
    const { nextMs } = this.#upcoming;
    if (nextMs > nowMs && !this.#mayLackTtls) return;
    if (this.#mayReadDueKey(command === undefined ? "any" : keysReadBy(command), nowMs)) this.raise(nowMs);
    else if (this.#mayLackTtls || nextMs <= nowMs - lagMsMax) this.#raiseRarely(nowMs);
  }

  #mayReadDueKey(keys: ReturnType<typeof keysReadBy>, nowMs: number): boolean {
    if (keys === "any") return true;
    if (this.#mayLackTtls || this.#upcoming.evictedFromMs <= nowMs) return keys.length > 0;
    return keys.some((key) => {
      const expiresMs = this.#upcoming.get(latin1Of(key)) ?? Number.POSITIVE_INFINITY;
      return expiresMs <= nowMs && expiresMs > this.#machine.watermarkMs;
    });
  }

  #raiseRarely(nowMs: number): void {
    const last = this.#lastRaise;
    if (last === undefined || Math.abs(nowMs - last.ms) >= raiseEveryMs) this.raise(nowMs);
  }

  /** Proposes a watermark of `nowMs`, or joins the proposal of the same millisecond. */
  raise(nowMs: number, done?: (isApplied: boolean) => void): void {
    const last = this.#lastRaise;
    if (last?.ms === nowMs) {
      if (last.waiting === undefined) done?.(true);
      else if (done !== undefined) last.waiting.push(done);
      return;
    }
    const waiting = done === undefined ? [] : [done];
    const raise: Raise = { ms: nowMs, waiting };
    this.#lastRaise = raise;
    this.#log.watermark(this.#machine.group, { kind: "raise", ms: nowMs }, (clockMicros) => {
      const isApplied = clockMicros !== undefined;
      raise.waiting = undefined;
      if (isApplied) this.#hasInheritedEntries = false;
      else if (this.#lastRaise === raise) this.#lastRaise = undefined;
      for (const waiter of waiting) waiter(isApplied);
    });
  }

  /**
   * Does one unit of work: proposes the deletion of due keys, or reads a slice of the TTL index.
   * @param done - receives the number of deleted keys, or undefined if the command may not have been applied
   * @returns `missed` if `rowFetch` must wait for the rows of this unit (R101)
   */
  work(
    nowMs: number,
    rowFetch: Fetch,
    done: (expired: number | undefined) => void,
  ): WorkLeft | typeof missed {
    const { group, frozen, currentDescriptor, watermarkMs } = this.#machine;
    // A frozen shard applies nothing until it thaws or is merged.
    if (this.#isInFlight || frozen !== undefined) return "later";
    // An earlier leader's clock may have been ahead of this one.
    const dueMs = Math.max(nowMs, watermarkMs);
    const names = this.#upcoming.due(dueMs, keysMax);
    if (names.length > 0) {
      const candidates = names.map((name) => Buffer.from(name, "latin1"));
      const times = readOrMiss(rowFetch, () =>
        indexedExpiries(this.#engine, currentDescriptor.keyspace, candidates),
      );
      if (times === missed) return missed;
      const keys = this.#stillDue(names, times, currentDescriptor.keyspace, dueMs);
      if (keys.length === 0) return "more";
      this.#isInFlight = true;
      this.#log.expire(group, { keyspace: currentDescriptor.keyspace, keys }, (expired) => {
        this.#isInFlight = false;
        done(expired);
      });
      return "later";
    }
    if (this.#unread === undefined && this.#upcoming.evictedFromMs <= dueMs) this.rescan();
    if (this.#unread !== undefined) return this.#readSlice(this.#unread, rowFetch, dueMs);
    const { nextMs } = this.#upcoming;
    invariant(nextMs > dueMs, "the watermark is cleared only after every due key is handled (R26)");
    if (watermarkMs === 0) return nextMs === Number.POSITIVE_INFINITY ? "nothing" : "later";
    if (dueMs < this.#postponedUntilMs || this.#mayFinishHidden()) return "later";
    // Every row was read and none is due, so the watermark hides nothing.
    this.#isInFlight = true;
    this.#log.watermark(
      group,
      { kind: "clear", ms: watermarkMs, version: currentDescriptor.epoch.version },
      () => {
        this.#isInFlight = false;
      },
    );
    return "later";
  }

  /**
   * Checks candidates against the TTL index. A key leaves memory only when its entry is deleted or has
   * another time, so the outcome of a proposal need not be known.
   * @param times - the time in the entry of each name
   */
  #stillDue(
    names: readonly string[],
    times: readonly (number | undefined)[],
    keyspace: number,
    nowMs: number,
  ): readonly Expired[] {
    const due: Expired[] = [];
    for (const [at, name] of names.entries()) {
      const key = Buffer.from(name, "latin1");
      const isHeld = this.#machine.holds(keyspace, key);
      const expiresMs = isHeld ? times[at] : undefined;
      if (expiresMs === undefined) this.#upcoming.delete(name);
      else if (expiresMs > nowMs) this.#upcoming.set(name, expiresMs);
      else if (isLocked(this.#machine, key)) this.#postpone(name, expiresMs, nowMs);
      else due.push({ key, expiresMs });
    }
    return due;
  }

  /**
   * A locked key cannot be deleted (R44). The watermark makes its locks exclusive, so that a stream of shared
   * locks cannot keep it alive, and hides it as soon as they are released.
   */
  #postpone(name: string, expiresMs: number, nowMs: number): void {
    this.#postponedUntilMs = nowMs + lockedRetryMs;
    this.#upcoming.set(name, this.#postponedUntilMs);
    if (expiresMs > this.#machine.watermarkMs) this.raise(nowMs);
  }

  /** Whether a part, whose TTLs count from its prepare, may yet write a row that the watermark hides. */
  #mayFinishHidden(): boolean {
    const { transactions, watermarkMs } = this.#machine;
    return [...transactions.locks.holders].some(({ wallMicros }) => wallMicros / 1000 <= watermarkMs);
  }

  #readSlice(range: Range, rowFetch: Fetch, nowMs: number): "more" | typeof missed {
    const slice = readOrMiss(rowFetch, () =>
      scanTtlIndex(this.#engine, range, { limit: sliceRows, maxBytes: sliceBytes }),
    );
    if (slice === missed) return missed;
    const taken = this.#upcoming.fitting(slice.entries, nowMs);
    for (const { key, expiresMs } of slice.entries.slice(0, taken)) this.ttlSet(key, expiresMs);
    const next = slice.entries[taken]?.key;
    this.#unread =
      next === undefined ? slice.rest : ttlIndexRange({ ...this.#machine.currentDescriptor, start: next });
    return "more";
  }
}
