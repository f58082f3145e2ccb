/**
 * The messages of reservations, which order conflicting transactions (R89).
 * @module
 */
import { encode, FieldReader } from "../codec/msgpack.ts";

/** A `ReservationRequest` to the node that keeps the queue; an `Exclusion` from there to every process. */
export const reservationMethods = { reserve: 44, exclude: 45 } as const;

export const reservationLimits = {
  keysMax: 32,
  /** Bounds how long a client that has died delays the next one. */
  ttlMsMax: 2_000,
  /** An older transaction counts as this old. */
  ageMsMax: 60_000,
} as const;

/** Replaces whatever the id holds or waits for. Without keys, it only releases that. */
export interface ReservationRequest {
  readonly id: string;
  /** Digests of the keys with their keyspaces, all different. */
  readonly keys: readonly string[];
  /** The principal, whose share of the queue is limited. */
  readonly owner: string;
  /** The time since the transaction's first start. The oldest waiter is served first. */
  readonly ageMs: number;
  /** How long the request may wait, and how long it may then hold the keys. */
  readonly waitMs: number;
  readonly ttlMs: number;
  /** Routers hold back other transactions that update the keys. */
  readonly isExclusive: boolean;
}

/**
 * - `free`: granted at once.
 * - `granted`: granted after a wait.
 * - `waiting`: the wait has ended first, and the request has left the queue.
 * - `full`: a limit of the queue is reached.
 */
export const reservationResults = ["free", "granted", "waiting", "full", "released"] as const;
export type ReservationResult = (typeof reservationResults)[number];

/** The keys of an exclusive reservation. One without keys ends the exclusion of its id. */
export type Exclusion = Pick<ReservationRequest, "id" | "keys" | "ttlMs">;

export function encodeExclusion({ id, keys, ttlMs }: Exclusion): Uint8Array {
  return encode([id, keys, ttlMs]);
}

/** @throws ProtocolError */
export function decodeExclusion(bytes: Uint8Array): Exclusion {
  return readExclusion(FieldReader.of(bytes, "exclusion"));
}

export function encodeReservationRequest(request: ReservationRequest): Uint8Array {
  const { id, keys, ttlMs, owner, ageMs, waitMs, isExclusive } = request;
  return encode([id, keys, ttlMs, owner, ageMs, waitMs, isExclusive]);
}

/** @throws ProtocolError */
export function decodeReservationRequest(bytes: Uint8Array): ReservationRequest {
  const f = FieldReader.of(bytes, "reservation request");
  return {
    ...readExclusion(f),
    owner: f.text(),
    ageMs: f.integer(),
    waitMs: f.integer(),
    isExclusive: f.boolean(),
  };
}

export function encodeReservationResult(result: ReservationResult): Uint8Array {
  return Uint8Array.of(reservationResults.indexOf(result));
}

/** @returns undefined for a result that this build does not know */
export function decodeReservationResult(bytes: Uint8Array): ReservationResult | undefined {
  return reservationResults[bytes[0] ?? -1];
}

function readExclusion(f: FieldReader): Exclusion {
  const textOf = (element: unknown): string => new FieldReader([element], "reserved key").text();
  return { id: f.text(), keys: [...new Set(f.list(textOf))], ttlMs: f.integer() };
}
