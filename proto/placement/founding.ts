import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";
import { type PlacementTypes, placementTypes } from "./common.ts";

/**
 * The records with which nodes that have empty data directories agree on a new cluster (R64).
 * @module
 */

const records = {
  /**
   * What all founders must agree on. The build is included because each founder writes placement's first rows
   * itself.
   */
  FoundingTerms: {
    expect: "positive",
    shards: "positive",
    replicas: "positive",
    partition: "Partition",
    version: "string",
    supports: "positive",
    /** The key history of the default keyspace. */
    historyMs: "positive?",
    /** The cluster starts closed to clients (R95). */
    isClosed: "flag",
    /** The layout is that of `--prefer-range` (ADR 71). */
    prefersRange: "flag",
    /** New keyspaces inherit the key history of the default keyspace (ADR 71). */
    prefersHistory: "flag",
  },
  Founder: { name: "string", nonce: "string", http: "string", labels: "Labels", id: "positive" },
  /** A node that could become a founder. It has an `id` if its NATS login is restricted to one. */
  Candidate: {
    name: "string",
    nonce: "string",
    http: "string",
    labels: "Labels",
    id: "positive?",
    terms: "FoundingTerms",
  },
  /** The complete description of a new cluster. The first founder is the coordinator, which proposed it. */
  Charter: { secret: "string", wallMicros: "uint", terms: "FoundingTerms", founders: "Founder[]" },
  /** A candidate's request to all others. Responses repeat `round`, which is random. */
  FoundingPoll: {
    round: "string",
    proposal: "Charter?",
    /** The sender is checking whether a charter was lost with its coordinator's disk. */
    isClosing: "flag",
  },
} as const;

export type FoundingTypes = PlacementTypes & typeof records;
export const foundingTypes: FoundingTypes = { ...placementTypes, ...records };

export type FoundingTerms = TypeOf<FoundingTypes, "FoundingTerms">;
export type Founder = TypeOf<FoundingTypes, "Founder">;
export type Candidate = TypeOf<FoundingTypes, "Candidate">;
export type Charter = TypeOf<FoundingTypes, "Charter">;
export type FoundingPoll = TypeOf<FoundingTypes, "FoundingPoll">;

export const charterCodec: Codec<Charter> = codecOf(foundingTypes, "Charter");
