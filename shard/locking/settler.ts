import type { GroupId, SettleCommand, TxnResolver } from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { StoredCommit } from "../transactions/rows.ts";
import type { Part } from "../transactions/transaction-state.ts";
import type { LockTiming } from "./holder.ts";
import type { LockStats } from "./stats.ts";

const pollEveryMs = 250;
/**
 * How long after the first poll that finds it an item is left to its coordinator. A commit record holds no
 * lock. If it were settled as early as a part, an overloaded cluster would finish most transactions twice.
 */
const graceMs = { parts: 750, commits: 4_000 } as const;
/** The least grace period on slow links. A live coordinator finishes its parts within this time (R144). */
const graceRoundTrips = 5;
/** Limit of the parts, and of the commit records, that the node settles at once. */
const inFlightMax = 1_024;

/** Proposes a command in a shard led here. `done` receives false if it may not have been applied. */
export type SettleLog = (group: GroupId, command: SettleCommand, done: (isApplied: boolean) => void) => void;

/** A part or commit record whose grace period has ended. */
interface DueItem {
  readonly group: GroupId;
  readonly item: Part | StoredCommit;
  readonly dueMs: number;
}

/**
 * Completes the transactions of failed coordinators, for all shards that this node leads. It resolves old
 * parts at their homes, and finishes the parts of old commit records. Its timer affects only liveness:
 * `abortedThrough` keeps a slow coordinator from contradicting it (R47). There is no timer while no such
 * shard has a transaction.
 */
export class Settler {
  readonly #timing: LockTiming;
  readonly #clock: Clock;
  readonly #log: SettleLog;
  readonly #stats: LockStats;
  readonly #isLed: (machine: ShardStateMachine) => boolean;
  readonly #active = new Set<ShardStateMachine>();
  /** When each part or record is due, on the monotonic clock. Infinite while it is being settled. */
  readonly #dueMs = new WeakMap<Part | StoredCommit, number>();
  /**
   * The settlements in flight. The two kinds are counted apart, so that commit records with an unavailable
   * participant cannot delay the release of locks.
   */
  readonly #inFlight = { parts: 0, commits: 0 };
  readonly #timer: EarliestTimer;
  /** Sends the settler's requests to other shards. Nothing is settled until the node has set it. */
  resolver: TxnResolver | undefined;

  constructor(
    timing: LockTiming,
    log: SettleLog,
    stats: LockStats,
    isLed: (machine: ShardStateMachine) => boolean,
  ) {
    this.#timing = timing;
    this.#clock = timing.clock;
    this.#log = log;
    this.#stats = stats;
    this.#isLed = isLed;
    this.#timer = new EarliestTimer(timing.clock, () => this.#poll());
  }

  close(): void {
    this.#timer.close();
  }

  /** Called when the shard's transactions or its leader have changed. */
  changed(machine: ShardStateMachine): void {
    if (!machine.leadership.isLeader || machine.transactions.isSettled) return;
    this.#active.add(machine);
    this.#timer.schedule(pollEveryMs);
  }

  #poll(): void {
    for (const machine of this.#active)
      if (!this.#isLed(machine) || machine.transactions.isSettled) this.#active.delete(machine);
    const { resolver } = this;
    if (resolver !== undefined) for (const due of this.#dueItems()) this.#settle(due, resolver);
    if (this.#active.size > 0) this.#timer.schedule(pollEveryMs);
  }

  /**
   * Starts the grace period of new items, and returns the due ones in the order in which they became due. An
   * item that has failed thus follows all that have waited, so an unavailable shard cannot starve the others.
   */
  #dueItems(): DueItem[] {
    const nowMs = this.#clock.nowMs();
    const graceMsMin = graceRoundTrips * this.#timing.roundTripMs();
    const due: DueItem[] = [];
    for (const { group, transactions, frozen } of this.#active) {
      if (frozen !== undefined) continue;
      for (const item of [...transactions.locks.holders, ...transactions.commits.values()]) {
        const dueMs = this.#dueMs.get(item);
        if (dueMs === undefined) this.#dueMs.set(item, nowMs + Math.max(graceMs[kindOf(item)], graceMsMin));
        else if (dueMs <= nowMs) due.push({ group, item, dueMs });
      }
    }
    return due.sort((a, b) => a.dueMs - b.dueMs);
  }

  #settle({ group, item }: DueItem, resolver: TxnResolver): void {
    const kind = kindOf(item);
    if (this.#inFlight[kind] >= inFlightMax) return;
    this.#dueMs.set(item, Number.POSITIVE_INFINITY);
    this.#inFlight[kind] += 1;
    const end = (isSettled: boolean): void => {
      this.#inFlight[kind] -= 1;
      this.#dueMs.set(item, this.#clock.nowMs());
      if (isSettled) this.#stats.settled += 1;
    };
    inquire(resolver, item, (command) =>
      command === undefined ? end(false) : this.#log(group, command, end),
    );
  }
}

function kindOf(item: Part | StoredCommit): "parts" | "commits" {
  return "prepare" in item ? "parts" : "commits";
}

/** Finds the command that settles the item. `then` receives undefined if the item has to be tried again. */
function inquire(
  resolver: TxnResolver,
  item: Part | StoredCommit,
  then: (command: SettleCommand | undefined) => void,
): void {
  const { txnId, key } = item;
  if ("prepare" in item)
    resolver.resolve(item.prepare, (resolution) =>
      then(resolution && { ...resolution, kind: "finish", txnId, key }),
    );
  else resolver.finishParts(item, (areFinished) => then(areFinished ? { kind: "forget", txnId } : undefined));
}
