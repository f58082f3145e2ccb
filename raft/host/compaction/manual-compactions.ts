import type { Batch } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { clampTarget } from "./compaction.ts";

export type CompactDone = (compacted: boolean) => void;

interface PendingCompaction {
  /**
   * At most the applied index at the latest request. The core has advanced past it by the turn that compacts.
   */
  to: number;
  readonly done: CompactDone[];
}

interface ManualCompactionsParts {
  readonly limits: HostLimits;
  readonly liveness: Liveness;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
}

/**
 * Compactions requested through `Host.compact`, regardless of log size. Each log is compacted to the index
 * that was applied at the time of the request, as far as R9 allows, one slice per turn (R13). Only turns
 * write to logs; otherwise an older truncated-state row could overwrite a newer one.
 */
export class ManualCompactions {
  readonly #parts: ManualCompactionsParts;
  readonly #requests = new Map<Group, PendingCompaction>();

  constructor(parts: ManualCompactionsParts) {
    this.#parts = parts;
  }

  get pending(): boolean {
    return this.#requests.size > 0;
  }

  request(group: Group, done: CompactDone, to: number = group.log.applied.index): void {
    const request = this.#requests.getOrInsert(group, { to: 0, done: [] });
    request.to = Math.max(request.to, to);
    request.done.push(done);
    this.#parts.scheduler.schedule();
  }

  /**
   * Notes the applied indexes, and returns a function that compacts up to them. The caller leaves enough time
   * in between for live replicas to receive those entries. While a node is suspected, only entries that all
   * members are known to have are compacted, or it would need a snapshot of every group.
   */
  prepareAll(groups: Iterable<Group>): (done: () => void) => void {
    const noted = [...groups].map((group) => ({ group, applied: group.log.applied.index }));
    // One group at a time, which bounds the work of a turn (R13).
    const run = (done: () => void): void => {
      for (let next = noted.pop(); next !== undefined; next = noted.pop()) {
        const { group, applied } = next;
        if (group.closed || group.installing) continue;
        const to = this.#parts.liveness.anySuspected
          ? Math.min(applied, group.logAge.replicatedIndex)
          : applied;
        if (to >= group.log.firstIndex()) return this.request(group, () => run(done), to);
      }
      done();
    };
    return run;
  }

  /** Adds one slice of each compaction to the turn's batch. Callbacks run once the engine accepts it. */
  collect(batch: Batch): void {
    for (const [group, { to, done }] of this.#requests) {
      if (group.closed || group.installing) {
        this.#requests.delete(group);
        this.#complete(done, false);
        continue;
      }
      const target = clampTarget(group, to, this.#parts.limits, this.#parts.liveness);
      if (group.log.compact(batch, target, this.#parts.limits.sliceRows) < target) continue;
      this.#requests.delete(group);
      this.#complete(done, true);
    }
  }

  /** Fails all pending requests when the host stops. */
  abandon(): void {
    for (const { done } of this.#requests.values()) this.#complete(done, false);
    this.#requests.clear();
  }

  #complete(done: readonly CompactDone[], compacted: boolean): void {
    for (const callback of done) this.#parts.callbacks.add(() => callback(compacted));
  }
}
