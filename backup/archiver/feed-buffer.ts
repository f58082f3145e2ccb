import { type Document, describeProblem, documentsOf } from "#proto/responses";
import type { Span } from "../archive/archive-index.ts";
import { documentOf, isCount } from "../archive/objects.ts";
import { type TransactionPart, transactionLine } from "../archive/segments.ts";
import type { Timers } from "../base/environment.ts";
import { BackupError, ClusterError } from "../base/errors.ts";
import { InvalidRow, parseRow } from "../format/rows.ts";
import type { Retries } from "./retries.ts";
import type { Source } from "./source.ts";

/** Feeds pause while together they buffer this many characters, except those that buffer little. */
export const bufferedSizeMax: number = 8 * 2 ** 20;
export const smallFeedSize: number = 128 * 2 ** 10;
/** A feed whose time stands still for this long is opened again on another node, and holds up no other. */
export const stalledMs = 10_000;
/**
 * An idle feed has an event this often. A longer wait is a pause for the token's byte rate (R85), and the
 * event that ends it may repeat the time from before the pause, so the excess does not count as a stall.
 */
const eventGapMsMax = 5_000;
/** How long a feed stays hurried. Each change of pace costs a new connection. */
const hurryMs = 10_000;
/** A feed with transactions hurries the others at most this often. */
const hurryEveryMs = 1_000;
/** The memory of a buffered transaction besides its text. */
const overheadSize = 100;

interface Buffered extends TransactionPart {
  /** When the changes arrived, on the monotonic clock. */
  readonly receivedMs: number;
}

export interface FeedOwner {
  readonly source: Source;
  readonly clock: Timers;
  readonly retries: Retries;
  /** Whether the feed may read on. If not, it waits for `resume`. */
  hasRoom(feed: FeedBuffer): boolean;
  /** The feed has transactions, which wait until all other feeds are resolved up to them. */
  hurryOthers(feed: FeedBuffer): void;
  /** The feed's resolved time has risen. */
  advanced(): void;
  /** The feed has started, or is compacted. */
  wake(): void;
}

/**
 * Reads the ordered feed of one span, across any number of connections, until a segment takes the changes.
 * Each progress event of an idle feed costs its shards a log entry, so frequent ones are requested only while
 * the feed is *hurried*: while the archive waits for its time to advance.
 */
export class FeedBuffer {
  readonly span: number;
  readonly keyspace: string;
  /** Every transaction up to this time is buffered or taken. 0 until the cluster has responded. */
  resolvedMicros = 0;
  /** The size of the buffered transactions, in characters. */
  size = 0;
  /** The cluster no longer has the changes after `resolvedMicros`. */
  isCompacted = false;
  readonly #owner: FeedOwner;
  #afterMicros: number | undefined;
  #buffered: Buffered[] = [];
  #isClosed = false;
  #resume = (): void => {};
  #hurriedMs: number;
  /** When the cluster last sent an event; before the first, when the feed was created. */
  #receivedMs: number;
  /** When the feed last advanced or resumed; infinite while it is paused. */
  #advancedMs: number;
  #hurriedOthersMs = Number.NEGATIVE_INFINITY;
  /** Ends the wait for the next lines of a connection that is not hurried. */
  #interrupt = (): void => {};

  /** @param untilMicros - the time up to which the span is archived */
  constructor({ id, keyspace, bases }: Span, untilMicros: number, owner: FeedOwner) {
    this.span = id;
    this.keyspace = keyspace.name;
    this.#owner = owner;
    this.#hurriedMs = owner.clock.nowMs();
    this.#receivedMs = owner.clock.nowMs();
    this.#advancedMs = owner.clock.nowMs();
    // No restore needs a change from before the span's first base.
    this.#afterMicros = bases[0] === undefined ? undefined : Math.max(untilMicros, bases[0].afterMicros);
  }

  /** The time of the last buffered transaction; 0 if there is none. */
  get latestMicros(): number {
    return this.#buffered.at(-1)?.timeMicros ?? 0;
  }

  /** The monotonic time before which the feed has received nothing that is still buffered. */
  get drainedMs(): number {
    return this.#buffered[0]?.receivedMs ?? this.#receivedMs;
  }

  /** Whether the cluster has not advanced the feed for long, as when a shard has no quorum. */
  get isStalled(): boolean {
    return this.#owner.clock.nowMs() - this.#advancedMs >= stalledMs;
  }

  /** Resolves when the feed is closed or compacted. */
  async run(): Promise<void> {
    for (let failures = 0; !this.#isClosed; failures++) {
      const before = this.resolvedMicros;
      try {
        await this.#read();
        failures = -1;
      } catch (error) {
        if (this.#isClosed) return;
        this.isCompacted = error instanceof ClusterError && error.problem.code === "compacted";
        if (this.isCompacted) return this.#owner.wake();
        if (this.resolvedMicros > before) failures = 0;
        await this.#owner.retries.backOff(`the feed of keyspace ${this.keyspace}`, error, failures);
      }
    }
  }

  hurry(): void {
    this.#hurriedMs = this.#owner.clock.nowMs();
    this.#interrupt();
  }

  resume(): void {
    this.#resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#resume();
  }

  /** Removes the transactions up to `untilMicros`. */
  take(untilMicros: number): readonly TransactionPart[] {
    const taken = this.#buffered.splice(0, this.#countUpTo(untilMicros));
    this.size -= sizeOf(taken);
    return taken;
  }

  #countUpTo(micros: number): number {
    return this.#buffered.findLastIndex(({ timeMicros }) => timeMicros <= micros) + 1;
  }

  get #isHurried(): boolean {
    return this.#owner.clock.nowMs() - this.#hurriedMs < hurryMs;
  }

  /** Returns when the feed is closed, or needs a connection with the other pace. */
  async #read(): Promise<void> {
    const { source, clock } = this.#owner;
    // The new connection delivers these again, with any others of the same time.
    this.size -= sizeOf(this.#buffered.splice(this.#countUpTo(this.resolvedMicros)));
    let stillMs = 0;
    const isHurried = this.#isHurried;
    const stream = (await source.feed(this.keyspace, this.#afterMicros, isHurried))[Symbol.asyncIterator]();
    try {
      do {
        const waitedFromMs = clock.nowMs();
        const next = await new Promise<IteratorResult<readonly string[]> | undefined>((resolve, reject) => {
          this.#interrupt = () => isHurried || resolve(undefined);
          stream.next().then(resolve, reject);
        });
        if (next === undefined || this.#isClosed) return;
        if (next.done === true) throw new BackupError("unavailable", "the response ended");
        if (this.#receive(next.value)) {
          this.#advancedMs = Number.POSITIVE_INFINITY;
          while (!this.#isClosed && !this.#owner.hasRoom(this))
            await new Promise<void>((resolve) => (this.#resume = resolve));
          this.#advancedMs = clock.nowMs();
          stillMs = 0;
        } else stillMs += Math.min(clock.nowMs() - waitedFromMs, eventGapMsMax);
        if (stillMs >= stalledMs)
          throw new BackupError("unavailable", "its time stands still: is a shard unavailable?");
      } while (isHurried === this.#isHurried);
    } finally {
      // Not awaited: after an interruption, the connection closes only with its next event.
      stream.return?.().catch(() => {});
    }
  }

  /** @returns whether the feed has advanced */
  #receive(lines: readonly string[]): boolean {
    const before = this.resolvedMicros;
    const size = this.size;
    this.#receivedMs = this.#owner.clock.nowMs();
    for (const line of lines) this.#add(documentOf(line));
    if (before === 0 && this.resolvedMicros > 0) this.#owner.wake();
    if (this.resolvedMicros > before) this.#owner.advanced();
    const nowMs = this.#owner.clock.nowMs();
    if (this.size > size && nowMs - this.#hurriedOthersMs >= hurryEveryMs) {
      this.#hurriedOthersMs = nowMs;
      this.#owner.hurryOthers(this);
    }
    return this.resolvedMicros > before || this.size > size;
  }

  #add(event: Document): void {
    const { type, time, id, changes } = event;
    if (type === "problem") throw problemOf(event);
    if (!isCount(time)) throw invalid("an event has no time");
    if (type === "progress") return this.#resolve(time);
    if (type !== "transaction" || typeof id !== "string" || !Array.isArray(changes))
      throw invalid("an event is unknown");
    if (time <= (this.#afterMicros ?? time)) throw invalid("a transaction is out of order");
    const texts = documentsOf(changes).map((change) => JSON.stringify(this.#archived(change)));
    const transaction = { timeMicros: time, id, changes: texts.join(), receivedMs: this.#receivedMs };
    this.#buffered.push(transaction);
    this.size += sizeOf([transaction]);
    this.#resolve(time - 1);
  }

  #resolve(micros: number): void {
    this.resolvedMicros = Math.max(micros, this.#afterMicros ?? 0);
    this.#afterMicros = this.resolvedMicros;
  }

  /**
   * A change as the archive stores it. Leases are not restored, so a key that would end with its lease counts
   * as deleted.
   */
  #archived({
    type,
    key,
    value,
    revision,
    content_type,
    expires,
    lease,
    outlives_lease,
  }: Document): Document {
    const { span } = this;
    const hasRow = type === "put" || type === "touch";
    if (!hasRow && type !== "delete" && type !== "expire") throw invalid("a change has an unknown type");
    const isKept = hasRow && (lease === undefined || outlives_lease === true);
    const row = isKept ? { key, value, content_type, expires } : { key, value: "" };
    const parsed = parseRow(row);
    if (parsed instanceof InvalidRow) throw invalid(parsed.message);
    if (!isCount(revision)) throw invalid("a change has no revision");
    return isKept ? { span, type: "put", ...row, revision } : { span, type: "delete", key, revision };
  }
}

/**
 * Joins the parts that a transaction has in several keyspaces. Transactions of one keyspace keep their order,
 * unless they are independent and have the same time (R75).
 * @param buffered - the transactions of one feed after another
 */
export function mergedLines(buffered: readonly TransactionPart[]): readonly string[] {
  const whole = new Map<string, TransactionPart>();
  for (const part of buffered.toSorted((a, b) => a.timeMicros - b.timeMicros)) {
    const identity = `${part.timeMicros} ${part.id}`;
    const other = whole.get(identity);
    whole.set(
      identity,
      other === undefined ? part : { ...part, changes: `${other.changes},${part.changes}` },
    );
  }
  return [...whole.values()].map(({ timeMicros, id, changes }) => transactionLine(timeMicros, id, changes));
}

export function sizeOf(transactions: readonly TransactionPart[]): number {
  return transactions.reduce((sum, { changes }) => sum + changes.length + overheadSize, 0);
}

function problemOf(event: Document): ClusterError {
  return new ClusterError("unavailable", describeProblem(event), event);
}

function invalid(why: string): BackupError {
  return new BackupError("failed", `the response is invalid: ${why}`);
}
