import { type CommitStep, encodeCommitStep, type PartAddress } from "#proto";
import type { Cancel } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Requested } from "../../core/calls/in-flight.ts";
import { type Responded, WriteCall } from "../../core/calls/write-call.ts";
import { type Failure, failureOf, type TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, wait } from "../../core/procedure.ts";
import type { WriteIdentity } from "../../core/write-identity.ts";
import type { Target } from "./plan.ts";

/** The timeout of a step for which no caller waits. If it fails, the leader settles the transaction. */
export const backgroundMs = 1_000;
/**
 * Forgets are sent this often, so that those of a shard share an entry, and all share a turn. It is well
 * below the age at which leaders settle a commit record.
 */
const forgetDelayMs = 500;
const forgetIdsMax = 500;
const drainPollMs = 5;

export type StepResult = TxnOutcome | Responded;

export interface StepTarget extends Target, Requested {
  /** Set for the prepares and the decide of a rebuild. The other steps pass in any state (R95). */
  readonly isRebuild?: boolean;
}

/**
 * Sends commit steps. They belong to admitted requests, or free locks, so none is rejected for load (R56).
 */
export class StepSender {
  readonly #context: Context;
  /** The commit records to delete, by home shard. */
  readonly #forgets = new Map<number | undefined, { readonly home: Target; readonly txnIds: string[] }>();
  /** The timers, with their callbacks. */
  readonly #timers = new Map<Cancel, () => void>();
  #inFlight = 0;
  #isClosed = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Sends a step under one sequence number, so that it is applied at most once (R49). */
  send(
    { keyspace, key, isRebuild = false, requester }: StepTarget,
    step: CommitStep,
    timeoutMs: number,
    done: (result: StepResult) => void,
    identity?: WriteIdentity,
  ): void {
    const context = this.#context;
    if (this.#isClosed) return done(this.shuttingDown());
    const operation = { kind: "step", body: encodeCommitStep(step), ...identity } as const;
    this.#inFlight += 1;
    const end = (result: StepResult): void => {
      this.#inFlight -= 1;
      done(result);
    };
    const call = new WriteCall(
      context,
      keyspace,
      key,
      operation,
      timeoutMs,
      context.inFlight.join(0, requester),
      end,
      end,
    );
    call.isRebuild = isRebuild;
    call.advance();
  }

  /** `send` for a procedure. */
  call(
    target: StepTarget,
    step: CommitStep,
    timeoutMs: number,
    identity?: WriteIdentity,
  ): Procedure<StepResult> {
    return wait((done) => this.send(target, step, timeoutMs, done, identity));
  }

  /** @returns undefined if the route cache does not know the keyspace */
  targetOf({ keyspace: id, key }: PartAddress): Target | undefined {
    const keyspace = this.#context.cache.keyspaceById(id);
    return keyspace && { keyspace, key };
  }

  /** Deletes a commit record soon. Every part must have acknowledged its finish (R50). */
  forget(home: Target, txnId: string): void {
    const shard = this.#context.cache.lookup(home.keyspace, home.key)?.shard.id;
    const batch = this.#forgets.get(shard);
    if (this.#isClosed) return;
    if (this.#forgets.size === 0) this.after(forgetDelayMs, () => this.#sendForgets());
    if (batch === undefined) this.#forgets.set(shard, { home, txnIds: [txnId] });
    else batch.txnIds.push(txnId);
  }

  #sendForgets(): void {
    const batches = [...this.#forgets.values()];
    this.#forgets.clear();
    for (const { home, txnIds } of batches)
      for (let at = 0; at < txnIds.length; at += forgetIdsMax)
        this.send(
          home,
          { kind: "forget", txnIds: txnIds.slice(at, at + forgetIdsMax) },
          backgroundMs,
          () => {},
        );
  }

  /** Runs `run` after the delay, or as soon as the router closes. */
  after(delayMs: number, run: () => void): void {
    if (this.#isClosed) return run();
    const cancel = this.#context.clock.after(delayMs, () => {
      this.#timers.delete(cancel);
      run();
    });
    this.#timers.set(cancel, run);
  }

  /**
   * Calls `done` once no step is in flight, or after `backgroundMs`. A router that stopped earlier would
   * leave the keys of acknowledged transactions locked until their leaders settle them (R87).
   */
  drain(done: () => void): void {
    const { clock } = this.#context;
    const untilMs = clock.nowMs() + backgroundMs;
    const poll = (): void => {
      if (this.#inFlight === 0 || clock.nowMs() >= untilMs) done();
      else clock.after(drainPollMs, poll);
    };
    poll();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  shuttingDown(): Failure {
    const { stats } = this.#context;
    const failure = failureOf(stats, "unavailable", "this node is shutting down", { attempts: 0 });
    return { ...failure, outcome: "not_applied" };
  }

  close(): void {
    this.#isClosed = true;
    for (const [cancel, run] of this.#timers) {
      cancel();
      run();
    }
    this.#timers.clear();
  }
}
