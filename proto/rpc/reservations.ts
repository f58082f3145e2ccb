/**
 * The messages of reservations, which order conflicting transactions (R89).
 * @module
 */
import { FieldReader } from "../codec/msgpack.ts";
import { type Codec, codecOf, type Field, scalar, type TypeOf } from "../codec/schema.ts";

/** A `ReservationRequest` to the node that keeps the queue; an `Exclusion` from there to every process. */
export const reservationMethods = { reserve: 44, exclude: 45 } as const;

export const reservationLimits = {
  keysMax: 32,
  /** Bounds how long a client that has died delays the next one. */
  ttlMsMax: 2_000,
  /** An older transaction counts as this old. */
  ageMsMax: 60_000,
} as const;

const records = {
  /** Replaces whatever the id holds or waits for. Without keys, it only releases that. */
  ReservationRequest: {
    id: "string",
    keys: "Keys",
    /** How long the request may hold the keys. */
    ttlMs: "uint",
    /** The principal, whose share of the queue is limited. */
    owner: "string",
    /** The time since the transaction's first start. The oldest waiter is served first. */
    ageMs: "uint",
    /** How long the request may wait. */
    waitMs: "uint",
    /** Routers hold back other transactions that update the keys. */
    isExclusive: "boolean",
  },
  /** The keys of an exclusive reservation. One without keys ends the exclusion of its id. */
  Exclusion: { id: "string", keys: "Keys", ttlMs: "uint" },
} as const;

type Schema = typeof records & {
  /** Digests of the keys with their keyspaces, all different. */
  readonly Keys: Field<readonly string[]>;
};

const textOf = (element: unknown): string => new FieldReader([element], "reserved key").text();
const schema: Schema = { ...records, Keys: scalar((r) => [...new Set(r.list(textOf))]) };

export type ReservationRequest = TypeOf<Schema, "ReservationRequest">;
export type Exclusion = TypeOf<Schema, "Exclusion">;

export const reservationRequestCodec: Codec<ReservationRequest> = codecOf(schema, "ReservationRequest");
export const exclusionCodec: Codec<Exclusion> = codecOf(schema, "Exclusion");

/**
 * - `free`: granted at once.
 * - `granted`: granted after a wait.
 * - `waiting`: the wait has ended first, and the request has left the queue.
 * - `full`: a limit of the queue is reached.
 */
export const reservationResults = ["free", "granted", "waiting", "full", "released"] as const;
export type ReservationResult = (typeof reservationResults)[number];

export function encodeReservationResult(result: ReservationResult): Uint8Array {
  return Uint8Array.of(reservationResults.indexOf(result));
}

/** @returns undefined for a result that this build does not know */
export function decodeReservationResult(bytes: Uint8Array): ReservationResult | undefined {
  return reservationResults[bytes[0] ?? -1];
}
