import type { Core, Refusal } from "#raft/core";
import { pushed } from "#runtime";
import type { CallbackQueue } from "../io/callbacks.ts";
import type { LogStore } from "../log/log-store.ts";
import type { ReadOutcome } from "../types.ts";
import type { ApplyBacklog } from "./apply-backlog.ts";
import type { Members } from "./members.ts";

export type ReadDone = (outcome: ReadOutcome) => void;

interface ReadWaiter {
  readonly done: ReadDone;
  readonly lease: boolean;
  readonly key?: Uint8Array | undefined;
  /** Monotonic ms. */
  readonly deadlineMs: number;
}

/** Reads that share one ReadIndex round. No read may join after the request has been sent (R18). */
interface SentRead {
  waiters: readonly ReadWaiter[];
  /** Time of the first attempt. */
  readonly sentAtMs: number;
  /** Time of the latest attempt. */
  lastAttemptMs: number;
  /** One id per attempt. A response to any of them confirms the reads. */
  readonly contexts: string[];
}

interface ConfirmedRead extends Pick<SentRead, "waiters" | "sentAtMs"> {
  readonly index: number;
}

/** Generates ReadIndex ids from the boot id and a counter, so that no id is ever reused (R18). */
export class ReadIds {
  readonly #boot: string;
  #counter = 0;

  constructor(boot: string) {
    this.#boot = boot;
  }

  next(): string {
    this.#counter += 1;
    return `${this.#boot}:${this.#counter}`;
  }
}

/**
 * The linearizable reads of one group. A read is queued, sent, confirmed at an index, and served once that is
 * applied.
 */
export class Reads {
  readonly #core: Core;
  readonly #log: LogStore;
  readonly #backlog: ApplyBacklog;
  readonly #members: Members;
  readonly #callbacks: CallbackQueue;
  readonly #ids: ReadIds;
  readonly #retryMs: number;
  #queued: ReadWaiter[] = [];
  /** Keyed by the id of each attempt. */
  readonly #sent: Map<string, SentRead> = new Map();
  #confirmed: ConfirmedRead[] = [];
  #confirmedMs: number | undefined;

  constructor(parts: {
    readonly core: Core;
    readonly log: LogStore;
    readonly backlog: ApplyBacklog;
    readonly members: Members;
    readonly callbacks: CallbackQueue;
    readonly ids: ReadIds;
    readonly retryMs: number;
  }) {
    this.#core = parts.core;
    this.#log = parts.log;
    this.#backlog = parts.backlog;
    this.#members = parts.members;
    this.#callbacks = parts.callbacks;
    this.#ids = parts.ids;
    this.#retryMs = parts.retryMs;
  }

  get pending(): boolean {
    return this.hasUnconfirmed || this.#confirmed.length > 0;
  }

  get hasUnconfirmed(): boolean {
    return this.#queued.length > 0 || this.#sent.size > 0;
  }

  /**
   * Local time at which the most recently served ReadIndex was first requested. Staleness is measured from it
   * (R19).
   */
  get confirmedMs(): number | undefined {
    return this.#confirmedMs;
  }

  /** When `retry` must next repeat a request. */
  get retryDueMs(): number {
    let attemptMs = Number.POSITIVE_INFINITY;
    for (const { lastAttemptMs } of this.#sent.values()) attemptMs = Math.min(attemptMs, lastAttemptMs);
    return attemptMs + this.#retryMs;
  }

  add(waiter: ReadWaiter): void {
    this.#queued = pushed(this.#queued, waiter);
  }

  /** Sends one ReadIndex request for all queued reads. Lease reads skip the request during the lease. */
  requestIndex(nowMs: number): void {
    if (this.#queued.length === 0) return;
    let waiters = this.#queued;
    this.#queued = [];
    if (this.#core.leaseHeld(nowMs)) {
      const leased = waiters.filter((waiter) => waiter.lease);
      waiters = waiters.filter((waiter) => !waiter.lease);
      if (leased.length > 0)
        this.#confirmed.push({ waiters: leased, sentAtMs: nowMs, index: this.#core.commit });
    }
    if (waiters.length > 0)
      this.#send({ waiters, sentAtMs: nowMs, lastAttemptMs: nowMs, contexts: [] }, nowMs);
  }

  #send(read: SentRead, nowMs: number): void {
    const context = this.#ids.next();
    const result = this.#core.step({ kind: "readIndex", context, nowMs });
    if (result === "ok") {
      read.lastAttemptMs = nowMs;
      read.contexts.push(context);
      this.#sent.set(context, read);
    } else {
      this.#forget(read);
      this.#reject(read.waiters, result === "ignored" ? "no_leader" : result);
    }
  }

  /** Repeats the requests in flight for a new leader, because the former one has dropped them. */
  resend(nowMs: number): void {
    for (const read of new Set(this.#sent.values())) this.#send(read, nowMs);
  }

  #forget({ contexts }: SentRead): void {
    for (const context of contexts) this.#sent.delete(context);
  }

  #reject(waiters: readonly ReadWaiter[], reason: Refusal): void {
    const { leaderNode } = this.#members;
    const outcome: ReadOutcome = { kind: "refused", reason, leaderNode };
    for (const { done } of waiters) this.#callbacks.add(() => done(outcome));
  }

  /** Records the read index for `context`. The reads then wait until that index is applied. */
  confirm(context: string, index: number): void {
    const sent = this.#sent.get(context);
    if (sent === undefined) return;
    this.#forget(sent);
    this.#confirmed = pushed(this.#confirmed, { waiters: sent.waiters, sentAtMs: sent.sentAtMs, index });
  }

  /** Serves the reads whose index is applied. The state is current as of their request time (R19). */
  serve(): void {
    if (this.#confirmed.length === 0) return;
    const applied = this.#log.applied.index;
    if (this.#backlog.isPostponed) this.#serveUnaffected(applied);
    const due = this.#confirmed.filter((read) => read.index <= applied);
    if (due.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => read.index > applied);
    for (const read of due) {
      this.#confirmedMs = Math.max(this.#confirmedMs ?? 0, read.sentAtMs);
      for (const { done } of read.waiters) this.#callbacks.add(() => done({ kind: "ready" }));
    }
  }

  /** Serves the reads of keys that the postponed entries do not write. They renew no bound on staleness. */
  #serveUnaffected(applied: number): void {
    for (const read of this.#confirmed) {
      if (read.index <= applied) continue;
      const affected: ReadWaiter[] = [];
      for (const waiter of read.waiters) {
        if (waiter.key !== undefined && this.#backlog.leavesUnchanged(waiter.key, read.index))
          this.#callbacks.add(() => waiter.done({ kind: "ready" }));
        else affected.push(waiter);
      }
      read.waiters = affected;
    }
  }

  /**
   * Retries overdue requests under a new id, and fails reads that are past their deadline. Earlier ids stay
   * valid; otherwise no read could succeed while responses take longer than the retry interval (R39).
   * @returns whether a request was overdue
   */
  retry(nowMs: number): boolean {
    if (this.#sent.size === 0 && this.#confirmed.length === 0) return false;
    let isOverdue = false;
    for (const read of new Set(this.#sent.values())) {
      read.waiters = this.#expire(read.waiters, nowMs);
      // A request outlives its reads, or those with short timeouts would never wake a quiesced group (R20).
      if (nowMs - read.lastAttemptMs < this.#retryMs) continue;
      isOverdue = true;
      if (read.waiters.length === 0) this.#forget(read);
      else this.#send(read, nowMs);
    }
    this.#confirmed = this.#confirmed
      .map((read) => ({ ...read, waiters: this.#expire(read.waiters, nowMs) }))
      .filter((read) => read.waiters.length > 0);
    return isOverdue;
  }

  #expire(waiters: readonly ReadWaiter[], nowMs: number): readonly ReadWaiter[] {
    const late = waiters.filter((waiter) => waiter.deadlineMs <= nowMs);
    if (late.length === 0) return waiters;
    for (const { done } of late) this.#callbacks.add(() => done({ kind: "refused", reason: "timeout" }));
    return waiters.filter((waiter) => waiter.deadlineMs > nowMs);
  }

  /** Rejects all pending reads when the replica closes. */
  abandon(reason: "no_replica" | "stopped"): void {
    const waiters = [
      ...this.#queued,
      ...[...new Set(this.#sent.values())].flatMap((read) => read.waiters),
      ...this.#confirmed.flatMap((read) => read.waiters),
    ];
    for (const { done } of waiters) this.#callbacks.add(() => done({ kind: "refused", reason }));
    this.#queued = [];
    this.#sent.clear();
    this.#confirmed = [];
  }
}
