import type { Entry, Ready } from "#raft/core";
import { type Clock, invariant } from "#runtime";
import { type Batch, type Engine, OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { HostStats } from "../options.ts";
import type { MergeTakeover } from "../replicas/merge-takeover.ts";
import type { SplitChildren } from "../replicas/split-children.ts";
import type { TakeOver } from "../types.ts";
import { Prefetcher } from "./prefetcher.ts";

interface Duty {
  readonly group: Group;
  readonly ready: Ready;
}

const noGroups: readonly Group[] = [];

interface ApplierParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
  readonly stats: Pick<HostStats, "entriesApplied">;
  readonly confChanges: ConfChanges;
  readonly children: SplitChildren;
  readonly takeover: MergeTakeover;
}

/** Applies committed entries to the state machines and passes the results to the proposers. */
export class Applier {
  readonly #parts: ApplierParts;
  readonly #prefetcher: Prefetcher;
  /** The groups that a full turn has passed over, in the order in which they have waited. */
  readonly #passedOver: Set<Group> = new Set();

  constructor(parts: ApplierParts) {
    this.#parts = parts;
    this.#prefetcher = new Prefetcher(parts);
  }

  /**
   * Applies the committed entries of all groups to the turn's batch and queues the callbacks. The core
   * returns only entries that are locally durable (R2), so the callbacks need not wait for this turn's write.
   * @returns the groups whose entries did not fit the turn (R115). The caller resumes them once the batch is
   * written, so that rewritten rows cannot accumulate in memory.
   */
  applyCommitted(duties: readonly Duty[], batch: Batch): readonly Group[] {
    let tx: OverlayBatch | undefined;
    let paused = noGroups;
    for (const { group, ready } of this.#inOrderOfWaiting(duties)) {
      if (group.closed || group.installing) continue;
      const { committed, readStates } = ready;
      if (committed.length > 0) {
        tx ??= new OverlayBatch(this.#parts.engine, batch);
        if (!this.#applyInMemory(group, committed, tx)) paused = [...paused, group];
      }
      for (const read of readStates) group.reads.confirm(read.context, read.index);
    }
    this.#prefetcher.endTurn();
    return paused;
  }

  /** Puts the groups that were passed over first, so that a busy group cannot starve them. */
  #inOrderOfWaiting(duties: readonly Duty[]): readonly Duty[] {
    if (this.#passedOver.size === 0) return duties;
    for (const group of this.#passedOver)
      if (group.closed || group.installing) this.#passedOver.delete(group);
    const places = new Map([...this.#passedOver].map((group, at) => [group, at]));
    const placeOf = ({ group }: Duty): number => places.get(group) ?? places.size;
    return [...duties].sort((a, b) => placeOf(a) - placeOf(b));
  }

  /** Applies all `entries` to `tx`, even if that waits for the disk. */
  applyEntries(group: Group, entries: readonly Entry[], tx: OverlayBatch): void {
    const takeOver = this.#parts.takeover.forBatch(tx);
    for (const entry of entries) this.#applyEntry(group, entry, tx, takeOver);
    this.#checkpoint(group, tx);
  }

  /** @returns false if entries remain because the turn is full */
  #applyInMemory(group: Group, entries: readonly Entry[], tx: OverlayBatch): boolean {
    const takeOver = this.#parts.takeover.forBatch(tx);
    const apply = (entry: Entry): void => this.#applyEntry(group, entry, tx, takeOver);
    const { rest, isTurnFull } = this.#prefetcher.applyInMemory(group, entries, tx, apply);
    if (rest.length < entries.length) {
      this.#checkpoint(group, tx);
      this.#passedOver.delete(group);
    }
    if (isTurnFull) this.#passedOver.add(group);
    if (rest.length > 0) group.backlog.postpone(rest, this.#parts.clock.nowMs());
    else group.core.step({ kind: "applied", index: group.applied });
    return !isTurnFull;
  }

  #applyEntry(group: Group, entry: Entry, tx: OverlayBatch, takeOver: TakeOver): void {
    invariant(entry.index === group.log.applied.index + 1, `group ${group.group}: applied out of order`);
    let { conf } = group.log.applied;
    let results: readonly unknown[] = [];
    if (entry.kind === "conf") {
      results = [this.#parts.confChanges.apply(group, entry, tx)];
      conf = group.core.conf;
    } else if (entry.data.length > 0) {
      results = group.machine.apply(entry, tx, takeOver);
      this.#parts.children.write(group, entry, tx);
    }
    group.log.setApplied({ index: entry.index, term: entry.term, conf });
    // The proposer of a removal is notified only once the removed member is no longer needed (R10).
    const settles = entry.kind === "conf" && group.removalBarrier.pending;
    group.proposals.applied(entry, results, settles ? group.removalBarrier : this.#parts.callbacks);
    group.backlog.noteApplied(entry);
    this.#parts.stats.entriesApplied += 1;
  }

  /** Adds the group's state and its new applied index to the batch of its entries. */
  #checkpoint(group: Group, tx: OverlayBatch): void {
    group.machine.checkpoint?.(tx);
    group.log.putApplied(tx);
    group.log.release(Math.min(group.log.applied.index, group.core.acknowledgedByAll));
  }
}
