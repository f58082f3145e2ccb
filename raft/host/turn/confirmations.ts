import type { Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { Transport } from "#transport";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { FailStop } from "../io/fail-stop.ts";
import type { Outbox } from "../io/outbox.ts";
import type { Quiescing } from "../liveness/quiescing.ts";
import type { Deferral } from "./deferral.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { Ticks } from "./ticks.ts";

interface ConfirmationsParts {
  readonly clock: Clock;
  readonly transport: Transport;
  readonly failStop: FailStop;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
  readonly outbox: Outbox;
  readonly quiescing: Quiescing;
  readonly deferral: Deferral;
  readonly dispatcher: Dispatcher;
  readonly ticks: Ticks;
}

/** Whether a message is a step of ReadIndex. A heartbeat is one if it carries the number of a read batch. */
export function confirmsReads({ kind, context }: Message): boolean {
  if (kind === "heartbeat" || kind === "heartbeatResponse") return context !== undefined;
  return kind === "readIndex" || kind === "readIndexResponse";
}

/**
 * Confirms and serves linearizable reads without turns (ADR 145). The core still decides each step (R18), but
 * a step writes and applies nothing, so its Ready is completed as the transport flushes. The reads that one
 * socket poll has brought share their messages, and those share the packets of that flush.
 */
export class Confirmations {
  readonly #parts: ConfirmationsParts;
  /** Schedules a flush of the transport, which takes the next step for the scheduler's queued groups. */
  readonly schedule: () => void;

  constructor(parts: ConfirmationsParts) {
    this.#parts = parts;
    this.schedule = parts.transport.onFlush(() => {
      if (parts.scheduler.anyConfirming) parts.failStop.guarded(this.#run);
    });
  }

  readonly #run = (): void => {
    const { clock, scheduler, callbacks, failStop, deferral, outbox } = this.#parts;
    // A callback may make another read.
    while (scheduler.anyConfirming) {
      const nowMs = clock.nowMs();
      for (const group of scheduler.takeConfirming()) this.#step(group, nowMs);
      callbacks.flush();
      if (failStop.stopped) return;
    }
    deferral.sendDue(false);
    outbox.flush();
    if (scheduler.anyDue) scheduler.schedule();
  };

  #step(group: Group, nowMs: number): void {
    if (group.closed || group.installing) return;
    const { scheduler, dispatcher, quiescing, ticks } = this.#parts;
    const { core, reads } = group;
    reads.requestIndex(nowMs);
    // A heartbeat can bring a commit index or a term, and a response can end a leadership.
    if (core.needsStorage() || group.leadership.hasChanged(core)) return scheduler.enqueue(group);
    if (core.hasReady()) {
      const { sendNow, readStates } = core.takeReady();
      dispatcher.sendNow(group, sendNow, false);
      for (const { context, index } of readStates) reads.confirm(context, index);
    }
    reads.serve();
    quiescing.settle(group);
    ticks.settle(group);
  }
}
