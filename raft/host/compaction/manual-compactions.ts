import type { Batch } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Answers } from "../io/callbacks.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { heldBack } from "./compaction.ts";

export type CompactDone = (compacted: boolean) => void;

interface Asked {
  /** The applied index at the latest request. The core has advanced past it by the turn that compacts. */
  to: number;
  readonly done: CompactDone[];
}

/**
 * Compactions requested through `Host.compact`, regardless of log size. Each log is compacted to the index that was
 * applied at the time of the request, as far as R9 allows, one slice per turn (R13). Only turns write to logs;
 * otherwise an older truncated-state row could overwrite a newer one.
 */
export class AskedCompactions {
  readonly #limits: HostLimits;
  readonly #liveness: Liveness;
  readonly #agenda: Agenda;
  readonly #answers: Answers;
  readonly #asked = new Map<Group, Asked>();

  constructor(parts: {
    readonly limits: HostLimits;
    readonly liveness: Liveness;
    readonly agenda: Agenda;
    readonly answers: Answers;
  }) {
    this.#limits = parts.limits;
    this.#liveness = parts.liveness;
    this.#agenda = parts.agenda;
    this.#answers = parts.answers;
  }

  get pending(): boolean {
    return this.#asked.size > 0;
  }

  ask(group: Group, done: CompactDone): void {
    const asked = this.#asked.get(group) ?? { to: 0, done: [] };
    asked.to = group.log.applied.index;
    asked.done.push(done);
    this.#asked.set(group, asked);
    this.#agenda.schedule();
  }

  /** Adds one slice of each compaction to the turn's batch. Callbacks run after the engine has accepted the batch. */
  collect(batch: Batch): void {
    for (const [group, { to, done }] of this.#asked) {
      if (group.closed || group.installing) {
        this.#asked.delete(group);
        this.#answer(done, false);
        continue;
      }
      const target = heldBack(group, to, this.#limits, this.#liveness);
      if (group.log.compact(batch, target, this.#limits.sliceRows) < target) continue;
      this.#asked.delete(group);
      this.#answer(done, true);
    }
  }

  /** Fails all pending requests when the host stops. */
  abandon(): void {
    for (const { done } of this.#asked.values()) this.#answer(done, false);
    this.#asked.clear();
  }

  #answer(done: readonly CompactDone[], compacted: boolean): void {
    for (const tell of done) this.#answers.add(() => tell(compacted));
  }
}
