import {
  addressOf,
  decodeReservationResult,
  type NodeId,
  type ReservationRequest,
  type ReservationResult,
  reservationLimits,
  reservationMethods,
  reservationRequestCodec,
} from "#proto";
import { Places } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { InKeyspace } from "../../core/txn-request.ts";
import { digestOf, Exclusions } from "./exclusions.ts";

/**
 * The timeout of a request to the queue, which may wait for half of it. The client then repeats it, so the
 * queue needs no other way to learn that a waiter has gone.
 */
const requestMsMax = 1_000;
/** Limit of the keys of the requests that one router has open. */
const openKeysMax = 4_096;

export interface ReserveIntent
  extends Pick<ReservationRequest, "id" | "owner" | "ageMs" | "ttlMs" | "isExclusive"> {
  /** The keyspace of the keys that name none. */
  readonly keyspace: string;
  /** User keys. */
  readonly keys: readonly InKeyspace<{ readonly key: Uint8Array }>[];
  readonly timeoutMs: number;
}

/** No outcome is a failure, because a transaction can always run without a reservation. */
export type ReserveOutcome =
  | { readonly state: "granted"; readonly waited: boolean }
  | { readonly state: "waiting" | "released" }
  | { readonly state: "unavailable"; readonly detail: string };

const outcomes: Readonly<Record<ReservationResult, ReserveOutcome>> = {
  free: { state: "granted", waited: false },
  granted: { state: "granted", waited: true },
  waiting: { state: "waiting" },
  released: { state: "released" },
  full: unavailable("the queue of reservations is full"),
};

/** What the listeners use of `Reservations`. */
export type ReservationApi = Pick<Reservations, "admit" | "reserve" | "release" | "exclusions" | "stats">;

/** A router's side of reservations, which affect only liveness: every commit is validated (R89). */
export class Reservations {
  readonly exclusions: Exclusions;
  /** The outcomes of requests for keys, by state. */
  readonly stats = { granted: 0, waiting: 0, unavailable: 0 };
  readonly #places = new Places(openKeysMax, "keys are being reserved");
  readonly #context: Context;

  constructor(context: Context) {
    this.exclusions = new Exclusions(context.clock);
    this.#context = context;
  }

  /**
   * Takes a place for each key of a request. A request that waits is outside its principal's window, so it
   * would otherwise fill the router's limit of requests in flight, and the reserve above that (R86).
   * @returns a function that frees the places, or the outcome if the principal has none left
   */
  admit({ owner, keys }: Pick<ReserveIntent, "owner" | "keys">): (() => void) | ReserveOutcome {
    const rejection = this.#places.rejectionOf(owner);
    if (rejection !== undefined) {
      this.stats.unavailable += 1;
      return unavailable(rejection);
    }
    const places = keys.map(() => this.#places.take(owner));
    return () => {
      for (const free of places) free();
    };
  }

  /** A request with keys must have been admitted. */
  reserve(intent: ReserveIntent, done: (outcome: ReserveOutcome) => void): void {
    const timeoutMs = Math.min(intent.timeoutMs, requestMsMax);
    const request = {
      ...intent,
      keys: intent.keys.map((key) => digestOf(key, intent.keyspace)),
      ageMs: Math.min(intent.ageMs, reservationLimits.ageMsMax),
      waitMs: Math.floor(timeoutMs / 2),
    };
    this.#send(request, timeoutMs, (outcome) => {
      if (outcome.state !== "released" && request.keys.length > 0) this.stats[outcome.state] += 1;
      done(outcome);
    });
  }

  /** If the message is lost, the reservation lapses. */
  release(id: string): void {
    const request = { id, keys: [], owner: "", ageMs: 0, waitMs: 0, ttlMs: 0, isExclusive: false };
    this.#send(request, requestMsMax, () => {});
  }

  #send(request: ReservationRequest, timeoutMs: number, done: (outcome: ReserveOutcome) => void): void {
    const { clock, peers, rpc } = this.#context;
    const node = this.#queueNode();
    if (node === undefined) return done(unavailable("no node responds"));
    const sentAtMs = clock.nowMs();
    const body = reservationRequestCodec.encode(request);
    rpc.call(addressOf(node), reservationMethods.reserve, body, timeoutMs, (response) => {
      const result = response.ok ? decodeReservationResult(response.body) : undefined;
      if (result !== undefined) return done(outcomes[result]);
      if (!response.ok && response.reason === "unreachable") peers.recordUnreachable(node);
      // A caller's short timeout says nothing about the node.
      else if (clock.nowMs() - sentAtMs >= requestMsMax / 2) peers.recordTimeout(node, sentAtMs);
      done(unavailable("the node that keeps the queue does not respond"));
    });
  }

  /**
   * Placement's leader, which knows every stateless router; without one, the first node that responds. Any
   * node serves the queue, so routers that disagree for a while only cause conflicts.
   */
  #queueNode(): NodeId | undefined {
    const { cache, peers } = this.#context;
    const leader = cache.placementLeader;
    if (leader !== undefined && !peers.isSuspect(leader)) return leader;
    const ids = cache.nodes.map(({ id }) => id).sort((a, b) => a - b);
    return ids.find((id) => !peers.isSuspect(id));
  }
}

function unavailable(detail: string): ReserveOutcome {
  return { state: "unavailable", detail };
}
