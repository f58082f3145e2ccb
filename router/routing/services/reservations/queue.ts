import {
  type Address,
  type Exclusion,
  encodeReservationResult,
  exclusionCodec,
  type ReservationRequest,
  type ReservationResult,
  reservationMethods,
  reservationRequestCodec,
} from "#proto";
import { addCount, type Cancel, type Clock, invariant } from "#runtime";
import type { Rpc, RpcHandler } from "#transport";

/** Limits of the reservations that hold or wait. One with several keys has a place at each. */
export const queueLimits = { placesMax: 65_536, placesPerOwnerMax: 16_384, placesPerKeyMax: 1_024 } as const;
/** An exclusive reservation is granted after this share of its TTL, when commits in flight have ended. */
const settleShare = 0.1;

export interface QueueOptions {
  readonly clock: Clock;
  readonly rpc: Pick<Rpc, "call">;
  /** All nodes and stateless routers that this node knows. */
  readonly routers: () => readonly Address[];
}

interface Entry {
  readonly request: ReservationRequest;
  /** The transaction's first start, on this node's monotonic clock. */
  readonly startMs: number;
  isHolder: boolean;
  /** Responds to the request; undefined once the request has its result. */
  respond: ((result: ReservationResult) => void) | undefined;
  readonly timers: Cancel[];
}

/**
 * The queue of all reservations of a cluster, in the memory of one node (R89, ADR 59).
 *
 * A reservation takes all its keys at once, so none holds a key while it waits. The waiters of every key are
 * in the same order, oldest first, so the oldest waits only for holders, and every holder lapses.
 */
export class ReservationQueue {
  readonly #options: QueueOptions;
  readonly #entries = new Map<string, Entry>();
  /** For each key: its holder, if any, and then its waiters. */
  readonly #byKey = new Map<string, Entry[]>();
  readonly #placesByOwner = new Map<string, number>();
  #places = 0;

  constructor(options: QueueOptions) {
    this.#options = options;
  }

  /**
   * Serves `reservationMethods.reserve`.
   * @throws ProtocolError
   */
  readonly serve: RpcHandler = (_from, body, reply) =>
    this.enter(reservationRequestCodec.decode(body), (result) => reply(encodeReservationResult(result)));

  /** @param respond - called once, after at most one and a half times the request's `waitMs` */
  enter(request: ReservationRequest, respond: (result: ReservationResult) => void): void {
    const { id, keys, ageMs, waitMs } = request;
    const { clock } = this.#options;
    const earlier = this.#entries.get(id);
    if (earlier !== undefined) this.#leave(earlier);
    if (keys.length === 0) return respond("released");
    if (!this.#hasRoomFor(request)) return respond("full");
    const entry: Entry = { request, startMs: clock.nowMs() - ageMs, isHolder: false, respond, timers: [] };
    this.#entries.set(id, entry);
    this.#count(request, keys.length);
    for (const key of keys) {
      const queue = this.#byKey.getOrInsert(key, []);
      const ahead = queue.findLastIndex(({ isHolder, startMs }) => isHolder || startMs <= entry.startMs);
      queue.splice(ahead + 1, 0, entry);
    }
    if (this.#isNext(entry)) this.#grant(entry, "free");
    else entry.timers.push(clock.after(waitMs, () => this.#leave(entry)));
  }

  close(): void {
    for (const entry of this.#entries.values()) cancelTimers(entry);
  }

  #hasRoomFor({ keys, owner }: ReservationRequest): boolean {
    const { placesMax, placesPerOwnerMax, placesPerKeyMax } = queueLimits;
    return (
      this.#places + keys.length <= placesMax &&
      (this.#placesByOwner.get(owner) ?? 0) + keys.length <= placesPerOwnerMax &&
      keys.every((key) => (this.#byKey.get(key)?.length ?? 0) < placesPerKeyMax)
    );
  }

  #count({ owner }: ReservationRequest, change: number): void {
    addCount(this.#placesByOwner, owner, change);
    this.#places += change;
  }

  #isNext(entry: Entry): boolean {
    return !entry.isHolder && entry.request.keys.every((key) => this.#byKey.get(key)?.[0] === entry);
  }

  #grant(entry: Entry, result: "free" | "granted"): void {
    const { clock } = this.#options;
    const { request, timers } = entry;
    cancelTimers(entry);
    entry.isHolder = true;
    timers.push(clock.after(request.ttlMs, () => this.#leave(entry)));
    if (!request.isExclusive) return respondOnce(entry, result);
    this.#announce(request);
    const settleMs = Math.min(request.ttlMs * settleShare, request.waitMs / 2);
    timers.push(clock.after(settleMs, () => respondOnce(entry, result)));
  }

  #leave(entry: Entry): void {
    const { request } = entry;
    invariant(this.#entries.get(request.id) === entry, "a reservation leaves the queue once (R89)");
    cancelTimers(entry);
    this.#entries.delete(request.id);
    this.#count(request, -request.keys.length);
    for (const key of request.keys) {
      const rest = this.#byKey.get(key)?.filter((other) => other !== entry) ?? [];
      if (rest.length === 0) this.#byKey.delete(key);
      else this.#byKey.set(key, rest);
    }
    respondOnce(entry, "waiting");
    if (entry.isHolder && request.isExclusive) this.#announce({ ...request, keys: [] });
    for (const key of request.keys) {
      const next = this.#byKey.get(key)?.[0];
      if (next !== undefined && this.#isNext(next)) this.#grant(next, "granted");
    }
  }

  /** A lost message costs a conflict, or a wait of at most the TTL, so none is repeated. */
  #announce(exclusion: Exclusion): void {
    const { rpc, routers } = this.#options;
    const body = exclusionCodec.encode(exclusion);
    for (const address of routers())
      rpc.call(address, reservationMethods.exclude, body, exclusion.ttlMs, () => {});
  }
}

function respondOnce(entry: Entry, result: ReservationResult): void {
  const { respond } = entry;
  entry.respond = undefined;
  respond?.(result);
}

function cancelTimers({ timers }: Entry): void {
  for (const cancel of timers.splice(0)) cancel();
}
