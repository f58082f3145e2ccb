import type { GroupId } from "#proto";
import type { Entry } from "#raft/core";
import { invariant } from "#runtime";
import type { OverlayBatch, Range } from "#storage";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Answers } from "../io/callbacks.ts";
import type { Installs } from "../snapshots/install.ts";
import type { TakeOver } from "../types.ts";
import type { Opener } from "./opener.ts";
import type { Removals } from "./removal.ts";

/**
 * Ends replicas of groups that others take over: by an entry of the other's log, in the batch that applies it,
 * or under a snapshot of the other.
 */
export class MergeTakeover {
  readonly #registry: Registry;
  readonly #opener: Opener;
  readonly #removals: Removals;
  readonly #installs: Installs;
  readonly #answers: Answers;
  readonly #apply: (group: Group, entries: readonly Entry[], tx: OverlayBatch) => void;
  readonly #release: (group: Group) => void;

  constructor(parts: {
    readonly registry: Registry;
    readonly opener: Opener;
    readonly removals: Removals;
    readonly installs: Installs;
    readonly answers: Answers;
    readonly apply: (group: Group, entries: readonly Entry[], tx: OverlayBatch) => void;
    /** Tells who waits for a closed replica, and stops its snapshots. */
    readonly release: (group: Group) => void;
  }) {
    this.#registry = parts.registry;
    this.#opener = parts.opener;
    this.#removals = parts.removals;
    this.#installs = parts.installs;
    this.#answers = parts.answers;
    this.#apply = parts.apply;
    this.#release = parts.release;
  }

  /** For the entries applied into `tx`. */
  into(tx: OverlayBatch): TakeOver {
    return (id, at, leftover) => {
      const group = this.#registry.get(id);
      invariant(group !== undefined, `group ${id} is to be taken over and is not here`);
      if (group.installing) this.#installs.finish(group);
      this.#catchUp(group, at, tx);
      this.#opener.close(group);
      this.#removals.beginIn(tx, group, leftover);
      this.#answers.add(() => this.#release(group));
    };
  }

  /** Every replica holds the log up to there, and it is committed, whatever this one has heard of that. */
  #catchUp(group: Group, { index, term }: { index: number; term: number }, tx: OverlayBatch): void {
    const { log, group: id } = group;
    const from = log.applied.index + 1;
    if (from > index) return;
    invariant(
      log.lastIndex() >= index && log.term(index) === term,
      `group ${id}: entry ${index} is not here`,
    );
    const entries = log.entries(from, index + 1, Number.MAX_SAFE_INTEGER);
    invariant(entries !== undefined, `group ${id}: entries from ${from} are not here`);
    this.#apply(group, entries, tx);
  }

  /**
   * A snapshot of `group` is about to be installed: what ended in it ends here too, in the same batch, and
   * leaves to the install what that will clear.
   */
  under(group: Group, takenOver: readonly GroupId[], ranges: readonly Range[]): void {
    for (const id of takenOver) {
      const ended = this.#registry.get(id);
      // One that is being installed itself, and so lies elsewhere, goes when placement says so.
      if (ended === undefined || ended === group || ended.installing) continue;
      this.#opener.close(ended);
      this.#removals.begin(ended, () => {}, ranges);
      this.#answers.add(() => this.#release(ended));
    }
  }
}
