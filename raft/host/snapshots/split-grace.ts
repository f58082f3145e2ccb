import type { NodeId, ReplicaId } from "#proto";
import type { Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Outbox } from "../io/outbox.ts";

/** How long a follower has to apply the split, measured from the core's first try to send it a snapshot. */
const graceMs = 1_000;
const probeEveryMs = 50;

interface SplitGraceParts {
  readonly outbox: Outbox;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly failStop: FailStop;
  /** Called when the grace period expires, so that the core requests the snapshot again. */
  readonly finished: (group: Group, to: ReplicaId) => void;
}

/**
 * Delays snapshots from the leader of a split's child to followers that have not applied the split yet.
 * Applying it gives them the same state, and until then they would reject the snapshot (R5). Meanwhile this
 * class probes them at the start of the log, because the core sends no appends to a follower that is waiting
 * for a snapshot.
 */
export class SplitGrace {
  readonly #parts: SplitGraceParts;
  /** For each local child, its other initial members and when the grace period of each started. */
  readonly #awaited: WeakMap<Group, Map<ReplicaId, number | undefined>> = new WeakMap();

  constructor(parts: SplitGraceParts) {
    this.#parts = parts;
  }

  /** Registers a child that a split created here. Its other members are expected to apply the same split. */
  expect(group: Group): void {
    const others = [...group.members.all()].filter((member) => member !== group.replica);
    this.#awaited.set(group, new Map(others.map((member) => [member, undefined])));
  }

  /** Whether the core's snapshot message must be delayed. */
  delays(group: Group, node: NodeId, { to, term }: Message): boolean {
    const awaited = this.#awaited.get(group);
    if (awaited?.has(to) !== true || group.core.term !== term) return false;
    const nowMs = this.#parts.clock.nowMs();
    const sinceMs = awaited.get(to) ?? nowMs;
    awaited.set(to, sinceMs);
    if (nowMs - sinceMs < graceMs) this.#probe(group, node, to, sinceMs + graceMs);
    else awaited.delete(to);
    return awaited.has(to);
  }

  #probe(group: Group, node: NodeId, to: ReplicaId, endMs: number): void {
    const { core, log } = group;
    const { term } = core;
    const index = log.firstIndex() - 1;
    const logTerm = log.term(index);
    if (logTerm === undefined) return;
    const head = { kind: "append", from: group.replica, to, term, index, logTerm } as const;
    this.#parts.outbox.add(node, group.group, { ...head, entries: [], commit: Math.min(index, core.commit) });
    this.#parts.scheduler.schedule();
    this.#parts.clock.after(probeEveryMs, () => {
      if (this.#parts.failStop.stopped || group.closed || core.role !== "leader" || core.term !== term)
        return;
      if (group.progress.get(to)?.state !== "Snapshot") return;
      if (this.#parts.clock.nowMs() < endMs) this.#probe(group, node, to, endMs);
      else this.#parts.finished(group, to);
    });
  }
}
