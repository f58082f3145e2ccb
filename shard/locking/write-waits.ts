import {
  commandAttempt,
  commandKey,
  commandKeyspace,
  type DecodedWrite,
  type LockHolder,
  operationTags,
  type WriteResult,
} from "#proto";
import { type Cancel, type Clock, invariant, type StepLimits, StepTimeout } from "#runtime";
import type { Engine } from "#storage";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { hashOfKey } from "../dedup/sessions/page.ts";
import { type Access, accessOf } from "../transactions/access.ts";
import type { Footprint } from "../transactions/footprint.ts";
import { holderOf, type LockTiming, stalledMs } from "./holder.ts";
import { type Contender, LockQueue, type Ruling } from "./lock-queue.ts";
import type { LockStats } from "./stats.ts";

/** Limits of the commands that wait for locks: in one shard, and on the node. */
const waitersMax = 4_096;
const waitingBytesMax = 64 * 2 ** 20;
/** How long a split or a freeze keeps new prepares out. Placement repeats the order. */
const drainLimits: StepLimits = { name: "the wait for transactions", firstMs: 500, maxMs: 10_000 };
/** How long a scan keeps new prepares out, so that a part whose home fails cannot block the whole range. */
export const reserveMsMax = 2_000;

/** A validated command at the leader. Exactly one of its methods is called, once. */
export interface ContendingWrite {
  readonly command: Uint8Array;
  /** How long the command may wait for locks. */
  readonly timeoutMs: number;
  /**
   * Proposes the command; after a wait, it is validated again first.
   * @param done - must be called when the command has an outcome or was rejected
   */
  propose(hasWaited: boolean, done?: () => void): void;
  reject(result: WriteResult): void;
}

interface Waiter extends Contender {
  readonly write: ContendingWrite;
  /** The start and the timer of the command's wait, if it had to wait. */
  wait?: { readonly sinceMs: number; readonly cancel: Cancel };
}

/** Holds back the writes that would meet a lock, before the log, for all shards that this node leads. */
export class WriteWaits {
  readonly #timing: LockTiming;
  readonly #clock: Clock;
  readonly #rows: Pick<Engine, "get" | "fetches">;
  readonly #stats: LockStats;
  readonly #queues = new Map<ShardStateMachine, LockQueue<Waiter>>();
  readonly #changed = new Set<LockQueue<Waiter>>();
  readonly #isLed: (machine: ShardStateMachine) => boolean;
  readonly #drainTimeouts = new WeakMap<ShardStateMachine, StepTimeout>();
  #waitingBytes = 0;

  constructor(
    timing: LockTiming,
    rows: Pick<Engine, "get" | "fetches">,
    stats: LockStats,
    isLed: (machine: ShardStateMachine) => boolean,
  ) {
    this.#timing = timing;
    this.#clock = timing.clock;
    this.#rows = rows;
    this.#stats = stats;
    this.#isLed = isLed;
  }

  /** False if the command can be proposed without `enter`. Every write calls this. */
  concerns(machine: ShardStateMachine, command: Uint8Array): boolean {
    if (machine.transactions.locks.size > 0 || command[0] === operationTags.step) return true;
    return this.#queues.size > 0 && this.#queues.has(machine);
  }

  /** @param decoded - the content of the write's command. A waiter keeps only its `Access`. */
  enter(machine: ShardStateMachine, write: ContendingWrite, decoded: DecodedWrite): void {
    const waiter = this.#waiterOf(write, decoded);
    if (waiter === undefined) return write.propose(false);
    const queue = this.#queueOf(machine);
    const ruling = queue.rule(waiter);
    // A retry of an applied command only fetches the recorded result.
    if (ruling !== "run" && isRecorded(machine, write.command)) write.propose(false);
    else if (ruling === "wait") this.#wait(queue, waiter);
    else this.#act(queue, waiter, ruling);
    this.#dropIfIdle(queue);
  }

  /** Runs `then` once the shard has no parts, or when waiting for that has become pointless. */
  drain(machine: ShardStateMachine, then: () => void): void {
    const queue = this.#queueOf(machine);
    // Draining would only delay other transactions.
    if (queue.isDrained || this.stalledHolder(machine) !== undefined) {
      this.#dropIfIdle(queue);
      return then();
    }
    const attempt = this.#drainTimeouts
      .getOrInsertComputed(machine, () => new StepTimeout(this.#clock, drainLimits))
      .begin();
    const end = (): void => {
      cancel();
      attempt.end(queue.isDrained);
      queue.drains.delete(end);
      then();
      this.changed(machine);
    };
    const cancel = this.#clock.after(attempt.limitMs, end);
    queue.drains.add(end);
  }

  /**
   * Keeps new prepares out for a snapshot's barrier, until the returned function is called (R54).
   * @param onKeptOut - runs whenever a prepare waits or is rejected meanwhile
   * @param then - runs once, as soon as the shard has no parts or has another leader
   */
  exclude(machine: ShardStateMachine, onKeptOut: () => void, then: () => void): Cancel {
    const queue = this.#queueOf(machine);
    let isNotified = false;
    const notify = (): void => {
      if (isNotified) return;
      isNotified = true;
      then();
    };
    queue.drains.add(notify);
    queue.onKeptOut.add(onKeptOut);
    if (queue.isDrained) notify();
    return () => {
      queue.drains.delete(notify);
      queue.onKeptOut.delete(onKeptOut);
      this.changed(machine);
    };
  }

  /**
   * Keeps out the prepares that write in a scan's range, until the returned function is called or
   * `reserveMsMax` has passed (R68). Those that are older than every part still pass, so scans cannot starve
   * a transaction. The scan takes its age from the parts, because the clocks of their routers may lag behind
   * this node's.
   */
  reserve(machine: ShardStateMachine, footprint: Footprint): Cancel {
    let priority = Number.POSITIVE_INFINITY;
    for (const part of machine.transactions.locks.holders) priority = Math.min(priority, part.priority);
    const queue = this.#queueOf(machine);
    const scan = { txnId: "", priority, footprint, expiresMs: Number.POSITIVE_INFINITY };
    const release = (): void => {
      cancel();
      // The scan also calls this after its reservation has lapsed.
      if (queue.reserved.holders.has(scan)) queue.reserved.remove(scan);
      this.changed(machine);
    };
    const cancel = this.#clock.after(reserveMsMax, release);
    queue.reserved.add(scan);
    return release;
  }

  /** Describes a part of the shard that waits for an unresponsive home, if there is one. */
  stalledHolder({ transactions }: ShardStateMachine): LockHolder | undefined {
    for (const part of transactions.locks.holders) {
      const holder = holderOf(part, this.#timing);
      if (holder.isStalled) return holder;
    }
    return undefined;
  }

  /** Describes a transaction whose lock is in the way of a command, if there is one. */
  holderAgainst({ transactions, watermarkMs }: ShardStateMachine, access: Access): LockHolder | undefined {
    const part = transactions.locks.conflict(
      access.footprint,
      watermarkMs,
      ({ txnId }) => txnId !== access.txnId,
    );
    return part && holderOf(part, this.#timing);
  }

  /** Reconsiders the shard's waiters after this turn. Called when its locks or its leader have changed. */
  changed(machine: ShardStateMachine): void {
    const queue = this.#queues.get(machine);
    if (queue === undefined) return;
    this.#dropIfIdle(queue);
    if (queue.waiting.size === 0 && queue.drains.size === 0) return;
    if (this.#changed.size === 0) this.#clock.soon(() => this.#serveChanged());
    this.#changed.add(queue);
  }

  #serveChanged(): void {
    const queues = [...this.#changed];
    this.#changed.clear();
    for (const queue of queues) {
      const { machine } = queue;
      // Without leadership, every waiter is released, and its validation redirects it.
      const isLed = this.#isLed(machine);
      if (queue.isDrained || !isLed) for (const end of [...queue.drains]) end();
      for (const waiter of queue.inOrder()) {
        const ruling = isLed ? queue.rule(waiter) : "fail";
        if (ruling !== "wait") this.#act(queue, waiter, ruling);
      }
      this.#dropIfIdle(queue);
    }
  }

  /** Drops an idle queue. If it was dropped earlier, its shard may have a new queue, which stays. */
  #dropIfIdle(queue: LockQueue<Waiter>): void {
    if (queue.isIdle && this.#queues.get(queue.machine) === queue) this.#queues.delete(queue.machine);
  }

  #wait(queue: LockQueue<Waiter>, waiter: Waiter): void {
    const { write } = waiter;
    if (write.timeoutMs <= 0 || this.#isStalled(queue, waiter)) return this.#act(queue, waiter, "die");
    if (queue.waiting.size >= waitersMax || this.#waitingBytes >= waitingBytesMax)
      return write.reject({
        kind: "too_busy",
        rejectedBy: "lock_waits",
        detail: "too many writes are waiting for locks",
      });
    waiter.wait = { sinceMs: this.#clock.nowMs(), cancel: this.#giveUpLater(queue, waiter, write.timeoutMs) };
    queue.waiting.add(waiter);
    this.#waitingBytes += write.command.length;
    this.#stats.waits += 1;
  }

  /** Ends a wait after `leftMs`, or once the lock has turned out to be stalled. */
  #giveUpLater(queue: LockQueue<Waiter>, waiter: Waiter, leftMs: number): Cancel {
    let cancel = this.#clock.after(Math.min(leftMs, stalledMs), () => {
      if (leftMs > stalledMs && !this.#isStalled(queue, waiter)) {
        cancel = this.#giveUpLater(queue, waiter, leftMs - stalledMs);
        return;
      }
      this.#act(queue, waiter, "die");
      this.changed(queue.machine);
    });
    return () => cancel();
  }

  /** Such a lock may last as long as an outage, so the write waits in its router instead (R111). */
  #isStalled({ machine }: LockQueue<Waiter>, waiter: Waiter): boolean {
    return this.holderAgainst(machine, waiter)?.isStalled === true;
  }

  /**
   * A command that gives up goes through the log, where `locked` is recorded against its duplicates (R51). A
   * prepare is rejected here instead, because it would overtake the waiters. A duplicate of it can only leave
   * a part that is resolved as aborted (R49).
   */
  #act(queue: LockQueue<Waiter>, waiter: Waiter, ruling: Exclude<Ruling, "wait">): void {
    const { write, wait, isPrepare } = waiter;
    if (wait !== undefined) {
      wait.cancel();
      queue.waiting.remove(waiter);
      this.#waitingBytes -= write.command.length;
      this.#stats.waitedMs += this.#clock.nowMs() - wait.sinceMs;
    }
    if (!isPrepare || ruling === "fail") return write.propose(wait !== undefined);
    if (ruling === "die") {
      this.#stats.conflicts += 1;
      const holder = this.holderAgainst(queue.machine, waiter);
      return write.reject({ kind: "locked", revision: queue.machine.clockMicros, holder });
    }
    invariant(queue.drains.size === 0, "no prepare is proposed while the shard drains (R53, R54)");
    queue.proposed.add(waiter);
    write.propose(wait !== undefined, () => {
      queue.proposed.remove(waiter);
      this.changed(queue.machine);
    });
  }

  #queueOf(machine: ShardStateMachine): LockQueue<Waiter> {
    return this.#queues.getOrInsertComputed(machine, () => new LockQueue<Waiter>(machine, this.#rows));
  }

  #waiterOf(write: ContendingWrite, decoded: DecodedWrite): Waiter | undefined {
    const access = accessOf(decoded);
    if (access === undefined) return undefined;
    const { step } = decoded;
    const { txnId, keyspace, footprint, decisive } = access;
    return {
      txnId,
      keyspace,
      footprint,
      decisive,
      write,
      priority: step !== undefined && "priority" in step ? step.priority : this.#clock.wallMicros(),
      expiresMs: Number.POSITIVE_INFINITY,
      isPrepare: step?.kind === "prepare",
      holdsLocks: step?.kind === "prepare" ? !step.isSole : step?.kind === "decide" && step.parts.length > 0,
    };
  }
}

function isRecorded({ routerSessions }: ShardStateMachine, command: Uint8Array): boolean {
  const keyHash = hashOfKey(commandKeyspace(command), commandKey(command));
  return routerSessions.find(commandAttempt(command), keyHash) !== undefined;
}
