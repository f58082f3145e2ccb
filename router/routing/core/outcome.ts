import type {
  Code,
  GroupId,
  NodeId,
  Outcome,
  OverloadMechanism,
  ScanPage,
  ScanResponse,
  StoredValue,
  TxnOpResult,
  TxnResult,
} from "#proto";

/** Which shard and node served a request, and how many attempts it took. */
export interface Served {
  /** Absent if no shard is known for the key. */
  readonly shard?: GroupId | undefined;
  /** The node that responded. Absent if none was reached. */
  readonly servedBy?: NodeId | undefined;
  /** The number of RPCs sent. */
  readonly attempts: number;
  /** The outcome is the recorded one of an earlier request with the same idempotency key. */
  readonly replayed?: boolean;
}

export interface Failure extends Served {
  readonly kind: "failed";
  readonly code: Code;
  readonly detail: string;
  /** For writes: whether the write may have been applied (R24). */
  readonly outcome?: Outcome;
  readonly retryAfterMs?: number;
  /** For `too_busy`: the mechanism that rejected the request. */
  readonly rejectedBy?: OverloadMechanism;
  /** The shard whose outage has caused the failure (R111). */
  readonly unavailableShard?: GroupId;
  /** The request has failed before its deadline, because too many others wait for unavailable shards. */
  readonly isOverWaitBudget?: true;
  /** The request has met a lock, and timed out early, because too little time was left to wait for that. */
  readonly isOutOfTime?: true;
  /** For a rejected idempotency key: a request with that key has certainly committed (R70). */
  readonly isCommitted?: true;
  /** For `compacted`: the start of the window of key history, in µs since 1970. */
  readonly earliestMicros?: number;
  /** For a range delete: the number of keys whose deletion was confirmed before the failure. */
  readonly deletedAtLeast?: number;
  /** For independent operations that have committed in several shards: the results that have arrived. */
  readonly knownResults?: readonly (TxnOpResult | undefined)[];
}

/** Whether a request was rejected because another one has used its idempotency key. */
export function isIdempotencyConflict(outcome: object): boolean {
  return "code" in outcome && outcome.code === "idempotency_conflict";
}

/** Whether a request was rejected because its idempotency key was used, or may have been. */
export function isUsedKey(outcome: object): outcome is Failure {
  return isIdempotencyConflict(outcome) || ("code" in outcome && outcome.code === "idempotency_expired");
}

/** The outcome of `Router.execute`, in either log encoding. Values are views into the response. */
export type TxnOutcome = (Served & TxnResult & { readonly replayed: boolean }) | Failure;

/** The state of a shard that a read has seen. */
interface ReadState extends Served {
  /** The clock of that state. Every command of the shard raises it. */
  readonly clockMicros?: number;
  /** Set for stale reads: an upper bound, or 0 if the read fell back to linearizable. */
  readonly stalenessMs?: number;
}

export type ReadOutcome =
  | (ReadState & { readonly kind: "found"; readonly stored: StoredValue })
  | (ReadState & { readonly kind: "absent" })
  | Failure;

/** One page from one shard. */
export type PageOutcome = (Served & ScanPage & Pick<ScanResponse, "clockMicros">) | Failure;

/** The shards and nodes that contributed to a response, without duplicates. */
export interface Contributors {
  readonly shards: readonly GroupId[];
  readonly nodes: readonly NodeId[];
}

export interface ScannedItem {
  /** The user key, not encoded. */
  readonly key: Uint8Array;
  readonly stored: StoredValue;
}

/** One page, merged across shards. */
export type ScanOutcome =
  | (Contributors & {
      readonly kind: "scanned";
      readonly items: readonly ScannedItem[];
      /** The page reflects every change up to this revision, on every shard, and possibly later ones. */
      readonly clockMicros: number;
      /** The page joins responses with different clocks, so it may not show one state even of one shard. */
      readonly isMixed?: true;
      /** The user key at which the next page starts (ends, in reverse). Absent on the last page. */
      readonly rest?: Uint8Array;
      /** For stale scans: an upper bound across all shards. */
      readonly stalenessMs?: number;
    })
  | Failure;

/** The commit times of a procedure's writes, in µs since 1970. Both bounds are inclusive. */
export interface WrittenTimes {
  readonly sinceMicros: number;
  readonly untilMicros: number;
}

export type RangeDeleteOutcome =
  | (Contributors & {
      readonly kind: "range_deleted";
      /** The number of keys that existed and were deleted. */
      readonly deleted: number;
      /** Set if time ran out or a shard failed: keys may remain from this key on. */
      readonly rest?: Uint8Array;
      /** With `rest`, for a large range of a hash keyspace: the encoded key before which none remains. */
      readonly from?: Uint8Array;
      /** The action of the deletes, if the keyspace keeps history. */
      readonly action?: string;
      /** With `action`: their commit times, unless no key was found. */
      readonly times?: WrittenTimes | undefined;
    })
  | Failure;

/** Counters. The field names become metric names, so they must not change. */
export class RouterStats {
  writes = 0;
  reads = 0;
  scans = 0;
  admin = 0;
  watches = 0;
  /** RPCs to shards, first attempts included. */
  attempts = 0;
  /** Reads sent to a second replica because the first did not respond in time. */
  hedges = 0;
  /** Leader probes: writes sent to a replica that may not be the leader. */
  scouts = 0;
  /** Requests forwarded for routers that cannot reach the leader. */
  relayed = 0;
  redirects = 0;
  epochMismatches = 0;
  /** Writes proposed again with a new deadline because the shard's clock was ahead (R23). */
  deadlinesRenewed = 0;
  staleFallbacks = 0;
  tooBusy = 0;
  unavailable = 0;
  timeouts = 0;
  /** Failed writes that may have been applied. */
  unknownOutcomes = 0;
  malformed = 0;
  /** Transactions run by two-phase commit. */
  crossShardTxns = 0;
  /** Their tries that were given up because of a lock. */
  txnConflicts = 0;
  contention = 0;
}

export const snapshotGoneText =
  "the snapshot was deleted, has expired, exceeded snapshot_keep_bytes, or was ended by a merge or a recovery";

/** The failure for a response that the request cannot have. */
export function unexpectedResponse(stats: RouterStats, kind: string, served: Served): Failure {
  return { ...failureOf(stats, "internal", `a shard responded with ${kind}`, served), outcome: "unknown" };
}

/** Creates a `too_busy` and counts it in `stats`. */
export function tooBusy(
  stats: RouterStats,
  rejectedBy: OverloadMechanism,
  detail: string,
  served: Served = { attempts: 0 },
): Failure {
  return { ...failureOf(stats, "too_busy", detail, served), rejectedBy };
}

/** Creates a failure and counts it in `stats`. */
export function failureOf(stats: RouterStats, code: Code, detail: string, served: Served): Failure {
  if (code === "timeout") stats.timeouts++;
  if (code === "unavailable") stats.unavailable++;
  if (code === "too_busy") stats.tooBusy++;
  if (code === "contention") stats.contention++;
  const retryAfterMs = code === "unavailable" ? 1_000 : code === "too_busy" ? 200 : undefined;
  return { kind: "failed", code, detail, ...(retryAfterMs === undefined ? {} : { retryAfterMs }), ...served };
}
