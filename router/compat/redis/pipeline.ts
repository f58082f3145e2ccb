import { type Guard, programStepsMax, type Step } from "#proto";
import {
  countedBytesMin,
  firstReadWindow,
  type HttpLimits,
  nextReadWindow,
  readsMaxOf,
  Sequence,
  type Task,
  tooMuchUnreadText,
  type UnreadAnswers,
} from "#router/http";
import type { ReadSpec, StepOutcome } from "#router/routing";
import type { Clock } from "#runtime";
import { type Asker, type KeyWork, replyBytesMax } from "./command.ts";
import { type Databases, timeoutMs } from "./databases.ts";
import { errorOf, failureIn, refusalOf } from "./errors.ts";
import { noArray, type Reply, ReplyError } from "./reply.ts";

/** What a program may read (`request_too_large`), and what it should put at once. */
const programReadBytesMax = 4 * 1024 * 1024;
const joinedBytesMax = 256 * 1024;

export interface ShardWorkOptions {
  readonly databases: Databases;
  readonly clock: Clock;
  readonly limits: () => HttpLimits;
  /** Bytes that wait for clients: of commands that are not whole, or not answered, and of replies that are not read. */
  readonly unread: UnreadAnswers;
  /** What the client has chosen; it does not change while something is under way. */
  readonly choice: () => { readonly database: number; readonly freshness: ReadSpec };
}

/** A command whose steps are on their way. */
interface Pending {
  readonly work: KeyWork;
  readonly outcomes: StepOutcome[];
  open: number;
  /** Of the values that were read for it. */
  bytes: number;
  /** What the connection counts for its reply so far. */
  gatheredBytes: number;
  /** Room for its reply has been taken. */
  isAdmitted: boolean;
  readonly asker: Asker;
}

/** Where the outcome of a step belongs; or something that has its keys to itself. */
type Place =
  | { readonly pending: Pending; readonly index: number }
  | { readonly run: (finished: () => void) => void };

/** What must hold for a transaction to be done; undefined: nobody knows whether it does. */
export type Guards = () => readonly Guard[] | undefined;

/**
 * What one client wants of the shards: they are asked side by side, but for one key in the order of the commands. What stands
 * behind each other on a key goes as one request.
 */
export class ShardWork {
  readonly #options: ShardWorkOptions;
  readonly #readsMax: number;
  readonly #sequence: Sequence<Place>;
  /** How many reads may be in flight. */
  #window = firstReadWindow;

  constructor(options: ShardWorkOptions) {
    this.#options = options;
    this.#readsMax = readsMaxOf(options.limits());
    this.#sequence = new Sequence({
      readsMax: this.#window,
      joins: (task, step) => this.#joins(task, step),
      begin: (task) => this.#begin(task),
    });
  }

  /** Further commands should stay unparsed, which costs far less memory than their queued work (R41). */
  get isReadWindowFull(): boolean {
    return this.#sequence.pendingReads >= this.#window;
  }

  /** It begins with `go`. */
  add(work: KeyWork, asker: Asker): void {
    const { steps, isWhole } = work;
    if (isWhole === true) {
      const keys = steps.map(({ key }) => key);
      this.transact([work], { keys, guards: () => [] }, (reply) =>
        asker.answer(Array.isArray(reply) ? (reply[0] as Reply) : reply),
      );
      return;
    }
    const pending: Pending = {
      work,
      outcomes: new Array(steps.length),
      open: steps.length,
      bytes: 0,
      gatheredBytes: 0,
      isAdmitted: false,
      asker,
    };
    for (const [index, step] of steps.entries()) this.#sequence.add(step, { pending, index });
  }

  /**
   * Has commands done as one change. Begins with `go`, when all before it on its keys is done.
   * @param done - told their replies; `noArray`: a guard did not hold
   */
  transact(
    works: readonly KeyWork[],
    { keys, guards }: { readonly keys: readonly Uint8Array[]; readonly guards: Guards },
    done: (reply: Reply) => void,
  ): void {
    const run = (finished: () => void): void => {
      const end = (reply: Reply): void => {
        done(reply);
        finished();
      };
      const conditions = guards();
      if (conditions === undefined) return end(noArray);
      const steps = works.flatMap((work) => work.steps);
      this.#options.databases.transact(this.#options.choice().database, conditions, steps, (result) => {
        if (result === undefined) end(noArray);
        else if ("kind" in result) end(errorOf(result));
        else end(repliesOf(works, result));
      });
    };
    this.#sequence.addWhole(keys, { run });
  }

  /** @param mayRead - the client takes what is read for it */
  go(mayRead: boolean): void {
    this.#sequence.readsMax = mayRead ? this.#window : 0;
    this.#sequence.go();
  }

  /** Gets alone are one read, as many as the window allows. With writes they are read in the shard's log, which keeps what it tells. */
  #joins(task: Task<Place>, step: Step): boolean {
    const reads = task.reads + (step.kind === "get" ? 1 : 0);
    if (reads > task.steps.length) return reads <= this.#window;
    const readsMax = Math.floor(programReadBytesMax / this.#options.limits().maxValueBytes);
    if (reads > readsMax || task.steps.length >= programStepsMax) return false;
    let bytes = "value" in step ? step.value.length : 0;
    if (bytes > 0) for (const one of task.steps) bytes += "value" in one ? one.value.length : 0;
    return bytes <= joinedBytesMax;
  }

  #begin(task: Task<Place>): void {
    const [first] = task.places;
    if (first !== undefined && "run" in first) {
      first.run(() => this.#sequence.finished(task));
      return;
    }
    this.#perform(task);
  }

  /** @param deadlineMs - until when a read waits for room; set by its first deferral */
  #perform(task: Task<Place>, deadlineMs?: number): void {
    const { databases, choice } = this.#options;
    const { database, freshness } = choice();
    const { steps } = task;
    let open = steps.length;
    let isDeferred = false;
    databases.perform(database, { steps, freshness }, (outcome, index) => {
      // All gets of a task share one outcome.
      if (task.isRead && index === 0) isDeferred = !this.#admit(task, outcome, deadlineMs);
      if (isDeferred) return;
      const place = task.places[index];
      if (place !== undefined && "pending" in place) take(place.pending, place.index, outcome);
      open -= 1;
      if (open === 0) this.#sequence.finished(task);
    });
  }

  /**
   * Takes room for the replies that a value goes into, or defers its read (R41). A command is admitted once, as if all its
   * remaining values had this size: commands that each hold a part of their reply must not wait for each other.
   */
  #admit(task: Task<Place>, outcome: StepOutcome, deadlineMs: number | undefined): boolean {
    const valueBytes = outcome.kind === "found" ? outcome.stored.value.length : 0;
    this.#window = outcome.kind === "failed" ? 1 : nextReadWindow(this.#window, valueBytes, this.#readsMax);
    if (this.#sequence.readsMax > 0) this.#sequence.readsMax = this.#window;
    if (valueBytes < countedBytesMin) return true;
    const { unread, clock } = this.#options;
    const places = task.places.filter((place) => "pending" in place);
    const commands = [...new Set(places.map(({ pending }) => pending))].filter(
      ({ isAdmitted }) => !isAdmitted,
    );
    const estimate = ({ open }: Pending): number => Math.min(open * valueBytes, replyBytesMax);
    const bytes = commands.reduce((sum, pending) => sum + estimate(pending), 0);
    if (isBlocking(task) || unread.admits(bytes)) {
      for (const pending of commands) {
        pending.isAdmitted = true;
        gatherUpTo(pending, pending.bytes + estimate(pending));
      }
      return true;
    }
    this.#defer(task, bytes, deadlineMs ?? clock.nowMs() + timeoutMs);
    return false;
  }

  /** A method of its own: closures created in `#admit` would keep the dropped value alive. */
  #defer(task: Task<Place>, bytes: number, deadlineMs: number): void {
    const reject = (): void => {
      for (const place of task.places) if ("pending" in place) take(place.pending, place.index, noRoom);
      this.#sequence.finished(task);
    };
    this.#options.unread.defer({
      bytes,
      deadlineMs,
      isBlocking: () => isBlocking(task),
      retry: () => this.#perform(task, deadlineMs),
      reject,
    });
  }
}

function isBlocking({ places }: Task<Place>): boolean {
  return places.some((place) => "pending" in place && place.pending.asker.isBlocking());
}

function take(pending: Pending, index: number, outcome: StepOutcome): void {
  const { work, outcomes, asker } = pending;
  pending.open -= 1;
  if (outcome.kind === "found") pending.bytes += outcome.stored.value.length;
  const isTooMuch = pending.bytes > replyBytesMax;
  if (!isTooMuch) outcomes[index] = outcome;
  if (pending.open === 0) asker.answer(isTooMuch ? tooMuch : replyOf(work, outcomes));
  else if (!isTooMuch) gatherUpTo(pending, pending.bytes);
}

function gatherUpTo(pending: Pending, bytes: number): void {
  if (bytes <= pending.gatheredBytes) return;
  pending.asker.gather(bytes - pending.gatheredBytes);
  pending.gatheredBytes = bytes;
}

const noRoom: StepOutcome = { kind: "failed", code: "too_busy", detail: tooMuchUnreadText, attempts: 1 };
const tooMuch = new ReplyError(`ERR the values exceed ${replyBytesMax} bytes in total`);

export function replyOf(work: KeyWork, outcomes: readonly StepOutcome[]): Reply {
  const failure = failureIn(outcomes);
  if (failure !== undefined) return failure;
  try {
    return work.reply(outcomes);
  } catch (error) {
    return refusalOf(error);
  }
}

function repliesOf(works: readonly KeyWork[], outcomes: readonly StepOutcome[]): Reply {
  let at = 0;
  return works.map((work) => {
    const own = outcomes.slice(at, at + work.steps.length);
    at += work.steps.length;
    return replyOf(work, own);
  });
}
