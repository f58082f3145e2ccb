import { invariant } from "#runtime";
import { Inflights } from "./inflights.ts";
import type { ProgressStatus } from "./types.ts";

/**
 * The leader's replication state for one replica, including itself. `state` determines what the leader may
 * send:
 * - Probe: one append at a time, until the leader finds where the logs match.
 * - Replicate: pipelined appends, within the in-flight window.
 * - Snapshot: nothing, until the snapshot in flight succeeds or fails.
 */
export class Progress {
  readonly id: number;
  /** The highest index known to be durable on the replica. */
  match = 0;
  /** The next index to send; entries in (match, next) are in flight. Always above `match`. */
  next: number;
  state: "Probe" | "Replicate" | "Snapshot" = "Probe";
  /** Index of the snapshot in flight; 0 in other states. */
  pendingSnapshot = 0;
  /** Appends wait for a response: after a probe or a full message, or while the window is full. */
  flowPaused = false;
  /** The host has paused entries and snapshots to this replica, while the others form a quorum. */
  held = false;
  /** The leader's last index when that pause ended. */
  heldThrough = 0;
  /** Whether the replica has responded since the last check-quorum round. */
  recentActive = false;
  isLearner: boolean;
  /** The highest commit index sent that the replica can use. */
  sentCommit = 0;
  /**
   * The send time, on the leader's clock, of the latest message of this term that the replica responded to
   * (R17).
   */
  ackedSentAtMs: number = Number.NEGATIVE_INFINITY;
  /** The latest read batch that the replica has confirmed in this term (R18). */
  confirmedRead = 0;
  readonly inflights: Inflights;

  constructor(id: number, next: number, isLearner: boolean, inflightLimit: number, inflightBytes: number) {
    this.id = id;
    this.next = next;
    this.isLearner = isLearner;
    this.inflights = new Inflights(inflightLimit, inflightBytes);
  }

  /** Resets all state for a new term, except `isLearner` and `held`. */
  restart(next: number, match: number): void {
    this.match = match;
    this.heldThrough = 0;
    this.next = next;
    this.#enter("Probe");
    this.recentActive = false;
    this.sentCommit = 0;
    this.ackedSentAtMs = Number.NEGATIVE_INFINITY;
    this.confirmedRead = 0;
  }

  becomeProbe(): void {
    // Assume that a sent snapshot was installed, and probe after it.
    const sent = this.state === "Snapshot" ? this.pendingSnapshot : 0;
    this.#enter("Probe");
    this.next = Math.max(this.match, sent) + 1;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.#enter("Replicate");
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter("Snapshot");
    this.pendingSnapshot = index;
    this.next = index + 1;
    this.sentCommit = index;
  }

  #enter(state: Progress["state"]): void {
    this.flowPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.inflights.reset();
  }

  /** Records an append of `entries` entries and `bytes` of data, starting at `next`. */
  sentEntries(entries: number, bytes: number): void {
    invariant(this.state !== "Snapshot", "no append is sent while a snapshot is in flight");
    if (this.state === "Replicate") {
      if (entries > 0) {
        this.next += entries;
        this.inflights.add(this.next - 1, bytes);
      }
      this.flowPaused = this.isWindowFull;
    } else if (entries > 0) {
      this.flowPaused = true;
    }
  }

  /**
   * Takes back the appends after `index`, which the next acknowledgement sends again. A probe would also
   * repeat those in flight, over a link that is already full.
   */
  unsentAfter(index: number): void {
    this.inflights.shrinkTo(index);
    if (this.inflights.count === 0) return this.becomeProbe();
    this.next = index + 1;
    this.sentCommit = Math.min(this.sentCommit, index);
    this.flowPaused = true;
  }

  /** Whether sending `commit` now could let the follower commit more than was sent before. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records an acknowledgement of `index`. Returns false if it is stale. */
  acknowledge(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.flowPaused = false;
    return true;
  }

  /**
   * Records the rejection of the append after index `rejected`; the logs may match at `hint`. Returns false
   * if the rejection is stale, that is, reordered or duplicated.
   */
  rejectedAt(rejected: number, hint: number): boolean {
    if (this.state === "Replicate") {
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
    } else {
      if (this.next - 1 !== rejected) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.flowPaused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }

  /**
   * Whether the next entry was held back. All groups resume at once, and their full windows would delay the
   * node's heartbeats and stall its store again, so such entries are sent in two small messages at a time.
   */
  get isResuming(): boolean {
    return this.next <= this.heldThrough;
  }

  get isWindowFull(): boolean {
    return this.inflights.full || (this.isResuming && this.inflights.count >= 2);
  }

  get paused(): boolean {
    return this.state === "Snapshot" || this.flowPaused || this.held;
  }

  status(): ProgressStatus {
    return {
      match: this.match,
      next: this.next,
      state: this.state,
      paused: this.paused,
      isLearner: this.isLearner,
      recentActive: this.recentActive,
      pendingSnapshot: this.pendingSnapshot,
    };
  }
}
