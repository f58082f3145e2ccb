import type { GroupId } from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import { type CutOrigin, placesOf } from "./cut-places.ts";
import type { LocalShards } from "./local-shards.ts";

/** Proposes a `close` command for these cuts and the expired ones. */
type ProposeClose = (group: GroupId, names: readonly string[], done: (isApplied: boolean) => void) => void;

/** The polling period. It bounds how long a snapshot outlives its TTL. */
const pollEveryMs = 250;
/** The pause between two slices of a sweep (R13). */
const sliceEveryMs = 10;
/** Limits the shards that are cleaned at the same time, so that a thousand expiries do not stall a turn. */
const inFlightMax = 8;

/**
 * Proposes the entries that close expired and inherited cuts and delete undo rows, in the shards that this
 * node leads. It has no timer while every local shard is clean.
 */
export class CutCleaner {
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #propose: ProposeClose;
  readonly #origin: CutOrigin | undefined;
  /** The local shards that have cuts or undo rows, in round-robin order. A follower may become the leader. */
  readonly #watched = new Set<GroupId>();
  readonly #inFlight = new Set<GroupId>();
  readonly #timer: EarliestTimer;

  constructor(shards: LocalShards, clock: Clock, origin: CutOrigin | undefined, propose: ProposeClose) {
    this.#shards = shards;
    this.#clock = clock;
    this.#timer = new EarliestTimer(clock, () => this.#poll());
    this.#origin = origin;
    this.#propose = propose;
  }

  /** The highest number of open cuts in any local shard. */
  get openMost(): number {
    let most = 0;
    for (const group of this.#watched)
      most = Math.max(most, this.#shards.find(group)?.machine.cuts.count ?? 0);
    return most;
  }

  watch(group: GroupId): void {
    this.#watched.add(group);
    this.#timer.schedule(pollEveryMs);
  }

  close(): void {
    this.#timer.close();
  }

  #poll(): void {
    const nowMs = Math.floor(this.#clock.wallMicros() / 1000);
    for (const group of [...this.#watched]) {
      const machine = this.#shards.find(group)?.machine;
      if (machine === undefined || machine.cuts.isClean) this.#watched.delete(group);
      else if (machine.leadership.isLeader && machine.frozen === undefined) {
        const { inherited } = placesOf(machine, this.#origin);
        if (inherited.length > 0 || machine.cuts.isCleanupDue(nowMs)) this.#clean(group, inherited);
      }
    }
    if (this.#watched.size > 0) this.#timer.schedule(pollEveryMs);
  }

  #clean(group: GroupId, names: readonly string[]): void {
    if (this.#inFlight.has(group) || this.#inFlight.size >= inFlightMax) return;
    this.#inFlight.add(group);
    this.#watched.delete(group);
    this.#watched.add(group);
    this.#propose(group, names, (isApplied) => {
      this.#inFlight.delete(group);
      if (isApplied) this.#timer.schedule(sliceEveryMs);
    });
  }
}
