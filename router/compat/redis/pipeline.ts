import { type Attribution, type GroupId, latin1Of, type TxnCompare, type TxnOp } from "#proto";
import type { Permissions } from "#router/http";
import type { Failure, ReadSpec, TxnOutcome } from "#router/routing";
import type { KeyWork, OpResult, Responder } from "./command.ts";
import { CommandQueue, type CommandQueueOptions, type Exclusive } from "./command-queue.ts";
import type { Databases } from "./databases.ts";
import { errorOf, isClusterFailure, replyOf } from "./errors.ts";
import { confirmGets, fitsTransaction, tooLargeToBeAtomic } from "./multi-key.ts";
import { PendingCommand } from "./pending-command.ts";
import { nullArray, type Reply } from "./reply.ts";

/** Limits the keys of scripts that start together. Each of them conflicts with a write of any of those. */
const groupKeysMax = 32;

export interface PipelineOptions extends Pick<CommandQueueOptions, "clock" | "limits" | "unread"> {
  readonly databases: Databases;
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

/** Turns the key commands of one client into the steps of its `CommandQueue`, and keeps each one atomic. */
export class Pipeline {
  readonly #options: PipelineOptions;
  readonly #queue: CommandQueue;
  #lastScripts: ScriptGroup | undefined;

  constructor(options: PipelineOptions) {
    this.#options = options;
    const { databases, choice, clock, limits, unread } = options;
    this.#queue = new CommandQueue({
      clock,
      limits,
      unread,
      shardOf: this.#shardOf,
      perform: (request, done) => {
        const { database, freshness, attribution, isAuthenticated } = choice();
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
   * @throws ReplyError if it has more keys or bytes than one transaction
   */
  add(work: KeyWork, responder: Responder): void {
    const { ops, isAtomic } = work;
    const { choice } = this.#options;
    const isRead = ops.every(({ kind }) => kind === "get");
    if (isAtomic === true) this.#addAtomic(work, responder);
    else if (isRead && choice().freshness.consistency === "stale") this.#addByKey(work, responder, true);
    else if (ops.length === 1) this.#addByKey(work, responder);
    else if (!fitsTransaction(ops)) throw tooLargeToBeAtomic;
    else if (isRead) this.#addReads(work, responder);
    else this.#addAtomic(work, responder);
  }

  #addAtomic(work: KeyWork, { respond }: Responder): void {
    const conditions = (): readonly TxnCompare[] => work.conditions ?? [];
    this.transact([work], conditions, (replies) => respond(onlyReplyOf(replies)));
  }

  /** Queues the marks of a `WATCH`. They need no order among themselves, so each shard gets one batch. */
  addWatch(work: KeyWork, responder: Responder): void {
    const command = new PendingCommand(work, responder);
    const marks = work.ops.map((op, index) => ({ op, index, shard: this.#shardOf(op.key) ?? 0 }));
    for (const { op, index } of marks.sort((a, b) => a.shard - b.shard))
      this.#queue.add({ op, command, index, isUnordered: false });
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

  /**
   * Reads the keys independently, and in a transaction only if one of them changes meanwhile. The first round
   * passes the read window, because the size of up to a thousand values is not known yet (R41).
   */
  #addReads(work: KeyWork, responder: Responder): void {
    const { databases, choice, limits } = this.#options;
    let first: readonly OpResult[] = [];
    let firstReply: Reply = null;
    const reply = (outcomes: readonly OpResult[]): Reply => {
      first = outcomes;
      return work.reply(outcomes);
    };
    const respond = (given: Reply): void => {
      firstReply = given;
    };
    this.#addByKey({ ...work, reply }, { ...responder, respond }, true);
    const run = (finished: () => void): void => {
      const end = (given: Reply): void => {
        responder.respond(given);
        finished();
      };
      if (first.length === 0) return end(firstReply);
      const { database, freshness } = choice();
      const read = (get: TxnOp, done: (outcome: OpResult) => void): void =>
        databases.perform(database, { ops: [get], freshness }, done);
      confirmGets({ gets: work.ops, first, read, valueBytesMax: limits().maxValueBytes }, (areCurrent) => {
        if (areCurrent) end(firstReply);
        else if (!fitsTransaction(work.ops, first)) end(tooLargeToBeAtomic);
        else this.#transact([work], [], (replies) => end(onlyReplyOf(replies)));
      });
    };
    this.#queue.add({ run });
  }

  #addByKey(work: KeyWork, responder: Responder, isUnordered = false): void {
    const command = new PendingCommand(work, responder);
    for (const [index, op] of work.ops.entries()) this.#queue.add({ op, command, index, isUnordered });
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
      else this.#transact(works, compares, end);
    };
    this.#queue.add({ run, cancel: done });
  }

  #transact(works: readonly KeyWork[], compares: readonly TxnCompare[], done: (reply: Reply) => void): void {
    const end = (outcome: TxnOutcome): void => {
      if (outcome.kind === "applied") done(outcome.succeeded ? repliesOf(works, outcome.results) : nullArray);
      else done(errorOf(outcome.kind === "failed" ? outcome : outcome.rejection));
    };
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

function repliesOf(works: readonly KeyWork[], outcomes: readonly OpResult[]): Reply {
  let at = 0;
  return works.map((work) => {
    const own = outcomes.slice(at, at + work.ops.length);
    at += work.ops.length;
    return replyOf(work, own);
  });
}
