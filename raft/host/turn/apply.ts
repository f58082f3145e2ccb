import type { Entry, Ready } from "#raft/core";
import { invariant } from "#runtime";
import { type Batch, type Engine, OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Writer } from "../io/writer.ts";
import type { ConfChanges } from "../membership/conf-changes.ts";
import type { HostStats } from "../options.ts";
import type { MergeTakeover } from "../replicas/merge-takeover.ts";
import type { SplitChildren } from "../replicas/split-children.ts";

/** Applies committed entries to the state machines and passes the results to the proposers. */
export class Applier {
  readonly #engine: Engine;
  readonly #writer: Writer;
  readonly #failStop: FailStop;
  readonly #callbacks: CallbackQueue;
  readonly #stats: Pick<HostStats, "entriesApplied">;
  readonly #confChanges: ConfChanges;
  readonly #children: SplitChildren;
  readonly #takeover: MergeTakeover;

  constructor(parts: {
    readonly engine: Engine;
    readonly writer: Writer;
    readonly failStop: FailStop;
    readonly callbacks: CallbackQueue;
    readonly stats: Pick<HostStats, "entriesApplied">;
    readonly confChanges: ConfChanges;
    readonly children: SplitChildren;
    readonly takeover: MergeTakeover;
  }) {
    this.#engine = parts.engine;
    this.#writer = parts.writer;
    this.#failStop = parts.failStop;
    this.#callbacks = parts.callbacks;
    this.#stats = parts.stats;
    this.#confChanges = parts.confChanges;
    this.#children = parts.children;
    this.#takeover = parts.takeover;
  }

  /**
   * Applies the committed entries of all groups to the turn's batch and queues the callbacks. The core
   * returns only entries that are locally durable (R2), so the callbacks need not wait for this turn's write.
   */
  applyCommitted(duties: readonly { readonly group: Group; readonly ready: Ready }[], batch: Batch): void {
    let tx: OverlayBatch | undefined;
    for (const { group, ready } of duties) {
      if (group.closed || group.installing) continue;
      const { committed, readStates } = ready;
      const last = committed[committed.length - 1];
      if (last !== undefined) {
        tx ??= new OverlayBatch(this.#engine, batch);
        this.applyEntries(group, committed, tx);
        group.core.step({ kind: "applied", index: last.index });
      }
      for (const read of readStates) group.reads.confirm(read.context, read.index);
    }
  }

  /** Applies `entries` to `tx`, along with the group's new applied index. */
  applyEntries(group: Group, entries: readonly Entry[], tx: OverlayBatch): void {
    const takeOver = this.#takeover.forBatch(tx);
    let { conf } = group.log.applied;
    for (const entry of entries) {
      invariant(entry.index === group.log.applied.index + 1, `group ${group.group}: applied out of order`);
      let results: readonly unknown[] = [];
      if (entry.kind === "conf") {
        results = [this.#confChanges.apply(group, entry, tx)];
        conf = group.core.conf;
      } else if (entry.data.length > 0) {
        results = group.machine.apply(entry, tx, takeOver);
        this.#children.write(group, entry, tx);
      }
      group.log.setApplied({ index: entry.index, term: entry.term, conf });
      // The proposer of a removal is notified only once the removed member is no longer needed (R10).
      const settles = entry.kind === "conf" && group.removalBarrier.pending;
      group.proposals.applied(entry, results, settles ? group.removalBarrier : this.#callbacks);
    }
    this.#stats.entriesApplied += entries.length;
    group.machine.checkpoint?.(tx);
    group.log.putApplied(tx);
    group.log.release(Math.min(group.log.applied.index, group.core.acknowledgedByAll));
  }
}
