import type { GroupId } from "#proto";
import { countedBytesMin, firstReadWindow, nextReadWindow, type UnreadResponses } from "#router/http";
import type { Clock } from "#runtime";
import type { OpResult } from "./command.ts";
import { timeoutMs } from "./databases.ts";
import { memoryExhausted } from "./errors.ts";
import type { Operation } from "./pending-command.ts";

/** Consecutive gets of one key, which share a request. */
export type Gets = readonly [Operation, ...Operation[]];

interface Read {
  readonly gets: Gets;
  /** Undefined while the request is in flight, or waits for memory. */
  outcome: OpResult | undefined;
  /** The request was sent after all earlier reads had ended, so it cannot have passed one. */
  isFirst: boolean;
}

export interface ConcurrentReadsOptions {
  readonly clock: Clock;
  readonly unread: UnreadResponses;
  readonly windowMax: number;
  send(gets: Gets, done: (outcome: OpResult) => void): void;
  /** Receives the final outcome of the gets. */
  end(gets: Gets, outcome: OpResult): void;
}

/**
 * The gets of one connection that are in flight together. Ordered ones are all for one shard, whose clock
 * shows whether a get has read an older state than one before it. Such a get is repeated (R133).
 */
export class ConcurrentReads {
  /** How many gets may be in flight (R41). */
  window: number = firstReadWindow;
  /** The last value was too small to need the admission of its memory. */
  areSmall = false;
  /** How many gets have not ended. */
  count = 0;
  readonly #options: ConcurrentReadsOptions;
  /** The ordered reads that have not ended, oldest first. */
  readonly #ordered: Read[] = [];
  /** The ended reads have seen changes of this shard up to `#seenMicros`. */
  #seenShard: GroupId | undefined;
  #seenMicros = 0;

  constructor(options: ConcurrentReadsOptions) {
    this.#options = options;
  }

  start(gets: Gets): void {
    const read: Read = { gets, outcome: undefined, isFirst: this.#ordered.length === 0 };
    if (!gets[0].isUnordered) this.#ordered.push(read);
    this.count += gets.length;
    this.#send(read);
  }

  /** Adapts the window to the size of a value that the connection has read. */
  adapt(outcome: OpResult): void {
    const { windowMax } = this.#options;
    this.areSmall = valueBytesOf(outcome) < countedBytesMin;
    this.window =
      outcome.kind === "failed" ? 1 : nextReadWindow(this.window, valueBytesOf(outcome), windowMax);
  }

  /** @param deadlineMs - until when the read may wait for memory; set by its first deferral */
  #send(read: Read, deadlineMs?: number): void {
    read.outcome = undefined;
    this.#options.send(read.gets, (outcome) => {
      this.adapt(outcome);
      if (this.#admit(read, valueBytesOf(outcome), deadlineMs)) this.#receive(read, outcome);
    });
  }

  /**
   * Reserves memory for the replies that will contain a value, or defers the read (R41). A command is
   * admitted once, as if all its remaining values had this size. Otherwise commands that each hold a partial
   * reply could deadlock.
   */
  #admit(read: Read, valueBytes: number, deadlineMs: number | undefined): boolean {
    if (valueBytes < countedBytesMin) return true;
    const { unread, clock } = this.#options;
    const commands = [...new Set(read.gets.map(({ command }) => command))].filter(
      ({ isAdmitted }) => !isAdmitted,
    );
    const bytes = commands.reduce((sum, command) => sum + command.estimate(valueBytes), 0);
    if (this.#isBlocking(read) || unread.admits(bytes)) {
      for (const command of commands) command.admit(valueBytes);
      return true;
    }
    const untilMs = deadlineMs ?? clock.nowMs() + timeoutMs;
    unread.defer({
      bytes,
      deadlineMs: untilMs,
      isBlocking: () => this.#isBlocking(read),
      retry: () => this.#send(read, untilMs),
      reject: () => this.#receive(read, memoryExhausted),
    });
    return false;
  }

  /** Whether a large value of a later command waits for this read. */
  #isBlocking(read: Read): boolean {
    if (read.gets.some(({ command }) => command.responder.isBlocking())) return true;
    const later = this.#ordered.slice(this.#ordered.indexOf(read) + 1);
    return later.some(({ outcome }) => outcome !== undefined && valueBytesOf(outcome) >= countedBytesMin);
  }

  #receive(read: Read, outcome: OpResult): void {
    if (read.gets[0].isUnordered) return this.#end(read, outcome);
    read.outcome = outcome;
    for (let first = this.#ordered[0]; first?.outcome !== undefined; first = this.#ordered[0]) {
      if (!this.#follows(first, first.outcome)) return this.#repeat(first);
      this.#ordered.shift();
      this.#end(first, first.outcome);
    }
  }

  /** Whether the read has seen every change that the earlier ones have. If so, adds what it has seen. */
  #follows({ gets, isFirst }: Read, outcome: OpResult): boolean {
    if (outcome.kind !== "found" && outcome.kind !== "absent") return true;
    const { shard, clockMicros = 0 } = outcome;
    const isSameShard = shard === this.#seenShard;
    if (!isFirst && (!isSameShard || clockMicros < this.#seenMicros)) return false;
    // A value has been the same since its revision, but a deletion or a new TTL leaves no such time.
    const isOfValue = outcome.kind === "found" && !gets.some(({ command }) => command.work.readsExpiry);
    // After a split, the revisions of one child say nothing about what a read of the other has seen.
    const micros = isOfValue && isSameShard ? outcome.stored.revision : clockMicros;
    this.#seenShard = shard;
    this.#seenMicros = isSameShard ? Math.max(this.#seenMicros, micros) : micros;
    return true;
  }

  /** The reads that have arrived behind `first` are repeated with it, because it will see a newer state. */
  #repeat(first: Read): void {
    first.isFirst = true;
    const arrived = this.#ordered.filter(({ outcome }) => outcome !== undefined);
    for (const read of arrived) read.outcome = undefined;
    for (const read of arrived) this.#send(read);
  }

  #end({ gets }: Read, outcome: OpResult): void {
    this.count -= gets.length;
    this.#options.end(gets, outcome);
  }
}

function valueBytesOf(outcome: OpResult): number {
  return outcome.kind === "found" ? outcome.stored.value.length : 0;
}
