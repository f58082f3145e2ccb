import type { GroupId } from "#proto";
import type { Entry } from "#raft/core";
import { invariant } from "#runtime";
import type { OverlayBatch, Range } from "#storage";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { Installs } from "../snapshots/install.ts";
import type { TakeOver } from "../types.ts";
import type { Opener } from "./opener.ts";
import type { Removals } from "./removal.ts";

interface MergeTakeoverParts {
  readonly registry: Registry;
  readonly opener: Opener;
  readonly removals: Removals;
  readonly installs: Installs;
  readonly callbacks: CallbackQueue;
  readonly apply: (group: Group, entries: readonly Entry[], tx: OverlayBatch) => void;
  /** Fails the pending requests of a closed replica and aborts its snapshots. */
  readonly release: (group: Group) => void;
}

/**
 * Removes the replica of a group that is merged into another. This happens in the batch that applies the
 * target group's merge entry, or in the batch that starts installing a snapshot of the target group.
 */
export class MergeTakeover {
  readonly #parts: MergeTakeoverParts;

  constructor(parts: MergeTakeoverParts) {
    this.#parts = parts;
  }

  /** Returns the `TakeOver` for entries that are applied to `tx`. */
  forBatch(tx: OverlayBatch): TakeOver {
    return (id, at, leftover) => {
      const group = this.#parts.registry.get(id);
      invariant(group !== undefined, `group ${id} is being merged but has no local replica`);
      if (group.installing) {
        this.#parts.installs.finish(group);
        tx.forgetReads();
      }
      this.#catchUp(group, at, tx);
      this.#parts.opener.close(group);
      this.#parts.removals.beginIn(tx, group, leftover);
      this.#parts.callbacks.add(() => this.#parts.release(group));
    };
  }

  /**
   * Applies the log up to `index`. Every replica has these entries. They are committed, even if the local
   * commit index is still lower.
   */
  #catchUp(group: Group, { index, term }: { index: number; term: number }, tx: OverlayBatch): void {
    const { log, group: id } = group;
    const from = log.applied.index + 1;
    if (from > index) return;
    invariant(log.lastIndex() >= index && log.term(index) === term, `group ${id}: entry ${index} is missing`);
    const entries = log.entries(from, index + 1, Number.MAX_SAFE_INTEGER);
    invariant(entries !== undefined, `group ${id}: entries from ${from} are missing`);
    this.#parts.apply(group, entries, tx);
  }

  /**
   * Called before a snapshot of `group` is installed. Removes, in the same batch, the replicas of groups that
   * were merged into it. Rows within `ranges` are left for the install to delete.
   */
  forSnapshot(group: Group, takenOver: readonly GroupId[], ranges: readonly Range[]): void {
    for (const id of takenOver) {
      const merged = this.#parts.registry.get(id);
      // A replica that is installing its own snapshot covers other ranges. Placement removes it later.
      if (merged === undefined || merged === group || merged.installing) continue;
      this.#parts.opener.close(merged);
      this.#parts.removals.begin(merged, () => {}, ranges);
      this.#parts.callbacks.add(() => this.#parts.release(merged));
    }
  }
}
