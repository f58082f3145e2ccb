import type { Core, Refusal } from "#raft/core";
import { pushed } from "#runtime";
import type { Answers } from "../io/callbacks.ts";
import type { LogStore } from "../log/log-store.ts";
import type { ReadOutcome } from "../types.ts";
import type { Members } from "./members.ts";

export type ReadDone = (outcome: ReadOutcome) => void;

interface ReadWaiter {
  readonly done: ReadDone;
  readonly lease: boolean;
  /** Monotonic ms. */
  readonly deadlineMs: number;
}

/** Reads that share one ReadIndex round; none joins it once it was asked (R18). */
interface SentRead {
  waiters: readonly ReadWaiter[];
  /** When it was first asked. */
  readonly sentAtMs: number;
  /** When it was last asked. */
  askedAtMs: number;
  /** One for each time it was asked: the answer to any of them will do. */
  readonly contexts: string[];
}

interface ConfirmedRead extends Pick<SentRead, "waiters" | "sentAtMs"> {
  readonly index: number;
}

/** ReadIndex ids: boot id and counter, so that none is ever used twice (R18). */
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

/** Linearizable reads of one group: queued, then asked, then confirmed at an index, then served once that is applied. */
export class Reads {
  readonly #core: Core;
  readonly #log: LogStore;
  readonly #members: Members;
  readonly #answers: Answers;
  readonly #ids: ReadIds;
  readonly #retryMs: number;
  #queued: ReadWaiter[] = [];
  /** By each of its contexts. */
  readonly #sent: Map<string, SentRead> = new Map();
  #confirmed: ConfirmedRead[] = [];
  #confirmedMs: number | undefined;

  constructor(parts: {
    readonly core: Core;
    readonly log: LogStore;
    readonly members: Members;
    readonly answers: Answers;
    readonly ids: ReadIds;
    readonly retryMs: number;
  }) {
    this.#core = parts.core;
    this.#log = parts.log;
    this.#members = parts.members;
    this.#answers = parts.answers;
    this.#ids = parts.ids;
    this.#retryMs = parts.retryMs;
  }

  /** Does anybody wait? */
  get any(): boolean {
    return this.isAsking || this.#confirmed.length > 0;
  }

  get isAsking(): boolean {
    return this.#queued.length > 0 || this.#sent.size > 0;
  }

  /** R19: our own clock when the last answered ReadIndex was asked. */
  get confirmedMs(): number | undefined {
    return this.#confirmedMs;
  }

  add(waiter: ReadWaiter): void {
    this.#queued = pushed(this.#queued, waiter);
  }

  /** Asks one read index for all reads queued in this turn, leased ones first served. */
  ask(nowMs: number): void {
    if (this.#queued.length === 0) return;
    let waiters = this.#queued;
    this.#queued = [];
    if (this.#core.leaseHeld(nowMs)) {
      const leased = waiters.filter((waiter) => waiter.lease);
      waiters = waiters.filter((waiter) => !waiter.lease);
      if (leased.length > 0)
        this.#confirmed.push({ waiters: leased, sentAtMs: nowMs, index: this.#core.commit });
    }
    if (waiters.length > 0) this.#send({ waiters, sentAtMs: nowMs, askedAtMs: nowMs, contexts: [] }, nowMs);
  }

  #send(read: SentRead, nowMs: number): void {
    const context = this.#ids.next();
    const result = this.#core.step({ kind: "readIndex", context, nowMs });
    if (result === "ok") {
      read.askedAtMs = nowMs;
      read.contexts.push(context);
      this.#sent.set(context, read);
    } else {
      this.#forget(read);
      this.#refuse(read.waiters, result === "ignored" ? "no_leader" : result);
    }
  }

  #forget({ contexts }: SentRead): void {
    for (const context of contexts) this.#sent.delete(context);
  }

  #refuse(waiters: readonly ReadWaiter[], reason: Refusal): void {
    const { leaderNode } = this.#members;
    const outcome: ReadOutcome = {
      kind: "refused",
      reason,
      ...(leaderNode === undefined ? {} : { leaderNode }),
    };
    for (const { done } of waiters) this.#answers.add(() => done(outcome));
  }

  /** The core learned a read's index: it waits here until that index is applied. */
  confirm(context: string, index: number): void {
    const sent = this.#sent.get(context);
    if (sent === undefined) return;
    this.#forget(sent);
    this.#confirmed = pushed(this.#confirmed, { waiters: sent.waiters, sentAtMs: sent.sentAtMs, index });
  }

  /** Serves the reads whose index is applied. Their moment is when they were asked (R19). */
  serve(): void {
    if (this.#confirmed.length === 0) return;
    const applied = this.#log.applied.index;
    const due = this.#confirmed.filter((read) => read.index <= applied);
    if (due.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => read.index > applied);
    for (const read of due) {
      this.#confirmedMs = Math.max(this.#confirmedMs ?? 0, read.sentAtMs);
      for (const { done } of read.waiters) this.#answers.add(() => done({ kind: "ready" }));
    }
  }

  /**
   * Asks again, under a new id, what got no answer in time; ends what is past its deadline. The earlier ids stay:
   * where an answer takes longer than the wait for it, none would ever come in time (R39).
   */
  retry(nowMs: number): void {
    if (this.#sent.size === 0 && this.#confirmed.length === 0) return;
    for (const read of new Set(this.#sent.values())) {
      read.waiters = this.#expire(read.waiters, nowMs);
      if (read.waiters.length === 0) this.#forget(read);
      else if (nowMs - read.askedAtMs >= this.#retryMs) this.#send(read, nowMs);
    }
    if (this.#confirmed.length === 0) return;
    this.#confirmed = this.#confirmed
      .map((read) => ({ ...read, waiters: this.#expire(read.waiters, nowMs) }))
      .filter((read) => read.waiters.length > 0);
  }

  #expire(waiters: readonly ReadWaiter[], nowMs: number): readonly ReadWaiter[] {
    const late = waiters.filter((waiter) => waiter.deadlineMs <= nowMs);
    if (late.length === 0) return waiters;
    for (const { done } of late) this.#answers.add(() => done({ kind: "refused", reason: "timeout" }));
    return waiters.filter((waiter) => waiter.deadlineMs > nowMs);
  }

  /** The replica closes. */
  abandon(reason: "no_replica" | "stopped"): void {
    const waiters = [
      ...this.#queued,
      ...[...new Set(this.#sent.values())].flatMap((read) => read.waiters),
      ...this.#confirmed.flatMap((read) => read.waiters),
    ];
    for (const { done } of waiters) this.#answers.add(() => done({ kind: "refused", reason }));
    this.#queued = [];
    this.#sent.clear();
    this.#confirmed = [];
  }
}
