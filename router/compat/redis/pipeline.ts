import {
  type Attribution,
  type GroupId,
  latin1Of,
  type TxnCompare,
  type TxnOp,
  txnOpsMax,
  txnReadBytesMax,
} from "#proto";
import type { Permissions } from "#router/http";
import { confirmReads, type Failure, type Reading, type ReadSpec, type TxnOutcome } from "#router/routing";
import type { KeyWork, OpResult, Responder } from "./command.ts";
import { CommandQueue, type CommandQueueOptions, type Exclusive } from "./command-queue.ts";
import type { Databases } from "./databases.ts";
import { errorOf, isClusterFailure, replyOf } from "./errors.ts";
import type { LargeCommands } from "./large-commands.ts";
import { type Operation, PendingCommand } from "./pending-command.ts";
import { nullArray, type Reply, ReplyError } from "./reply.ts";

const tooLargeToBeAtomic = new ReplyError(
  `ERR MSET is atomic, and so limited to ${txnOpsMax} keys and ${txnReadBytesMax} bytes: divide it, or pipeline one SET for each key`,
);

/** Limits the keys of scripts that start together. Each of them conflicts with a write of any of those. */
const groupKeysMax = 32;

export interface PipelineOptions extends Pick<CommandQueueOptions, "clock" | "limits" | "unread"> {
  readonly databases: Databases;
  readonly largeCommands: LargeCommands;
  /** The client's settings. They do not change while commands are in flight. */
  readonly choice: () => {
    readonly database: number;
    readonly freshness: ReadSpec;
    readonly attribution: Attribution | undefined;
    /** Becomes false when the token ends or loses a permission. Queued commands then fail (R83). */
    readonly isAuthenticated: boolean;
  };
}

/** Returns the conditions of a transaction, or undefined if they are unknown and it must abort. */
export type Conditions = () => readonly TxnCompare[] | undefined;

export interface QueuedScript {
  /** @param keys - those of all the scripts that start with it */
  run(keys: readonly string[], done: (reply: Reply) => void): void;
  respond(reply: Reply): void;
}

/** Consecutive scripts that start together. One queue of scripts runs them in order. */
interface ScriptGroup extends Exclusive {
  readonly permissions: Permissions;
  readonly keys: Set<string>;
  /** Undefined unless it holds all of the keys. */
  readonly shard: GroupId | undefined;
  readonly scripts: QueuedScript[];
}

/** Turns the key commands of one client into the steps of its `CommandQueue` (R133). */
export class Pipeline {
  readonly #options: PipelineOptions;
  readonly #queue: CommandQueue;
  #lastScripts: ScriptGroup | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.#queue = this.#newQueue();
  }

  /** @param spec - how its gets read. Default: as the client has chosen */
  #newQueue(spec?: ReadSpec): CommandQueue {
    const { databases, choice, clock, limits, unread } = this.#options;
    return new CommandQueue({
      clock,
      limits,
      unread,
      batches: databases.batches,
      shardOf: this.#shardOf,
      perform: (request, done) => {
        const { database, freshness: chosen, attribution, isAuthenticated } = choice();
        const freshness = spec ?? chosen;
        if (isAuthenticated) databases.perform(database, { ...request, freshness, attribution }, done);
        else for (const index of request.ops.keys()) done(tokenEnded, index);
      },
    });
  }

  readonly #shardOf = (key: Uint8Array): GroupId | undefined =>
    this.#options.databases.shardOf(this.#options.choice().database, key);

  /** Further commands should stay unparsed, which costs far less memory than their queued work (R41). */
  get isReadWindowFull(): boolean {
    return this.#queue.isReadWindowFull;
  }

  /**
   * Queues a command until the next `dispatch`.
   * @throws ReplyError if it must be atomic, and has more keys or bytes than one transaction
   */
  add(work: KeyWork, responder: Responder): void {
    const { ops, isAtomic } = work;
    const { choice } = this.#options;
    const isRead = ops.every(({ kind }) => kind === "get");
    if (isAtomic === true) this.#addAtomic(work, responder);
    else if (isRead && choice().freshness.consistency === "stale")
      addOperations(this.#queue, new PendingCommand(work, responder), true);
    else if (ops.length === 1) addOperations(this.#queue, new PendingCommand(work, responder), false);
    else if (isRead) this.#addReads(work, responder);
    else if (ops.every(({ kind }) => kind === "delete")) this.#addDeletes(work, responder);
    else if (fitsTransaction(ops)) this.#addAtomic(work, responder);
    else throw tooLargeToBeAtomic;
  }

  /** Deletes the keys in one transaction if they fit it, and otherwise in pages. */
  #addDeletes(work: KeyWork, responder: Responder): void {
    if (!fitsTransaction(work.ops)) {
      for (const operation of this.#byShard(work, responder)) this.#queue.add(operation);
      return;
    }
    const run: Exclusive["run"] = (finished) =>
      this.#transact([work], [], (outcome) => {
        // Only the router and the shards know the number of shards, and the sizes of the stored values.
        if (outcome.kind === "failed" && outcome.code === "request_too_large") {
          this.#queue.continueWith(this.#byShard(work, responder));
          return finished();
        }
        const reply = onlyReplyOf(repliesOf([work], outcome));
        responder.respond(reply);
        finished(reply);
      });
    this.#queue.add({ run, cancel: responder.respond });
  }

  #addAtomic(work: KeyWork, { respond }: Responder): void {
    const conditions = (): readonly TxnCompare[] => work.conditions ?? [];
    this.transact([work], conditions, (replies) => respond(onlyReplyOf(replies)));
  }

  /** Queues the marks of a `WATCH`. */
  addWatch(work: KeyWork, responder: Responder): void {
    for (const operation of this.#byShard(work, responder)) this.#queue.add(operation);
  }

  /** Groups operations that need no order among themselves, so that those of a shard share their batches. */
  #byShard(work: KeyWork, responder: Responder): Operation[] {
    const command = new PendingCommand(work, responder);
    const operations = work.ops.map((op, index) => ({ op, command, index, isUnordered: false }));
    return [...Map.groupBy(operations, ({ op }) => this.#shardOf(op.key)).values()].flat();
  }

  /**
   * Queues a script. It starts with the scripts directly before it, so that they share their requests, if it
   * has the same keys or all have few keys of one shard.
   */
  addScript(keys: readonly Uint8Array[], permissions: Permissions, script: QueuedScript): void {
    const names = new Set(keys.map(latin1Of));
    const shards = new Set(keys.map(this.#shardOf));
    const [shard] = shards.size === 1 ? shards : [];
    const last = this.#lastScripts;
    if (last !== undefined && last === this.#queue.last && last.permissions === permissions) {
      const added = [...names].filter((name) => !last.keys.has(name));
      const hasSameKeys = added.length === 0 && names.size === last.keys.size;
      const isInShard = shard !== undefined && shard === last.shard;
      if (hasSameKeys || (isInShard && last.keys.size + added.length <= groupKeysMax)) {
        for (const name of added) last.keys.add(name);
        last.scripts.push(script);
        return;
      }
    }
    const scripts = [script];
    const end = (): void => {
      if (this.#lastScripts?.scripts === scripts) this.#lastScripts = undefined;
    };
    this.#lastScripts = {
      permissions,
      keys: names,
      shard,
      scripts,
      run(finished) {
        end();
        runScripts(scripts, [...names], finished);
      },
      cancel(reply) {
        end();
        for (const { respond } of scripts) respond(reply);
      },
    };
    this.#queue.add(this.#lastScripts);
  }

  /** Reads keys at one instant: by two rounds if they fit a transaction, and otherwise in a snapshot. */
  #addReads(work: KeyWork, responder: Responder): void {
    const read = fitsTransaction(work.ops)
      ? this.#addFirstRound(work, responder)
      : (done: (reply: Reply) => void) => this.#readInSnapshot(work, responder, done);
    const run: Exclusive["run"] = (finished) =>
      read((reply) => {
        responder.respond(reply);
        finished();
      });
    this.#queue.add({ run });
  }

  /**
   * Queues independent reads of the keys. They pass the read window, because the size of up to a thousand
   * values is not known yet (R41).
   * @returns the step that completes the command after them
   */
  #addFirstRound(work: KeyWork, responder: Responder): (done: (reply: Reply) => void) => void {
    let first: readonly OpResult[] = [];
    let firstReply: Reply = null;
    const reply = (outcomes: readonly OpResult[]): Reply => {
      first = outcomes;
      return work.reply(outcomes);
    };
    const respond = (given: Reply): void => {
      firstReply = given;
    };
    const command = new PendingCommand({ ops: work.ops, reply }, { ...responder, respond }, txnReadBytesMax);
    addOperations(this.#queue, command, true);
    return (done) => {
      const readInSnapshot = (): void => {
        firstReply = null;
        command.discard();
        this.#readInSnapshot(work, responder, done);
      };
      if (command.lacksMemory) return readInSnapshot();
      if (first.length === 0) return done(firstReply);
      this.#confirm(work.ops, first, (areCurrent) => {
        if (areCurrent) return done(firstReply);
        this.#transact([work], [], (outcome) => {
          const locked = onlyReplyOf(repliesOf([work], outcome));
          // The values may have grown, the keys may span too many shards, or writers may have won the locks.
          if (locked instanceof ReplyError) readInSnapshot();
          else done(locked);
        });
      });
    };
  }

  /** Checks by a second round of reads that the first has seen one state (R88). */
  #confirm(gets: readonly TxnOp[], first: readonly OpResult[], done: (areCurrent: boolean) => void): void {
    const { databases, choice } = this.#options;
    const { database, freshness } = choice();
    const readings = new Map<TxnOp, Reading>();
    for (const [at, get] of gets.entries()) {
      const reading = readingOf(first[at]);
      if (reading !== undefined) readings.set(get, reading);
    }
    const read = (get: TxnOp, report: (reading: Reading | undefined) => void): void =>
      databases.perform(database, { ops: [get], freshness }, (outcome) => report(readingOf(outcome)));
    confirmReads(readings, read, done);
  }

  /** The gets have a queue of their own, so that a slow client cannot delay the large reads of others. */
  #readInSnapshot(work: KeyWork, responder: Responder, done: (reply: Reply) => void): void {
    const { largeCommands, choice } = this.#options;
    const read = (spec: ReadSpec): Promise<Reply> =>
      new Promise((respond) => {
        // `largeCommands` has admitted the memory of the reply.
        const command = new PendingCommand(work, { ...responder, respond, reserve: () => {} });
        command.isAdmitted = true;
        const queue = this.#newQueue(spec);
        addOperations(queue, command, true);
        queue.dispatch(true);
      });
    void largeCommands.read(choice().database, work, read).then(done);
  }

  /**
   * Queues commands as one atomic transaction.
   * @param done - receives the replies, or `nullArray` if a condition failed
   */
  transact(works: readonly KeyWork[], conditions: Conditions, done: (reply: Reply) => void): void {
    const run: Exclusive["run"] = (finished) => {
      const end = (reply: Reply): void => {
        done(reply);
        finished(reply);
      };
      const compares = conditions();
      if (compares === undefined) end(nullArray);
      else this.#transact(works, compares, (outcome) => end(repliesOf(works, outcome)));
    };
    this.#queue.add({ run, cancel: done });
  }

  #transact(
    works: readonly KeyWork[],
    compares: readonly TxnCompare[],
    end: (outcome: TxnOutcome) => void,
  ): void {
    const choice = this.#options.choice();
    const ops = works.flatMap((work) => work.ops);
    if (choice.isAuthenticated) this.#options.databases.transact(choice, { if: compares, then: ops }, end);
    else end(tokenEnded);
  }

  /**
   * Sends the queued work.
   * @param mayRead - false while the client is not consuming its replies
   */
  dispatch(mayRead: boolean): void {
    this.#queue.dispatch(mayRead);
  }
}

function addOperations(queue: CommandQueue, command: PendingCommand, isUnordered: boolean): void {
  for (const [index, op] of command.work.ops.entries()) queue.add({ op, command, index, isUnordered });
}

/** Whether the keys and the values that the operations carry are within the limits of one transaction. */
function fitsTransaction(ops: readonly TxnOp[]): boolean {
  const bytes = ops.reduce((sum, op) => sum + op.key.length + ("value" in op ? op.value.length : 0), 0);
  return ops.length <= txnOpsMax && bytes <= txnReadBytesMax;
}

/** @returns undefined if the read has failed */
function readingOf(outcome: OpResult | undefined): Reading | undefined {
  return outcome?.kind === "found" || outcome?.kind === "absent" ? outcome : undefined;
}

/** @param finished - receives the reply of a script that the cluster has failed, if there is one */
function runScripts(
  scripts: readonly QueuedScript[],
  keys: readonly string[],
  finished: (failure: Reply | undefined) => void,
): void {
  let open = scripts.length;
  let failure: Reply | undefined;
  for (const script of scripts)
    script.run(keys, (reply) => {
      script.respond(reply);
      if (isClusterFailure(reply)) failure = reply;
      open -= 1;
      if (open === 0) finished(failure);
    });
}

const tokenEnded: Failure = {
  kind: "failed",
  code: "unauthenticated",
  detail: "the token has ended or lost a permission",
  outcome: "not_applied",
  attempts: 0,
};

/** The reply of a command that has run as a transaction. If its conditions fail, that is 0. */
function onlyReplyOf(replies: Reply): Reply {
  if (Array.isArray(replies)) return replies[0] as Reply;
  return replies === nullArray ? 0 : replies;
}

/** @returns the reply of each command, `nullArray` if a condition failed, or the transaction's error */
function repliesOf(works: readonly KeyWork[], outcome: TxnOutcome): Reply {
  if (outcome.kind !== "applied") return errorOf(outcome.kind === "failed" ? outcome : outcome.rejection);
  if (!outcome.succeeded) return nullArray;
  let at = 0;
  return works.map((work) => {
    const own = outcome.results.slice(at, at + work.ops.length);
    at += work.ops.length;
    return replyOf(work, own);
  });
}
