import type { GroupId, PastTime, ReadRejection } from "#proto";
import type { GroupHost } from "#raft/host";
import type { Clock } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import type { Window } from "../../versions/listing.ts";
import type { LocalShards } from "../replicas/local-shards.ts";
import { notLeader } from "../replicas/not-leader.ts";

/** Proposes a no-op. `done` receives the shard's clock after it, or undefined if it may not be applied. */
export type ProposeFloor = (
  group: GroupId,
  floorMicros: number | undefined,
  done: (clockMicros: number | undefined) => void,
) => void;

interface Waiter {
  readonly past: PastTime;
  readonly done: (rejection: ReadRejection | undefined) => void;
}

/** Brings a shard's clock to the time of a read, so that every later change has a later time (R76). */
export class PastReads {
  readonly #host: Pick<GroupHost, "view">;
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #propose: ProposeFloor;
  /** The shards with a no-op in flight, and the reads that have arrived since. They share the next one. */
  readonly #waiting = new Map<ShardStateMachine, Waiter[]>();

  constructor(host: Pick<GroupHost, "view">, shards: LocalShards, clock: Clock, propose: ProposeFloor) {
    this.#host = host;
    this.#shards = shards;
    this.#clock = clock;
    this.#propose = propose;
  }

  /** Whether the replica has applied every entry up to the time. Prepared parts may still precede it. */
  hasReached(machine: ShardStateMachine, { micros }: PastTime): boolean {
    return machine.clockMicros >= micros && this.#shards.hasRows(machine, this.#host);
  }

  /** The start of the shard's window: every later change has a version (R77). */
  earliestMicros({ versions, clockMicros }: ShardStateMachine): number {
    return versions.isActive ? versions.earliestMicros(this.#clock.wallMicros()) : clockMicros;
  }

  windowOf(machine: ShardStateMachine): Window {
    const { versions, clockMicros } = machine;
    const isNearLimit = versions.isNearLimit(this.#clock.wallMicros());
    return { earliestMicros: this.earliestMicros(machine), clockMicros, isNearLimit };
  }

  /**
   * Advances the clock of a shard that is led here, but never beyond a time that some clock has reached
   * (R25). Without a rejection, the caller checks again.
   */
  advance(machine: ShardStateMachine, past: PastTime, done: Waiter["done"]): void {
    const { isLeader, leaderNode } = machine.leadership;
    if (!this.#shards.hasRows(machine, this.#host)) return done({ kind: "no_replica" });
    if (!isLeader) return done(notLeader(leaderNode));
    const aheadMicros = past.micros - this.#clock.wallMicros();
    if (aheadMicros > 0 && !past.isReached)
      return done({ kind: "future", aheadMs: Math.ceil(aheadMicros / 1_000) });
    const waiters = this.#waiting.get(machine);
    if (waiters === undefined) this.#serve(machine, [{ past, done }]);
    else waiters.push({ past, done });
  }

  #serve(machine: ShardStateMachine, waiters: readonly Waiter[]): void {
    const later: Waiter[] = [];
    this.#waiting.set(machine, later);
    const floorMicros = waiters.reduce(
      (most, { past }) => Math.max(most, past.isReached ? past.micros : 0),
      0,
    );
    const beforeMicros = machine.clockMicros;
    this.#propose(machine.group, floorMicros === 0 ? undefined : floorMicros, (clockMicros = 0) =>
      // The rows of the turn that applies the entry are not readable until it ends.
      this.#clock.soon(() => {
        const rejection = clockMicros > beforeMicros ? undefined : notLeader(machine.leadership.leaderNode);
        const isReady = ({ past }: Waiter): boolean => past.micros <= machine.clockMicros;
        const ready = later.filter(isReady);
        const unready = later.filter((waiter) => !isReady(waiter));
        this.#waiting.delete(machine);
        if (unready.length > 0) this.#serve(machine, unready);
        for (const { done } of waiters) done(rejection);
        for (const { done } of ready) done(undefined);
      }),
    );
  }
}
