import type { NodeId, ReplicaId } from "#proto";
import { isQuorum, type Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Outbox } from "../io/outbox.ts";
import type { Liveness } from "../liveness/liveness.ts";

/** How long a follower has to apply a split, measured from the core's first try to send it a snapshot. */
const graceMs = 1_000;
/** The delay after a failed snapshot doubles between these bounds. */
const backoffMsMin = 250;
const backoffMsMax = 8_000;
/** The longest backoff while the group cannot commit without the follower. */
const urgentBackoffMs = 500;
/** A failure this long after the previous one starts again at the shortest delay. */
const forgottenMs = 2 * backoffMsMax;
const probeEveryMs = { split: 50, failure: 250 };

interface Delay {
  readonly cause: keyof typeof probeEveryMs;
  readonly forMs: number;
  sinceMs: number | undefined;
}

interface SnapshotDelaysParts {
  readonly outbox: Outbox;
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
  readonly clock: Clock;
  readonly failStop: FailStop;
  /** Called when a delay ends, so that the core requests the snapshot again. */
  readonly ended: (group: Group, to: ReplicaId) => void;
  /** Ends the stream to a follower that has applied the split just before it began. */
  readonly abort: (group: Group, to: ReplicaId) => void;
}

/**
 * Delays the snapshots that a follower would probably reject: those of a split's new child, and those after a
 * failure. A follower rejects a child's snapshot until its replica of the parent has passed the split (R5),
 * which can take minutes. If it applies the split, it needs only the child's log. This class therefore probes
 * it at the start of the log, because the core sends no appends to a follower that waits for a snapshot.
 */
export class SnapshotDelays {
  readonly #parts: SnapshotDelaysParts;
  readonly #delays: WeakMap<Group, Map<ReplicaId, Delay>> = new WeakMap();

  constructor(parts: SnapshotDelaysParts) {
    this.#parts = parts;
  }

  /** Registers a child that a split created here. Its other members are expected to apply the same split. */
  expect(group: Group): void {
    const delays = new Map<ReplicaId, Delay>();
    for (const to of group.members.all())
      delays.set(to, { cause: "split", forMs: graceMs, sinceMs: undefined });
    this.#delays.set(group, delays);
  }

  noteFailure(group: Group, to: ReplicaId): void {
    const sinceMs = this.#parts.clock.nowMs();
    const delays = this.#delays.get(group) ?? new Map<ReplicaId, Delay>();
    for (const [replica, delay] of delays)
      if (sinceMs - (delay.sinceMs ?? sinceMs) > forgottenMs) delays.delete(replica);
    const before = delays.get(to);
    const forMs = before?.cause === "failure" ? Math.min(2 * before.forMs, backoffMsMax) : backoffMsMin;
    this.#delays.set(group, delays.set(to, { cause: "failure", forMs, sinceMs }));
  }

  /** Whether the core's snapshot message must be delayed. */
  delays(group: Group, node: NodeId, { to, term }: Message): boolean {
    const delay = this.#delays.get(group)?.get(to);
    if (delay === undefined || group.core.term !== term) return false;
    delay.sinceMs ??= this.#parts.clock.nowMs();
    this.#probe(group, node, to, delay);
    return !this.#hasEnded(group, delay);
  }

  #hasEnded(group: Group, { cause, forMs, sinceMs = 0 }: Delay): boolean {
    const waitedMs = this.#parts.clock.nowMs() - sinceMs;
    if (waitedMs >= forMs) return true;
    return cause === "failure" && waitedMs >= urgentBackoffMs && !this.#canCommit(group);
  }

  #canCommit({ conf, progress, members }: Group): boolean {
    const takesEntries = (id: ReplicaId): boolean =>
      progress.get(id)?.state !== "Snapshot" && this.#parts.liveness.isLive(members.nodeOf(id));
    return isQuorum(conf.voters, conf.outgoing, takesEntries);
  }

  #probe(group: Group, node: NodeId, to: ReplicaId, delay: Delay): void {
    const { core, log } = group;
    const { term } = core;
    const index = log.firstIndex() - 1;
    const logTerm = log.term(index);
    if (logTerm === undefined) return;
    const head = { kind: "append", from: group.replica, to, term, index, logTerm } as const;
    this.#parts.outbox.add(node, group.group, { ...head, entries: [], commit: Math.min(index, core.commit) });
    this.#parts.scheduler.schedule();
    this.#parts.clock.after(probeEveryMs[delay.cause], () => {
      if (this.#parts.failStop.stopped || group.closed || core.role !== "leader" || core.term !== term)
        return;
      const state = group.progress.get(to)?.state;
      const isSending = group.outgoing.has(to);
      if (state === "Replicate" && isSending) this.#parts.abort(group, to);
      if (state !== "Snapshot" || this.#delays.get(group)?.get(to) !== delay) return;
      if (!isSending && this.#hasEnded(group, delay)) this.#parts.ended(group, to);
      else this.#probe(group, node, to, delay);
    });
  }
}
