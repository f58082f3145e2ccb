import type { Attribution, GroupId, Txn, TxnCompare, TxnOp, TxnOpResult } from "#proto";
import {
  type CachePeersApi,
  executeOps,
  type Failure,
  type OpsRequest,
  type ReservationApi,
  type Router,
  type Services,
  type TxnIntent,
  type TxnOutcome,
} from "#router/routing";
import { createKeyspace } from "../keyspaces.ts";
import type { SharedSnapshotsOptions } from "../shared-snapshots.ts";
import type { OpResult } from "./command.ts";

/** The default of Redis. */
export const databasesCount = 16;
/** Timeout of one shard request, including retries. Equals the default of the HTTP API. */
export const timeoutMs = 5_000;
/** Timeout for creating a keyspace, which accepts requests only once its shards have their replicas. */
const createTimeoutMs = 30_000;

export type DatabaseRouter = Pick<Router, "read" | "execute" | "scan" | "deleteRange" | "admin" | "shardOf"> &
  Pick<SharedSnapshotsOptions, "snapshots">;
export interface DatabaseServices extends Pick<Services, "audit" | "accounts"> {
  readonly reservations: ReservationApi;
  readonly cachePeers: CachePeersApi;
}

export type KeyRequest = Omit<OpsRequest, "keyspace" | "timeoutMs">;
type OpDone = (outcome: OpResult, index: number) => void;

interface Writer {
  readonly database: number;
  readonly attribution: Attribution | undefined;
  /** The writer holds the reservation of its keys. */
  readonly isReserved?: boolean;
}

export function keyspaceOf(database: number): string {
  return database === 0 ? "default" : `redis-${database}`;
}

/** Maps databases to keyspaces. Database 0 is `default`; the others are created by their first write. */
export class Databases {
  /** The batches that the connections of this process have in flight. */
  readonly batches: { inFlight: number } = { inFlight: 0 };
  readonly #router: DatabaseRouter;
  readonly #services: DatabaseServices;
  /** The keyspaces being created, with the callbacks that wait for each. */
  readonly #creating = new Map<string, ((failure: Failure | undefined) => void)[]>();

  constructor(router: DatabaseRouter, services: DatabaseServices) {
    this.#router = router;
    this.#services = services;
  }

  /** The shard of a key, according to the route cache. */
  shardOf(database: number, key: Uint8Array): GroupId | undefined {
    return this.#router.shardOf(keyspaceOf(database), key);
  }

  /**
   * Executes operations in order, and independently of each other.
   * @param done - called once per operation
   */
  perform(database: number, request: KeyRequest, done: OpDone): void {
    const keyspace = keyspaceOf(database);
    if (this.#services.reservations.exclusions.isEmpty) this.#perform(keyspace, request, done);
    else this.#performAfterReservation(keyspace, request, done);
  }

  /** A separate method, so that `perform` allocates no closure. */
  #performAfterReservation(keyspace: string, request: KeyRequest, done: OpDone): void {
    const perform = (): void => this.#perform(keyspace, request, done);
    if (!this.#services.reservations.exclusions.holdsWrites(keyspace, request.ops, perform)) perform();
  }

  #perform(keyspace: string, request: KeyRequest, done: OpDone): void {
    const { ops } = request;
    let isCreating = false;
    executeOps(this.#router, { ...request, keyspace, timeoutMs }, (outcome, index) => {
      if (!isMissing(outcome)) return done(outcome, index);
      if (ops.every(isRead)) return done(resultWithoutKeyspace(ops[index]), index);
      // All operations fail together, so create the keyspace and retry only once.
      if (isCreating) return;
      isCreating = true;
      this.#create(keyspace, (failure) => {
        if (failure === undefined) executeOps(this.#router, { ...request, keyspace, timeoutMs }, done);
        else for (const place of ops.keys()) done(failure, place);
      });
    });
  }

  /** Executes operations as one best-effort transaction, if all conditions hold. */
  transact(
    { database, attribution, isReserved }: Writer,
    branches: Pick<Txn, "if" | "then" | "commitSizes"> & { readonly else?: readonly TxnOp[] },
    done: (outcome: TxnOutcome) => void,
  ): void {
    const keyspace = keyspaceOf(database);
    const txn = { else: [], ...branches, mode: "best_effort" } as const;
    const execute = (): void => this.#transact({ keyspace, timeoutMs, txn, attribution }, done);
    const { exclusions } = this.#services.reservations;
    if (isReserved === true || !exclusions.holdsWrites(keyspace, txn.then, execute)) execute();
  }

  #transact(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void {
    const { keyspace, txn } = intent;
    this.#router.execute(intent, (outcome) => {
      if (!isMissing(outcome)) return done(outcome);
      // A key that was marked while its keyspace existed has been deleted with it.
      const succeeded = txn.if.every((compare) => !("revision" in compare) || compare.revision === 0);
      const ops = succeeded ? txn.then : txn.else;
      if (ops.every(isRead)) {
        const results = ops.map(resultWithoutKeyspace);
        return done({ kind: "applied", succeeded, results, replayed: false, attempts: 0 });
      }
      // No key has changed until now. A write that wins the race for the new keyspace fails the condition.
      const ifAbsent = txn.if.map(({ key }): TxnCompare => ({ kind: "exists", key, exists: false }));
      this.#create(keyspace, (failure) => {
        if (failure === undefined) this.#router.execute({ ...intent, txn: { ...txn, if: ifAbsent } }, done);
        else done(failure);
      });
    });
  }

  #create(keyspace: string, done: (failure: Failure | undefined) => void): void {
    const waiting = this.#creating.get(keyspace);
    if (waiting !== undefined) {
      waiting.push(done);
      return;
    }
    this.#creating.set(keyspace, [done]);
    const creator = { router: this.#router, services: this.#services };
    createKeyspace(creator, { name: keyspace }, createTimeoutMs, (rejection) => {
      const failure: Failure | undefined = rejection && {
        kind: "failed",
        code: rejection.code,
        detail: rejection.detail,
        outcome: "not_applied",
        attempts: 0,
      };
      const all = this.#creating.get(keyspace) ?? [];
      this.#creating.delete(keyspace);
      for (const notify of all) notify(failure);
    });
  }
}

function isRead({ kind }: TxnOp): boolean {
  return kind === "get" || kind === "mark";
}

/**
 * Only a write creates a keyspace, because a reader may lack that permission. No shard has a mark of revision
 * 0, so the condition of such a mark fails once the keyspace exists (R74).
 */
function resultWithoutKeyspace(op: TxnOp | undefined): TxnOpResult {
  return op?.kind === "mark" ? { kind: "touched", revision: 0 } : { kind: "absent" };
}

export function isMissing(outcome: { readonly kind: string; readonly code?: string }): boolean {
  return outcome.kind === "failed" && outcome.code === "no_such_keyspace";
}
