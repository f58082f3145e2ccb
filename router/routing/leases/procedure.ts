import {
  type AdminRequest,
  type Code,
  emptyTxn,
  type LeaseMember,
  type StoredValue,
  systemKeyspace,
  type TxnResult,
} from "#proto";
import type { Clock } from "#runtime";
import type { AdminOutcome } from "../calls/admin-call.ts";
import type { Failure, ReadOutcome, ScanOutcome, TxnOutcome } from "../outcome.ts";
import type { ScanParams } from "../scan/scan.ts";
import type { TxnRequest } from "../transactions/request.ts";
import type { TxnIntent } from "../txn.ts";

/**
 * A sequence of router calls, written as a generator. Unlike an async function it continues within the
 * callback of each call, so it runs under the simulator's virtual clock (R37).
 */
export type Procedure<Result> = Generator<(resume: (outcome: unknown) => void) => void, Result, unknown>;

/** Ends a procedure with a failure. */
export class ProcedureFailure extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

/** A failure that the router itself has found, before any change. */
export function rejection(code: Code, detail: string): ProcedureFailure {
  return new ProcedureFailure({ kind: "failed", code, detail, outcome: "not_applied", attempts: 0 });
}

/** Runs a procedure, and calls `done` once with its result or failure. */
export function run<Result>(procedure: Procedure<Result>, done: (outcome: Result | Failure) => void): void {
  const resume = (outcome: unknown): void => {
    let next: ReturnType<typeof procedure.next>;
    try {
      next = procedure.next(outcome);
    } catch (error) {
      if (error instanceof ProcedureFailure) return done(error.failure);
      throw error;
    }
    if (next.done === true) done(next.value);
    else next.value(resume);
  };
  resume(undefined);
}

/** Waits for the callback of `start`. */
export function* wait<Outcome>(start: (done: (outcome: Outcome) => void) => void): Procedure<Outcome> {
  return (yield start) as Outcome;
}

/** Runs procedures concurrently. Fails with the first failure, after all have ended. */
export function* all<Result extends object>(procedures: readonly Procedure<Result>[]): Procedure<Result[]> {
  const results: Result[] = [];
  let failure: Failure | undefined;
  let running = procedures.length;
  if (running === 0) return results;
  yield* wait<void>((done) => {
    for (const [i, procedure] of procedures.entries())
      run(procedure, (outcome) => {
        if (isFailure(outcome)) failure ??= outcome;
        else results[i] = outcome;
        if (--running === 0) done();
      });
  });
  if (failure !== undefined) throw new ProcedureFailure(failure);
  return results;
}

export function isFailure(outcome: object): outcome is Failure {
  return "kind" in outcome && outcome.kind === "failed";
}

/** The router's methods that leases are built on. `execute` sends a transaction as it is. */
export interface LeaseBackend {
  readonly clock: Clock;
  execute(intent: TxnIntent, done: (outcome: TxnOutcome) => void): void;
  read(
    intent: { keyspace: string; key: Uint8Array; consistency: "linearizable"; timeoutMs: number },
    done: (outcome: ReadOutcome) => void,
  ): void;
  scan(
    intent: ScanParams & { keyspace: string; timeoutMs: number },
    done: (outcome: ScanOutcome) => void,
  ): void;
  admin(request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void): void;
  /** Names the shard of a key by the cached routes, or only its keyspace if they know none. */
  shardOf(member: LeaseMember): string;
}

/** Linearizable reads. A failed one throws `ProcedureFailure`. */
export type LeaseReads = Pick<Calls, "read" | "keyspaces">;

/** The calls of one procedure, which share a deadline. A failed call throws `ProcedureFailure`. */
export class Calls {
  readonly backend: LeaseBackend;
  readonly #deadlineMs: number;

  constructor(backend: LeaseBackend, timeoutMs: number) {
    this.backend = backend;
    this.#deadlineMs = backend.clock.nowMs() + timeoutMs;
  }

  /** The time until the deadline; 0 after it. */
  get leftMs(): number {
    return Math.max(0, Math.floor(this.#deadlineMs - this.backend.clock.nowMs()));
  }

  /** The timeout of the next call. @throws ProcedureFailure after the deadline */
  timeoutMs(): number {
    const { leftMs } = this;
    if (leftMs > 0) return leftMs;
    throw rejection("unavailable", "the deadline has passed");
  }

  /** A linearizable read. @returns undefined if the key is absent */
  *read(key: Uint8Array, keyspace: string = systemKeyspace): Procedure<StoredValue | undefined> {
    const intent = { keyspace, key, consistency: "linearizable", timeoutMs: this.timeoutMs() } as const;
    const outcome = yield* wait<ReadOutcome>((done) => this.backend.read(intent, done));
    if (outcome.kind === "failed") throw new ProcedureFailure({ ...outcome, outcome: "not_applied" });
    return outcome.kind === "found" ? outcome.stored : undefined;
  }

  /** Runs an atomic transaction whose default keyspace is the internal one. */
  *execute(txn: Partial<TxnRequest>, id?: string): Procedure<TxnResult> {
    const intent = {
      keyspace: systemKeyspace,
      txn: { ...emptyTxn, ...txn },
      id,
      timeoutMs: this.timeoutMs(),
    };
    const outcome = yield* wait<TxnOutcome>((done) => this.backend.execute(intent, done));
    if (outcome.kind === "failed") throw new ProcedureFailure(outcome);
    return outcome;
  }

  /** The names of all keyspaces. Asks placement, because a route cache may not know a new keyspace yet. */
  *keyspaces(): Procedure<readonly string[]> {
    const [request, timeoutMs] = [{ operation: "keyspaces.list", parameters: {} }, this.timeoutMs()];
    const outcome = yield* wait<AdminOutcome>((done) => this.backend.admin(request, timeoutMs, done));
    if (outcome.kind !== "ok") throw rejection("unavailable", outcome.detail);
    return (outcome.body as { items: readonly { name: string }[] }).items.map(({ name }) => name);
  }
}
