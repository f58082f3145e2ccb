import type {
  Code,
  GroupId,
  NodeId,
  Outcome,
  ProgramResult,
  ScanPage,
  ScanResponse,
  StoredValue,
} from "#proto";

/** Who answered, and how hard it was. */
export interface Served {
  /** Absent when no shard could be told. */
  readonly shard?: GroupId | undefined;
  /** The node whose answer this is; absent when none was reached. */
  readonly servedBy?: NodeId | undefined;
  /** Requests sent for it. */
  readonly attempts: number;
  /** The outcome is the recorded one of an earlier request with the same idempotency key. */
  readonly replayed?: boolean;
}

export interface Failure extends Served {
  readonly kind: "failed";
  readonly code: Code;
  readonly detail: string;
  /** On writes (R24). */
  readonly outcome?: Outcome;
  readonly retryAfterMs?: number;
}

export type WriteOutcome =
  | (Served & { readonly kind: "put"; readonly revision: number })
  | (Served & { readonly kind: "deleted"; readonly deleted: boolean; readonly revision: number })
  | (Served & {
      readonly kind: "precondition_failed";
      /** The present one, 0 when absent. */
      readonly revision: number;
    })
  | Failure;

/** The outcome of `Router.execute`, whichever log encoding was used. Values are views into the response message. */
export type ProgramOutcome =
  | (Served & { readonly kind: "ran"; readonly answer: ProgramResult; readonly replayed: boolean })
  | Failure;

export type ReadOutcome =
  /** `stalenessMs` when a stale read was asked for: an upper bound, 0 when it was served as linearizable. */
  | (Served & { readonly kind: "found"; readonly stored: StoredValue; readonly stalenessMs?: number })
  | (Served & { readonly kind: "absent"; readonly stalenessMs?: number })
  | Failure;

/** A page of one shard. */
export type PageOutcome = (Served & ScanPage & Pick<ScanResponse, "clockMicros">) | Failure;

/** Who had a part in an answer, each once. */
export interface Contributors {
  readonly shards: readonly GroupId[];
  readonly nodes: readonly NodeId[];
}

export interface ScannedItem {
  /** As the user has it. */
  readonly key: Uint8Array;
  readonly stored: StoredValue;
}

/** A page over all shards. */
export type ScanOutcome =
  | (Contributors & {
      readonly kind: "scanned";
      readonly items: readonly ScannedItem[];
      /** Every change up to this revision is in it, of whichever shard; of later ones, some may be. */
      readonly clockMicros: number;
      /** Where the next page begins, in reverse where it ends (users' keys); absent when this was the last one. */
      readonly rest?: Uint8Array;
      /** When a stale scan was asked for: an upper bound over all shards. */
      readonly stalenessMs?: number;
    })
  | Failure;

export type RangeDeleteOutcome =
  | (Contributors & {
      readonly kind: "range_deleted";
      /** Keys that were there. */
      readonly deleted: number;
      /** The time was over, or a shard could do nothing: from here on there may be keys. Absent: there are none. */
      readonly rest?: Uint8Array;
    })
  | Failure;

export interface RouterStats {
  writes: number;
  reads: number;
  scans: number;
  admin: number;
  watches: number;
  /** Requests to shards, first ones included. */
  attempts: number;
  /** Reads asked of a second replica since the first was silent. */
  hedges: number;
  /** Writes tried on a replica that may not lead, to find the leader. */
  scouts: number;
  /** Passed on to a leader for routers that do not reach it. */
  relayed: number;
  redirects: number;
  epochMismatches: number;
  /** Proposed again with a new deadline, the shard's clock being ahead (R23). */
  deadlinesRenewed: number;
  staleFallbacks: number;
  tooBusy: number;
  unavailable: number;
  timeouts: number;
  /** Failed writes that may have been applied. */
  unknownOutcomes: number;
  malformed: number;
}

export function emptyRouterStats(): RouterStats {
  return {
    writes: 0,
    reads: 0,
    scans: 0,
    admin: 0,
    watches: 0,
    attempts: 0,
    hedges: 0,
    scouts: 0,
    relayed: 0,
    redirects: 0,
    epochMismatches: 0,
    deadlinesRenewed: 0,
    staleFallbacks: 0,
    tooBusy: 0,
    unavailable: 0,
    timeouts: 0,
    unknownOutcomes: 0,
    malformed: 0,
  };
}

/** A failure, counted. */
export function failureOf(stats: RouterStats, code: Code, detail: string, served: Served): Failure {
  if (code === "timeout") stats.timeouts++;
  if (code === "unavailable") stats.unavailable++;
  if (code === "too_busy") stats.tooBusy++;
  const retryAfterMs = code === "unavailable" ? 1_000 : code === "too_busy" ? 200 : undefined;
  return { kind: "failed", code, detail, ...(retryAfterMs === undefined ? {} : { retryAfterMs }), ...served };
}
