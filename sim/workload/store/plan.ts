import type { StoreFaultKind } from "../../faults/store-faults.ts";
import type { PastPlan } from "../past/plan.ts";

export type ScenarioName = "randomCalls" | "lists" | "bank" | "reservations" | "orderedWriter" | "leases";

/** The parameters of the store workload. */
export interface StorePlan {
  /** The initial number of shards of each keyspace. */
  readonly shards: { readonly hash: number; readonly range: number };
  readonly clients: Readonly<Record<ScenarioName, number>>;
  /** Clients that only read and scan the keys of the random calls, so no write of their own delays them. */
  readonly readers: number;
  readonly snapshotReaders: number;
  /** The maximum pause of a snapshot's reader, in which the keys change. */
  readonly snapshotPauseMsMax: number;
  readonly isWatched: boolean;
  /** Some transactions and leases also use a keyspace that faults delete. */
  readonly hasScratch: boolean;
  /** The fraction of transactions that have an idempotency key. */
  readonly idShare: number;
  /** The fraction of those that have a sequence number of a client session instead (R59). Default: 0. */
  readonly sessionShare?: number;
  /** The fraction of transactions with conditions that first reserve their keys (R89). Default: 0. */
  readonly reserveShare?: number;
  /** All clients start an action at this interval, so that few operations suffice for many conflicts. */
  readonly burstEveryMs: number;
  /**
   * The first burst comes at once, before most faults, so that the run has leases and snapshots whatever
   * follows.
   */
  readonly startsAtOnce?: true;
  /** Each client starts up to this long after the others. */
  readonly jitterMsMax: number;
  /**
   * The fractions of requests that go through stateless routers, which faults stop at each step of the
   * protocol.
   */
  readonly statelessShares: { readonly writers: number; readonly readers: number };
  readonly timeoutMs: number;
  /** No request may fail, and splits must finish under load. */
  readonly mustProgress: boolean;
  /** After the faults, readers must finish beside a stream of transactions (R68). */
  readonly hasBusyReaders?: boolean;
  /** After the faults, a retry must be replayed despite large results (R69). */
  readonly hasLargeResults?: boolean;
  /** No part may keep its locks for longer. If unset, faults may prolong them. */
  readonly lockMsMax?: number;
  /** If set, the run keeps a ledger, and has these clients (R75 to R79). */
  readonly past?: PastPlan;
  readonly faultKinds: readonly StoreFaultKind[];
}
