import type { Core, Entry, Message } from "#raft/core";
import { keyText } from "#storage";
import type { StateMachine } from "../types.ts";

/** A follower that needs longer than this for the entries that it has is lagging. */
const lagMsMax = 1_000;
/** A lagging follower takes new entries for this share of the bytes that it applies. */
const intakeShare = 0.5;
const creditBytesMax = 2 ** 20;

/** The keys that the entries from the applied index up to `index` write. */
interface Written {
  readonly keys: Set<string>;
  index: number;
  /** The next entry can affect any read. */
  isFinal: boolean;
}

/** The committed entries of a group that wait for their rows (R101). */
export class ApplyBacklog {
  readonly #core: Core;
  readonly #machine: StateMachine;
  /** The entries that wait to be applied; empty unless apply is postponed. */
  #entries: readonly Entry[] = [];
  #written: Written | undefined;
  /** The commit index at a postponement that is not applied yet, and the time of that postponement. */
  #lag = { index: 0, sinceMs: 0 };
  /** The bytes that the follower may still take while it lags. */
  #creditBytes = 0;
  /** The last entry that was postponed. */
  #lastIndex = 0;
  #onDrained: (() => void) | undefined;

  constructor(core: Core, machine: StateMachine) {
    this.#core = core;
    this.#machine = machine;
  }

  get isPostponed(): boolean {
    return this.#entries.length > 0;
  }

  /** @param entries - the end of the committed entries of this turn's Ready */
  postpone(entries: readonly Entry[], nowMs: number): void {
    this.#core.postponeApply(entries);
    this.#entries = entries;
    this.#lastIndex = (entries.at(-1) as Entry).index;
    if (this.#core.applied >= this.#lag.index) this.#lag = { index: this.#core.commit, sinceMs: nowMs };
  }

  resume(): void {
    this.#core.resumeApply();
    this.#entries = [];
    this.#written = undefined;
  }

  /** Must be called after the apply of each entry. */
  noteApplied({ index, data }: Entry): void {
    if (index > this.#lastIndex && index > this.#lag.index) return;
    this.#creditBytes = Math.min(this.#creditBytes + intakeShare * data.length, creditBytesMax);
    if (index !== this.#lastIndex) return;
    this.#onDrained?.();
    this.#onDrained = undefined;
  }

  /**
   * Replaces the callback that runs when the postponed entries have been applied.
   * @returns false if there are none
   */
  awaitDrain(done: () => void): boolean {
    if (this.#core.applied >= this.#lastIndex) return false;
    this.#onDrained = done;
    return true;
  }

  /**
   * Whether a follower takes the entries of an append. Its log cannot be compacted beyond the applied index,
   * so a follower that lags takes less than it applies. It still takes some, because a quorum may need it.
   */
  admits({ entries = [], index = 0 }: Message, nowMs: number): boolean {
    const isLagging = this.#core.applied < this.#lag.index && nowMs - this.#lag.sinceMs > lagMsMax;
    if (!isLagging || entries.length === 0) return true;
    if (this.#creditBytes <= 0) return false;
    // The core rejects an append after a gap.
    if (index <= this.#core.lastIndex) for (const { data } of entries) this.#creditBytes -= data.length;
    return true;
  }

  /** Whether a read of `key` has the same result now as after the entries up to `index`. */
  leavesUnchanged(key: Uint8Array, index: number): boolean {
    const [first] = this.#entries;
    if (first === undefined) return false;
    this.#written ??= { keys: new Set(), index: first.index - 1, isFinal: false };
    const written = this.#written;
    while (written.index < index && !written.isFinal) {
      const next = written.index + 1;
      const entry = this.#entries[next - first.index] ?? this.#core.unappliedEntry(next);
      if (entry === undefined) return false;
      this.#add(entry, written);
    }
    return written.index >= index && !written.keys.has(keyText(key));
  }

  #add(entry: Entry, written: Written): void {
    const keys =
      entry.kind === "normal" && entry.data.length > 0 ? this.#machine.writtenKeys?.(entry) : undefined;
    if (keys === undefined) {
      written.isFinal = true;
      return;
    }
    for (const key of keys) written.keys.add(keyText(key));
    written.index = entry.index;
  }
}
