import { emptyTxn, type LeaseMember, type StoredValue, systemKeyspace, type TxnResult } from "#proto";
import type { Clock } from "#runtime";
import type { Admin, AdminOutcome } from "../../core/calls/admin-call.ts";
import type { Requested, Requester } from "../../core/calls/in-flight.ts";
import type { ReadOutcome, ScanOutcome, Served, TxnOutcome } from "../../core/outcome.ts";
import { orFail, type Procedure, ProcedureFailure, rejection, wait } from "../../core/procedure.ts";
import type { TxnIntent } from "../../core/txn.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import type { ScanParams } from "../../data/scan/scan.ts";

/** The router's methods that leases are built on. `execute` sends a transaction as it is. */
export interface LeaseBackend {
  readonly clock: Clock;
  execute(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void;
  read(
    intent: Requested & { keyspace: string; key: Uint8Array; consistency: "linearizable"; timeoutMs: number },
    done: (outcome: ReadOutcome) => void,
  ): void;
  scan(
    intent: ScanParams & { keyspace: string; timeoutMs: number },
    done: (outcome: ScanOutcome) => void,
  ): void;
  readonly admin: Admin;
  /** Names the shard of a key by the cached routes, or only its keyspace if they know none. */
  shardOf(member: LeaseMember): string;
}

/** Linearizable reads. A failed one throws `ProcedureFailure`. */
export type LeaseReads = Pick<Calls, "read" | "keyspaces">;

/** The calls of one procedure, which share a deadline. A failed call throws `ProcedureFailure`. */
export class Calls {
  readonly backend: LeaseBackend;
  readonly #startMs: number;
  readonly #deadlineMs: number;
  readonly #requester: Requester | undefined;

  constructor(backend: LeaseBackend, timeoutMs: number, requester?: Requester) {
    this.#requester = requester;
    this.backend = backend;
    this.#startMs = backend.clock.nowMs();
    this.#deadlineMs = this.#startMs + timeoutMs;
  }

  get elapsedMs(): number {
    return this.backend.clock.nowMs() - this.#startMs;
  }

  /** The time until the deadline; 0 after it. */
  get leftMs(): number {
    return Math.max(0, Math.floor(this.#deadlineMs - this.backend.clock.nowMs()));
  }

  /**
   * The timeout of the next call.
   * @throws ProcedureFailure after the deadline
   */
  timeoutMs(): number {
    const { leftMs } = this;
    if (leftMs > 0) return leftMs;
    throw rejection("unavailable", "the deadline has passed");
  }

  /**
   * A linearizable read.
   * @returns undefined if the key is absent
   */
  *read(key: Uint8Array, keyspace: string = systemKeyspace): Procedure<StoredValue | undefined> {
    const intent = {
      keyspace,
      key,
      consistency: "linearizable",
      timeoutMs: this.timeoutMs(),
      requester: this.#requester,
    } as const;
    return storedOf(yield* wait<ReadOutcome>((done) => this.backend.read(intent, done)));
  }

  /** Runs an atomic transaction whose default keyspace is the internal one. */
  *execute(txn: Partial<TxnRequest>, id?: string): Procedure<TxnResult & Pick<Served, "replayed">> {
    return orFail<TxnResult>(yield* this.#send(txn, { id }));
  }

  /**
   * Returns the recorded result of a transaction whose keys share a hash tag, and never applies it.
   * @returns undefined if the idempotency key has no record
   */
  *replay(txn: Partial<TxnRequest>, id: string): Procedure<TxnResult | undefined> {
    const outcome = yield* this.#send(txn, { id, onlyReplays: true });
    return outcome.kind === "failed" && outcome.code === "not_found" ? undefined : orFail<TxnResult>(outcome);
  }

  #send(txn: Partial<TxnRequest>, options: Pick<TxnIntent, "id" | "onlyReplays">): Procedure<TxnOutcome> {
    const intent = {
      keyspace: systemKeyspace,
      txn: { ...emptyTxn, ...txn },
      ...options,
      requester: this.#requester,
      timeoutMs: this.timeoutMs(),
    };
    return wait((done) => this.backend.execute(intent, done));
  }

  /** The names of all keyspaces. Asks placement, because a route cache may not know a new keyspace yet. */
  *keyspaces(): Procedure<readonly string[]> {
    const request = { operation: "keyspaces.list", parameters: {} };
    const timeoutMs = this.timeoutMs();
    const outcome = yield* wait<AdminOutcome>((done) => this.backend.admin(request, timeoutMs, done));
    if (outcome.kind !== "ok") throw rejection("unavailable", outcome.detail);
    return (outcome.body as { items: readonly { name: string }[] }).items.map(({ name }) => name);
  }
}

/** @throws ProcedureFailure if the read has failed */
export function storedOf(outcome: ReadOutcome): StoredValue | undefined {
  if (outcome.kind === "failed") throw new ProcedureFailure({ ...outcome, outcome: "not_applied" });
  return outcome.kind === "found" ? outcome.stored : undefined;
}
