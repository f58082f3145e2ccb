import {
  type Attribution,
  carriedBytes,
  hasFeature,
  type TxnCompare,
  type TxnOp,
  txnOpsMax,
  txnReadBytesMax,
} from "#proto";
import {
  countedBytesMin,
  firstReadWindow,
  type HttpLimits,
  KeyScheduler,
  nextReadWindow,
  type Permissions,
  readsMaxOf,
  type Task,
  tooMuchUnreadText,
  type UnreadResponses,
} from "#router/http";
import { confirmReads, type Failure, type ReadSpec, type Requester, type TxnOutcome } from "#router/routing";
import type { Clock } from "#runtime";
import { type KeyWork, type OpResult, type Responder, replyBytesMax } from "./command.ts";
import { type Databases, timeoutMs } from "./databases.ts";
import { errorOf, replyOf } from "./errors.ts";
import { fitsTransaction, readingOf, readingsOf } from "./multi-key.ts";
import { nullArray, type Reply, ReplyError } from "./reply.ts";

/** The most that a batch of writes should carry. */
const batchBytesMax = 256 * 1024;
/** Each task of scripts holds the values of its keys, whose size is not known in advance (R41). */
const scriptTasksMax = 32;

export interface PipelineOptions {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly clusterVersion: () => number;
  readonly limits: () => HttpLimits;
  /** Accounts for the memory held for clients: incomplete commands, commands in flight and unread replies. */
  readonly unread: UnreadResponses;
  /** The client's settings. They do not change while commands are in flight. */
  readonly choice: () => {
    readonly database: number;
    readonly freshness: ReadSpec;
    readonly attribution: Attribution | undefined;
    /** Becomes false when the token ends or loses a permission. Queued commands then fail (R83). */
    readonly isAuthenticated: boolean;
  };
}

/** A command whose operations are in flight. */
interface Pending {
  readonly work: KeyWork;
  readonly outcomes: OpResult[];
  open: number;
  /** Total size of the values read so far. */
  bytes: number;
  /** Bytes that the connection has accounted for this reply so far. */
  reservedBytes: number;
  /** Memory for the reply has been reserved. */
  isAdmitted: boolean;
  readonly responder: Responder;
}

/** The destination of an operation's outcome, or a transaction that needs exclusive use of its keys. */
type Place =
  | { readonly pending: Pending; readonly index: number }
  | { readonly run: Run; readonly scripts?: Scripts };
type Run = (finished: () => void) => void;
/** Scripts that start together. They keep their order only with the same permissions. */
type Scripts = { readonly permissions: Permissions; readonly runs: Run[] };

/** Returns the conditions of a transaction, or undefined if they are unknown and it must abort. */
export type Conditions = () => readonly TxnCompare[] | undefined;

/**
 * Executes the key commands of one client: concurrently across keys, and in command order on each key.
 * Consecutive operations on one key are batched into one request.
 */
export class Pipeline {
  readonly #options: PipelineOptions;
  readonly #readsMax: number;
  readonly #sequence: KeyScheduler<Place>;
  /** How many reads may be in flight. */
  #window = firstReadWindow;
  #scriptTasks = 0;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.#readsMax = readsMaxOf(options.limits());
    this.#sequence = new KeyScheduler({
      readsMax: this.#window,
      joins: (task, op) => this.#joins(task, op),
      begin: (task) => this.#begin(task),
    });
  }

  /** Further commands should stay unparsed, which costs far less memory than their queued work (R41). */
  get isReadWindowFull(): boolean {
    return this.#sequence.pendingReads >= this.#window || this.#scriptTasks >= scriptTasksMax;
  }

  /** Queues a command until the next `dispatch`. */
  add(work: KeyWork, responder: Responder): void {
    const { ops, isAtomic, conditions = [] } = work;
    const { clusterVersion, choice } = this.#options;
    if (isAtomic === true) {
      this.transact([work], { keys: keysOf(work), conditions: () => conditions }, (reply) =>
        responder.respond(Array.isArray(reply) ? (reply[0] as Reply) : reply === nullArray ? 0 : reply),
      );
    } else if (!fitsTransaction(ops) || !hasFeature(clusterVersion(), "commitSteps"))
      this.#addByKey(work, responder);
    else if (ops.every(({ kind }) => kind === "put" || kind === "delete")) this.#addWrites(work, responder);
    else if (ops.every(({ kind }) => kind === "get") && choice().freshness.consistency !== "stale")
      this.#addReads(work, responder);
    else this.#addByKey(work, responder);
  }

  /**
   * Queues a script. Consecutive scripts on the same keys start together, and in order, so that they can
   * share a commit.
   */
  addScript(keys: readonly Uint8Array[], permissions: Permissions, script: Run): void {
    const waiting = this.#sequence.lastWaiting(keys);
    if (waiting !== undefined && "scripts" in waiting && waiting.scripts.permissions === permissions) {
      waiting.scripts.runs.push(script);
      return;
    }
    const runs = [script];
    const run: Run = (finished) => {
      let open = runs.length;
      for (const one of runs)
        one(() => {
          open -= 1;
          if (open > 0) return;
          this.#scriptTasks -= 1;
          finished();
        });
    };
    this.#scriptTasks += 1;
    this.#sequence.addExclusive(keys, { run, scripts: { permissions, runs } });
  }

  #addWrites(work: KeyWork, responder: Responder): void {
    const run = (finished: () => void): void => this.#runTogether(work, responder, finished);
    this.#sequence.addExclusive(keysOf(work), { run });
  }

  /**
   * Reads the keys independently, and in a transaction only if one of them changes meanwhile. The first round
   * passes the read window, because the size of up to a thousand values is not known yet (R41).
   */
  #addReads(work: KeyWork, responder: Responder): void {
    const { databases, choice } = this.#options;
    let first: readonly OpResult[] = [];
    let firstReply: Reply = null;
    const reply = (outcomes: readonly OpResult[]): Reply => {
      first = outcomes;
      return work.reply(outcomes);
    };
    const respond = (given: Reply): void => {
      firstReply = given;
    };
    this.#addByKey({ ...work, reply }, { ...responder, respond });
    const run = (finished: () => void): void => {
      const end = (areCurrent: boolean): void => {
        if (!areCurrent) return this.#runTogether(work, responder, finished);
        responder.respond(firstReply);
        finished();
      };
      if (first.length === 0 || !fitsTransaction(work.ops, first)) return end(true);
      const { database, freshness } = choice();
      confirmReads(
        readingsOf(work.ops, first),
        (get, done) =>
          databases.perform(database, { ops: [get], freshness }, (outcome) => done(readingOf(outcome))),
        end,
      );
    };
    this.#sequence.addExclusive(keysOf(work), { run });
  }

  /** Runs a command that holds its keys as one transaction, or key by key if it exceeds a limit. */
  #runTogether(work: KeyWork, responder: Responder, finished: () => void): void {
    const respond = (reply: Reply): void => {
      responder.respond(reply);
      finished();
    };
    this.#transact([], work.ops, (outcome) => {
      if (outcome.kind === "applied") respond(replyOf(work, outcome.results));
      else if (outcome.kind === "failed" && outcome.code !== "request_too_large") respond(errorOf(outcome));
      else {
        const byKey = new Pipeline(this.#options);
        byKey.#addByKey(work, { ...responder, respond });
        byKey.dispatch(true);
      }
    });
  }

  #addByKey(work: KeyWork, responder: Responder): void {
    const { ops } = work;
    const pending: Pending = {
      work,
      outcomes: new Array(ops.length),
      open: ops.length,
      bytes: 0,
      reservedBytes: 0,
      isAdmitted: false,
      responder,
    };
    for (const [index, op] of ops.entries()) this.#sequence.add(op, { pending, index });
  }

  /**
   * Queues commands as one atomic transaction. It starts after `dispatch`, once all earlier work on its keys
   * has finished.
   * @param done - receives the replies, or `nullArray` if a condition failed
   */
  transact(
    works: readonly KeyWork[],
    { keys, conditions }: { readonly keys: readonly Uint8Array[]; readonly conditions: Conditions },
    done: (reply: Reply) => void,
  ): void {
    const run = (finished: () => void): void => {
      const end = (reply: Reply): void => {
        done(reply);
        finished();
      };
      const compares = conditions();
      if (compares === undefined) return end(nullArray);
      const ops = works.flatMap((work) => work.ops);
      this.#transact(compares, ops, (outcome) => {
        if (outcome.kind === "applied")
          end(outcome.succeeded ? repliesOf(works, outcome.results) : nullArray);
        else end(errorOf(outcome.kind === "failed" ? outcome : outcome.rejection));
      });
    };
    this.#sequence.addExclusive(keys, { run });
  }

  #transact(
    compares: readonly TxnCompare[],
    ops: readonly TxnOp[],
    done: (outcome: TxnOutcome) => void,
  ): void {
    const choice = this.#options.choice();
    if (choice.isAuthenticated) this.#options.databases.transact(choice, { if: compares, then: ops }, done);
    else done(tokenEnded);
  }

  /**
   * Sends the queued work.
   * @param mayRead - false while the client is not consuming its replies
   */
  dispatch(mayRead: boolean): void {
    this.#sequence.readsMax = mayRead ? this.#window : 0;
    this.#sequence.startReady();
  }

  /**
   * Whether `op` may join the batch `task`. A batch of only gets is a single read, limited by the window.
   * Gets mixed with writes go through the shard's log, and the shard retains their results, so fewer are
   * allowed.
   */
  #joins(task: Task<Place>, op: TxnOp): boolean {
    const reads = task.reads + (op.kind === "get" ? 1 : 0);
    if (reads > task.ops.length) return reads <= this.#window;
    const readsMax = Math.floor(txnReadBytesMax / this.#options.limits().maxValueBytes);
    if (reads > readsMax || task.ops.length >= txnOpsMax) return false;
    let bytes = carriedBytes(op);
    if (bytes > 0) for (const one of task.ops) bytes += carriedBytes(one);
    return bytes <= batchBytesMax;
  }

  #begin(task: Task<Place>): void {
    const [first] = task.slots;
    if (first !== undefined && "run" in first) {
      first.run(() => this.#sequence.finished(task));
      return;
    }
    this.#perform(task);
  }

  /** @param deadlineMs - until when a read may wait for memory; set by its first deferral */
  #perform(task: Task<Place>, deadlineMs?: number): void {
    const { databases, choice } = this.#options;
    const { database, freshness, attribution, isAuthenticated } = choice();
    if (!isAuthenticated) return this.#fail(task, tokenEnded);
    const { ops } = task;
    let open = ops.length;
    let isDeferred = false;
    const beginWait: Requester["beginWait"] = (budget) =>
      task.slots.every(
        (place) => "run" in place || place.pending.responder.requester?.beginWait(budget) !== false,
      );
    databases.perform(
      database,
      { ops, freshness, attribution, requester: { beginWait } },
      (outcome, index) => {
        // All gets of a task share one outcome.
        if (task.isRead && index === 0) isDeferred = !this.#admit(task, outcome, deadlineMs);
        if (isDeferred) return;
        const place = task.slots[index];
        if (place !== undefined && "pending" in place) take(place.pending, place.index, outcome);
        open -= 1;
        if (open === 0) this.#sequence.finished(task);
      },
    );
  }

  /**
   * Reserves memory for the replies that will contain a value, or defers the read (R41). A command is
   * admitted once, as if all its remaining values had this size. Otherwise commands that each hold a partial
   * reply could deadlock.
   */
  #admit(task: Task<Place>, outcome: OpResult, deadlineMs: number | undefined): boolean {
    const valueBytes = outcome.kind === "found" ? outcome.stored.value.length : 0;
    this.#window = outcome.kind === "failed" ? 1 : nextReadWindow(this.#window, valueBytes, this.#readsMax);
    if (this.#sequence.readsMax > 0) this.#sequence.readsMax = this.#window;
    if (valueBytes < countedBytesMin) return true;
    const { unread, clock } = this.#options;
    const places = task.slots.filter((place) => "pending" in place);
    const commands = [...new Set(places.map(({ pending }) => pending))].filter(
      ({ isAdmitted }) => !isAdmitted,
    );
    const estimate = ({ open }: Pending): number => Math.min(open * valueBytes, replyBytesMax);
    const bytes = commands.reduce((sum, pending) => sum + estimate(pending), 0);
    if (isBlocking(task) || unread.admits(bytes)) {
      for (const pending of commands) {
        pending.isAdmitted = true;
        reserveUpTo(pending, pending.bytes + estimate(pending));
      }
      return true;
    }
    this.#defer(task, bytes, deadlineMs ?? clock.nowMs() + timeoutMs);
    return false;
  }

  /** A separate method, because closures created in `#admit` would keep the dropped value alive. */
  #defer(task: Task<Place>, bytes: number, deadlineMs: number): void {
    this.#options.unread.defer({
      bytes,
      deadlineMs,
      isBlocking: () => isBlocking(task),
      retry: () => this.#perform(task, deadlineMs),
      reject: () => this.#fail(task, memoryExhausted),
    });
  }

  #fail(task: Task<Place>, failure: OpResult): void {
    for (const place of task.slots) if ("pending" in place) take(place.pending, place.index, failure);
    this.#sequence.finished(task);
  }
}

function keysOf({ ops }: KeyWork): Uint8Array[] {
  return ops.map(({ key }) => key);
}

function isBlocking({ slots }: Task<Place>): boolean {
  return slots.some((place) => "pending" in place && place.pending.responder.isBlocking());
}

function take(pending: Pending, index: number, outcome: OpResult): void {
  const { work, outcomes, responder } = pending;
  pending.open -= 1;
  if (outcome.kind === "found") pending.bytes += outcome.stored.value.length;
  const isTooLarge = pending.bytes > replyBytesMax;
  if (!isTooLarge) outcomes[index] = outcome;
  if (pending.open === 0) responder.respond(isTooLarge ? replyTooLarge : replyOf(work, outcomes));
  else if (!isTooLarge) reserveUpTo(pending, pending.bytes);
}

function reserveUpTo(pending: Pending, bytes: number): void {
  if (bytes <= pending.reservedBytes) return;
  pending.responder.reserve(bytes - pending.reservedBytes);
  pending.reservedBytes = bytes;
}

const memoryExhausted: OpResult = {
  kind: "failed",
  code: "too_busy",
  rejectedBy: "unread_responses",
  detail: tooMuchUnreadText,
  attempts: 1,
};
const tokenEnded: Failure = {
  kind: "failed",
  code: "unauthenticated",
  detail: "the token has ended or lost a permission",
  outcome: "not_applied",
  attempts: 0,
};
const replyTooLarge = new ReplyError(`ERR the values exceed ${replyBytesMax} bytes in total`);

function repliesOf(works: readonly KeyWork[], outcomes: readonly OpResult[]): Reply {
  let at = 0;
  return works.map((work) => {
    const own = outcomes.slice(at, at + work.ops.length);
    at += work.ops.length;
    return replyOf(work, own);
  });
}
