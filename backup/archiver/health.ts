import { archiveAheadText, isArchiveAhead } from "#proto";
import { type Coverage, rangesOf } from "../archive/archive-index.ts";
import { behindText } from "../archive/warnings.ts";
import type { Timers } from "../base/environment.ts";
import type { Store } from "../base/store.ts";
import type { FeedBuffer } from "./feed-buffer.ts";

interface HealthParts {
  readonly clock: Timers;
  readonly log: (text: string) => void;
  readonly store: Pick<Store, "location">;
  readonly keyspace: string | undefined;
}

/** The health of an archive, as its readers see it. */
export type HealthStatus = Readonly<
  Pick<Health, "safeMicros" | "safeMs" | "isDamaged" | "isRestorable" | "behind">
>;

/** Derives an archive's health from the state of its appender, and logs the warnings about it (R94). */
export class Health {
  /** The latest time that is restorable, or has the same state as a restorable one; 0 if there is none. */
  safeMicros = 0;
  /** Every transaction that was received before this monotonic time is restorable. */
  safeMs: number;
  /** Whether a loss has taken the latest state, and no new base has made up for it yet (R94). */
  isDamaged = false;
  /** Whether the stored segments make any time restorable. */
  isRestorable = false;
  /** Whether the archive's times are in the future of the wall clock. */
  isAhead = false;
  /** The keyspaces whose feeds stand still while others are archived. */
  behind: readonly string[] = [];
  readonly #parts: HealthParts;

  constructor(parts: HealthParts) {
    this.#parts = parts;
    this.safeMs = parts.clock.nowMs();
  }

  /**
   * @param taken - the coverage up to the time that the log has taken, which may exceed the stored one
   * @param endMicros - the latest time that any keyspace has taken
   */
  updateSafeTime(taken: Coverage, endMicros: number, feeds: readonly FeedBuffer[]): void {
    this.safeMicros = rangesOf(taken, this.#parts.keyspace).at(-1)?.toMicros ?? 0;
    if (this.safeMicros < endMicros) return;
    this.safeMs = Math.min(this.#parts.clock.nowMs(), ...feeds.map(({ drainedMs }) => drainedMs));
  }

  /** Unlike the safe time, damage and restorability count only what is stored. */
  updateStored(stored: Coverage): void {
    const latestMicros = rangesOf(stored).at(-1)?.toMicros ?? 0;
    this.isRestorable = latestMicros > 0;
    this.isDamaged =
      latestMicros < stored.untilMicros && latestMicros <= (stored.index.loss?.timeMicros ?? -1);
  }

  updateAhead(endMicros: number): void {
    const { clock, log, store } = this.#parts;
    const wasAhead = this.isAhead;
    this.isAhead = isArchiveAhead(endMicros, clock.wallMicros());
    if (this.isAhead && !wasAhead) log(`warning: ${store.location}: ${archiveAheadText(endMicros)}`);
  }

  updateBehind(feeds: readonly FeedBuffer[], hasBacklogs: boolean): void {
    const { log } = this.#parts;
    if (feeds.every(({ isStalled }) => isStalled)) return;
    // A keyspace stays behind until the log has caught up with the backlogs.
    const isBehind = ({ keyspace, isStalled }: FeedBuffer): boolean =>
      isStalled || this.behind.includes(keyspace);
    const behind = hasBacklogs ? feeds.filter(isBehind).map(({ keyspace }) => keyspace) : [];
    for (const name of behind.filter((one) => !this.behind.includes(one)))
      log(`warning: ${behindText([name])}`);
    if (this.behind.length > 0 && behind.length === 0) log("no keyspace is behind any more");
    this.behind = behind;
  }
}
