import { equalBytes, type GroupId, txnOpsMax } from "#proto";
import { type HttpLimits, readsMaxOf, type UnreadResponses } from "#router/http";
import type { Failure, Requester } from "#router/routing";
import type { Clock } from "#runtime";
import { batchAcrossShards, batchInShard, conflict } from "./batches.ts";
import type { OpResult } from "./command.ts";
import { ConcurrentReads, type Gets } from "./concurrent-reads.ts";
import type { KeyRequest } from "./databases.ts";
import { earlierWriteFailed, errorOf, isClusterFailure } from "./errors.ts";
import type { Operation } from "./pending-command.ts";
import type { Reply } from "./reply.ts";

/** A step that runs alone, such as a transaction. */
export interface Exclusive {
  /** @param finished - receives the reply of a write, if the step has one */
  run(finished: (reply?: Reply) => void): void;
  /** Ends a step that may write, without running it. */
  readonly cancel?: (reply: Reply) => void;
}

export type Step = Operation | Exclusive;

type BatchRequest = Pick<KeyRequest, "ops" | "requester" | "spansShards" | "onCommitted">;

export interface CommandQueueOptions {
  readonly clock: Clock;
  readonly limits: () => HttpLimits;
  /** Accounts for the memory held for clients: incomplete commands, commands in flight and unread replies. */
  readonly unread: UnreadResponses;
  /** Counts the batches of all connections of the process. */
  readonly batches: { inFlight: number };
  /** The shard of a key, according to the route cache. */
  shardOf(key: Uint8Array): GroupId | undefined;
  /** Sends operations in one request. `done` is called once for each. */
  perform(request: BatchRequest, done: (outcome: OpResult, index: number) => void): void;
}

/**
 * Runs the steps of one connection so that they take effect in their order (R133, ADR 120). At any time it
 * has in flight either some gets, or one batch of operations, or one exclusive step. Only a batch across
 * shards may start while earlier ones have committed and still wait for their results.
 */
export class CommandQueue {
  readonly #options: CommandQueueOptions;
  readonly #reads: ConcurrentReads;
  /** The waiting steps are those of `#front` in reverse, and then those of `#back`. */
  #front: Step[] = [];
  #back: Step[] = [];
  /** The gets that are waiting or in flight. */
  #openGets = 0;
  /** The shard of the ordered gets in flight. */
  #readShard: GroupId | undefined;
  /** A batch or an exclusive step is in flight. */
  #isBusy = false;
  #isAdvancing = false;
  #mayRead = true;
  /** Lowered while the route cache has not learnt of a split. */
  #batchOpsMax = txnOpsMax;
  /** The batches across shards that have committed, and hold locks until their results arrive. */
  readonly #finishing = new Set<readonly Operation[]>();

  constructor(options: CommandQueueOptions) {
    this.#options = options;
    this.#reads = new ConcurrentReads({
      clock: options.clock,
      unread: options.unread,
      windowMax: readsMaxOf(options.limits()),
      send: (gets, done) =>
        options.perform(requestOf(gets), (outcome, index) => index === 0 && done(outcome)),
      end: (gets, outcome) => this.#endRead(gets, outcome),
    });
  }

  get isReadWindowFull(): boolean {
    return this.#openGets >= this.#reads.window;
  }

  /** The last step, unless it has started. */
  get last(): Step | undefined {
    return this.#back.at(-1) ?? this.#front[0];
  }

  /** Queues a step until the next `dispatch`. */
  add(step: Step): void {
    if (isGet(step)) this.#openGets += 1;
    this.#back.push(step);
  }

  /** Lets the step in flight continue as these operations, before all waiting steps. */
  continueWith(operations: readonly Operation[]): void {
    this.#front.push(...operations.toReversed());
  }

  /** @param mayRead - false while the client is not consuming its replies */
  dispatch(mayRead: boolean): void {
    this.#mayRead = mayRead;
    this.#advance();
  }

  get #next(): Step | undefined {
    if (this.#front.length === 0 && this.#back.length > 0) {
      this.#front = this.#back.reverse();
      this.#back = [];
    }
    return this.#front.at(-1);
  }

  /** A step may end synchronously, so this loops instead of recursing, which could overflow the stack. */
  #advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    while (!this.#isBusy && this.#startNext());
    this.#isAdvancing = false;
  }

  /** @returns false if no step can start */
  #startNext(): boolean {
    const step = this.#next;
    if (step === undefined) return false;
    const isIdle = this.#reads.count === 0;
    const { shardOf, limits, batches } = this.#options;
    const rules = { shardOf, mayRead: this.#mayRead };
    const maySpan = isIdle && this.#front.length + this.#back.length > 1;
    const across = maySpan
      ? batchAcrossShards(this.#operations(), rules, this.#reads.areSmall, batches.inFlight)
      : undefined;
    if (this.#finishing.values().some((earlier) => across === undefined || conflict(earlier, across)))
      return false;
    if (across !== undefined) this.#sendAcrossShards(across);
    else if ("op" in step && isGet(step)) return this.#startRead(step);
    else if (!isIdle) return false;
    else if ("op" in step) {
      const size = { opsMax: this.#batchOpsMax, valueBytesMax: limits().maxValueBytes };
      const batch = batchInShard(step, this.#operations(), rules, size);
      this.#send(batch, requestOf(batch), (outcomes) => this.#finish(this.#endBatch(batch, outcomes)));
    } else {
      this.#isBusy = true;
      this.#front.pop();
      step.run((reply) => this.#finish(isClusterFailure(reply)));
    }
    return true;
  }

  /** The waiting operations before the first exclusive step. */
  *#operations(): Generator<Operation> {
    const { length } = this.#front;
    for (let at = 0; ; at++) {
      const step = at < length ? this.#front[length - 1 - at] : this.#back[at - length];
      if (step === undefined || !("op" in step)) return;
      yield step;
    }
  }

  /** @returns false if the get must wait */
  #startRead(first: Operation): boolean {
    const reads = this.#reads;
    if (first.command.isDecided) {
      this.#front.pop();
      this.#end(first, { kind: "absent" });
      return true;
    }
    if (!this.#mayRead || reads.count >= reads.window) return false;
    if (!first.isUnordered) {
      const shard = this.#options.shardOf(first.op.key);
      if (reads.count > 0 && (shard === undefined || shard !== this.#readShard)) return false;
      this.#readShard = shard;
    }
    this.#front.pop();
    const gets: [Operation, ...Operation[]] = [first];
    for (let next = this.#next; gets.length < reads.window && sharesRead(first, next); next = this.#next) {
      gets.push(next);
      this.#front.pop();
    }
    reads.start(gets);
    return true;
  }

  #endRead(gets: Gets, outcome: OpResult): void {
    for (const get of gets) {
      const revision = outcome.kind === "found" ? outcome.stored.revision : 0;
      const isChanged = outcome.kind !== "failed" && (get.revision ?? revision) !== revision;
      this.#end(get, isChanged ? changedBeforeRead : outcome);
    }
    if (outcome.kind === "failed" && (outcome.code === "timeout" || outcome.code === "unavailable"))
      this.#failGets(this.#options.shardOf(gets[0].op.key), outcome);
    this.#advance();
  }

  /** Otherwise each run of gets for a shard that is down would delay the connection by a whole timeout. */
  #failGets(shard: GroupId | undefined, failure: Failure): void {
    const isForShard = (step: Step): boolean =>
      "op" in step && isGet(step) && this.#options.shardOf(step.op.key) === shard;
    for (const step of this.#remove(isForShard)) if ("op" in step) this.#end(step, failure);
  }

  /** @param batch - the first waiting steps */
  #send(batch: readonly Operation[], request: BatchRequest, done: (outcomes: OpResult[]) => void): void {
    this.#isBusy = true;
    for (const operation of batch) if (this.#next === operation) this.#front.pop();
    const outcomes: OpResult[] = new Array(batch.length);
    let open = batch.length;
    const { perform, batches } = this.#options;
    batches.inFlight += 1;
    perform(request, (outcome, index) => {
      outcomes[index] = outcome;
      open -= 1;
      if (open > 0) return;
      batches.inFlight -= 1;
      done(outcomes);
    });
  }

  /**
   * The commit fixes the batch's place in the order (R87), so the next batch can share its last round.
   *
   * A batch without an effect is repeated shard by shard. Its commands then take no locks, and each has an
   * outcome of its own, whether the transaction has met other locks, a limit, or a shard that is down.
   */
  #sendAcrossShards(batch: readonly Operation[]): void {
    const onCommitted = (): void => {
      this.#finishing.add(batch);
      this.#finish(false);
    };
    this.#send(batch, { ...requestOf(batch), spansShards: true, onCommitted }, (outcomes) => {
      if (this.#finishing.has(batch)) {
        this.#endBatch(batch, outcomes);
        this.#finishing.delete(batch);
        this.#advance();
      } else if (hadNoEffect(batch, outcomes)) {
        this.continueWith(batch.map((operation) => ({ ...operation, isDivided: true })));
        this.#finish(false);
      } else this.#finish(this.#endBatch(batch, outcomes));
    });
  }

  /** @returns whether the cluster has failed a write */
  #endBatch(batch: readonly Operation[], outcomes: readonly OpResult[]): boolean {
    const repeated: Operation[] = [];
    let failure: Failure | undefined;
    this.#batchOpsMax = txnOpsMax;
    for (const [i, outcome] of outcomes.entries()) {
      const operation = batch[i] as Operation;
      if (outcome.kind === "failed" && outcome.code === "cross_shard" && batch.length > 1) {
        this.#batchOpsMax = Math.ceil(batch.length / 2);
        repeated.push(operation);
      } else if (isGet(operation) && outcome.kind === "rejected")
        repeated.push({ ...operation, revision: outcome.revision });
      else {
        if (isGet(operation)) this.#reads.adapt(outcome);
        // After a failed mark, `EXEC` reports a conflict.
        else if (outcome.kind === "failed" && operation.op.kind !== "mark") failure = outcome;
        this.#end(operation, outcome);
      }
    }
    this.#front.push(...repeated.reverse());
    return failure !== undefined && isClusterFailure(errorOf(failure));
  }

  /** @param hasFailed - a write is missing or may still be applied, so the waiting writes must not pass it */
  #finish(hasFailed: boolean): void {
    if (hasFailed) {
      const mayWrite = (step: Step): boolean => ("op" in step ? !isGet(step) : step.cancel !== undefined);
      for (const step of this.#remove(mayWrite)) {
        if ("op" in step) this.#end(step, earlierWriteFailed);
        else step.cancel?.(errorOf(earlierWriteFailed));
      }
    }
    this.#isBusy = false;
    this.#advance();
  }

  /** @returns the waiting steps that it has removed */
  #remove(selects: (step: Step) => boolean): Step[] {
    const waiting = [...this.#front.toReversed(), ...this.#back];
    this.#front = [];
    this.#back = waiting.filter((step) => !selects(step));
    return waiting.filter(selects);
  }

  #end(operation: Operation, outcome: OpResult): void {
    if (isGet(operation)) this.#openGets -= 1;
    operation.command.take(operation.index, outcome);
  }
}

function isGet(step: Step): boolean {
  return "op" in step && step.op.kind === "get";
}

function sharesRead(first: Operation, next: Step | undefined): next is Operation {
  if (next === undefined || !("op" in next) || !isGet(next)) return false;
  return next.isUnordered === first.isUnordered && equalBytes(next.op.key, first.op.key);
}

/** Whether all operations have failed, and none may have been applied. */
function hadNoEffect(batch: readonly Operation[], outcomes: readonly OpResult[]): boolean {
  const isRead = batch.every(isGet);
  return outcomes.every((one) => one.kind === "failed" && (isRead || one.outcome === "not_applied"));
}

function requestOf(operations: readonly Operation[]): BatchRequest {
  const beginWait: Requester["beginWait"] = (budget) =>
    operations.every(({ command }) => command.responder.requester?.beginWait(budget) !== false);
  return { ops: operations.map(({ op }) => op), requester: { beginWait } };
}

const changedBeforeRead: Failure = {
  kind: "failed",
  code: "contention",
  detail: "the value did not fit the response to the writes around it, and has changed since; read it again",
  attempts: 1,
};
