import { formatTime } from "#proto/times";
import { invariant, plural, type Random } from "#runtime";
import { type ArchiveIndex, type Coverage, recordedCoverage } from "../archive/archive-index.ts";
import { extendSpan, liveSpans, prune, reconcile, type Survey } from "../archive/index-changes.ts";
import { type Loss, recordLoss } from "../archive/losses.ts";
import { asDamage, segmentNumberOf } from "../archive/objects.ts";
import { segmentEnd, type TransactionPart } from "../archive/segments.ts";
import type { SegmentContent, SegmentWriter } from "../archive/writer.ts";
import type { Timers } from "../base/environment.ts";
import { Alignment, highestClock } from "./alignment.ts";
import { Backlogs } from "./backlogs.ts";
import type { BaseEnvironment } from "./base-job.ts";
import { BaseSchedule, type FinishedJobs } from "./base-schedule.ts";
import type { Expected } from "./checker.ts";
import {
  bufferedSizeMax,
  FeedBuffer,
  type FeedOwner,
  mergedLines,
  smallFeedSize,
  stalledMs,
} from "./feed-buffer.ts";
import { Health, type HealthStatus } from "./health.ts";
import { Retention } from "./retention.ts";
import { FatalError } from "./retries.ts";
import { Sweeper } from "./sweep.ts";

/** Without changes, the pause between two segments doubles up to this. */
const idlePauseMsMax = 30_000;
/** After a longer time without a segment, another archiver may have gone on and pruned the next number. */
const absentMsMax = 2 * idlePauseMsMax;
/** How far the times and the arrivals of a paced feed's events may be from the multiples of the interval. */
export const paceJitterMs = 100;

export interface ArchiverOptions {
  /** The time between two segments while there are changes. */
  readonly intervalMs: number;
  readonly baseEveryMs: number;
  /** How long past times stay restorable. If it is undefined, nothing is pruned. */
  readonly keepMs: number | undefined;
  readonly keyspace: string | undefined;
  /** The operator has chosen an archive without the stored tokens. */
  readonly omitsTokens?: boolean;
}

export interface AppenderParts extends ArchiverOptions, BaseEnvironment {
  readonly clock: Timers;
  readonly log: (text: string) => void;
  readonly random: Random;
  /** Requests the next round without delay. */
  readonly wake: () => void;
  /** Receives what a task in the background throws. */
  readonly fail: (error: unknown) => void;
}

/** What a round may archive. It is fixed before the survey, which then proves that nothing is missing. */
interface Round {
  readonly resolvedMicros: number;
  /** The resolved time of each feed. */
  readonly resolved: ReadonlyMap<FeedBuffer, number>;
  readonly compacted: ReadonlySet<number>;
  readonly finished: FinishedJobs;
  /** The index after the survey. */
  readonly index: ArchiveIndex;
}

/** What a round adds to the archive. */
interface Draft {
  readonly lines: readonly string[];
  readonly index: ArchiveIndex;
  /** The jobs that end once the index is stored. */
  readonly finished: FinishedJobs;
}

/**
 * Appends the feeds and bases of a cluster to an archive, until another archiver takes a segment's number.
 */
export class Appender {
  readonly #parts: AppenderParts;
  readonly #writer: SegmentWriter;
  readonly #alignment: Alignment;
  readonly #retention: Retention;
  readonly #backlogs: Backlogs;
  readonly #sweeper: Sweeper;
  readonly #bases: BaseSchedule;
  readonly #health: Health;
  /** The feed of each span, by the span's id. */
  readonly #feeds = new Map<number, FeedBuffer>();
  /** Up to this time the index is right, and every transaction is in a segment or on its way into one. */
  #takenMicros: number;
  /** The next round starts as soon as all feeds are resolved up to this time. */
  #dueMicros = Number.POSITIVE_INFINITY;
  #pauseMs = 0;
  #appendedMs = Number.NEGATIVE_INFINITY;
  /** The losses that no segment records yet, each with the end of the archive when it was found. */
  readonly #losses: { readonly loss: Loss; readonly untilMicros: number }[] = [];

  constructor(parts: AppenderParts, writer: SegmentWriter) {
    this.#parts = parts;
    this.#writer = writer;
    this.#alignment = new Alignment(parts.source);
    this.#retention = new Retention(parts.clock, writer.tail);
    this.#backlogs = new Backlogs(writer.tail);
    this.#takenMicros = writer.untilMicros;
    this.#bases = new BaseSchedule(parts);
    this.#health = new Health(parts);
    this.#sweeper = new Sweeper(parts, writer.index);
    this.#updateSafeTime();
    this.#updateStored();
  }

  get health(): HealthStatus {
    return this.#health;
  }

  /** The id of the latest request for bases that has been served. */
  get servedRequest(): number | undefined {
    return this.#bases.servedRequest;
  }

  /** The stored segments, without what the known losses have taken. */
  get coverage(): Coverage {
    return recordedCoverage(this.#withLosses(this.#writer.index), this.#writer.untilMicros);
  }

  get expected(): Expected {
    return {
      index: this.coverage.index,
      lastSegment: this.#writer.segment,
      indexSegment: this.#losses.length === 0 ? this.#writer.indexSegment : undefined,
      started: this.#bases.started,
    };
  }

  /** Notes a missing object. The health reflects it at once, and the next segment records it. */
  noteLoss(loss: Loss): void {
    const { log, store, wake } = this.#parts;
    this.#losses.push({ loss, untilMicros: this.#writer.untilMicros });
    this.#bases.noteLoss(loss);
    this.#updateSafeTime();
    this.#updateStored();
    const { isDamaged } = this.#health;
    const effect = isDamaged ? "; its latest state cannot be restored until a new base is complete" : "";
    log(`warning: the archive ${store.location} is damaged: ${loss.detail}${effect}`);
    wake();
  }

  /** Starts a new base of every keyspace, unless the request is known. */
  requestBases(id: number): void {
    this.#bases.request(id, this.#writer.index);
  }

  /**
   * Archives what all feeds have resolved. A failure of the cluster or the store is retried without end.
   * @param isLast - tells a waiting archiver to take over
   * @returns false if another archiver has appended first
   */
  async round(isLast: boolean): Promise<boolean> {
    const { retries } = this.#parts;
    const broken = await this.#loadBacklogs();
    const round = await retries.run("the list of keyspaces", () => this.#survey(broken));
    const before = this.#writer.index;
    // Changes after the previous survey may belong to a keyspace that has no feed yet, or to another history.
    const draft = hasSameSpans(round.index, before) ? this.#draftChanges(round) : this.#draftSpans(round);
    for (const feed of this.#feeds.values()) feed.resume();
    const content = this.#nextSegment(draft, isLast);
    if (content !== undefined && !(await this.#append(content, draft.finished))) return false;
    this.#updateSafeTime();
    retries.hasWorked ||= this.#health.safeMicros > 0 && round.resolvedMicros > 0;
    this.#matchFeeds(round.compacted);
    if (isLast) return true;
    this.#health.updateAhead(this.#endMicros);
    this.#health.updateBehind([...this.#feeds.values()], this.#backlogs.spans.length > 0);
    this.#startBases();
    this.#align(this.#endMicros);
    return true;
  }

  /**
   * A time that no acknowledged write of the known keyspaces exceeds.
   * @throws BackupError
   */
  latestWriteMicros(): Promise<number> {
    const keyspaces = liveSpans(this.#writer.index).map(({ keyspace }) => keyspace.name);
    return highestClock(this.#parts.source, keyspaces);
  }

  /** Brings all feeds to this time soon, also those of idle keyspaces. */
  advanceTo(micros: number): void {
    this.#hurry();
    this.#align(micros);
  }

  close(): void {
    for (const span of [...this.#feeds.keys()]) this.#drop(span);
  }

  get #resolvedMicros(): number {
    return this.#feeds.size === 0
      ? 0
      : Math.min(...[...this.#feeds.values()].map((feed) => feed.resolvedMicros));
  }

  /** The latest time that any keyspace has taken. */
  get #endMicros(): number {
    return Math.max(this.#takenMicros, this.#backlogs.endMicros);
  }

  /** The time up to which the transactions of a span are taken, into the log or into its backlog. */
  #endOf(span: number): number {
    return Math.max(this.#takenMicros, this.#backlogs.endOf(span));
  }

  /** Whether the log cannot take the latest transactions soon: a feed stands still, or is catching up. */
  get #needsBacklogs(): boolean {
    const isCatchingUp = this.#endMicros - this.#takenMicros > stalledMs * 1_000;
    return isCatchingUp || [...this.#feeds.values()].some(({ isStalled }) => isStalled);
  }

  /**
   * Reads back the backlogs that the log can now take.
   * @returns the spans that cannot continue, because damage has taken a part of their backlogs
   */
  async #loadBacklogs(): Promise<readonly number[]> {
    const { store, retries, wake } = this.#parts;
    const { tail } = this.#writer;
    const { spans } = this.#backlogs;
    const wantedMicros = this.#resolvedMicros;
    if (tail === undefined || spans.length === 0) return [];
    const damage = await retries.run("the backlogs", () =>
      this.#backlogs.load(store, tail, this.#takenMicros, wantedMicros).catch(asDamage),
    );
    if (damage === undefined) {
      if (this.#backlogs.loadedMicros < wantedMicros) wake();
      return [];
    }
    this.#backlogs.clear();
    const segment = segmentNumberOf(damage.object) ?? 0;
    const reachedMicros = await retries.run("the backlogs", () =>
      segmentEnd(store, tail.head.archive, segment - 1),
    );
    this.noteLoss({ kind: "segment", segment, reachedMicros, detail: `${damage.object} ${damage.why}` });
    return spans;
  }

  /**
   * A transaction up to the resolved time had committed before the survey began, so the survey lists each
   * keyspace that it wrote, or shows that one was deleted (R80).
   */
  async #survey(broken: readonly number[]): Promise<Round> {
    const { source, keyspace: only } = this.#parts;
    const resolvedMicros = this.#resolvedMicros;
    this.#dueMicros = dueAfter(resolvedMicros, this.#parts.intervalMs);
    const feeds = [...this.#feeds.values()];
    const resolved = new Map(feeds.map((feed) => [feed, feed.resolvedMicros]));
    const compacted = new Set([...broken, ...feeds.flatMap((feed) => (feed.isCompacted ? [feed.span] : []))]);
    const finished = this.#bases.finished.filter(([span]) => !compacted.has(span));
    const survey = await source.survey();
    await this.#checkSource(survey);
    const presentMicros = (): Promise<number> => source.nowMicros();
    const archived = survey.keyspaces.map(({ name }) => name).filter((name) => (only ?? name) === name);
    const highestMicros = (): Promise<number> => highestClock(source, archived);
    const backlogEndOf = (span: number): number => this.#backlogs.endOf(span);
    const findings = {
      untilMicros: this.#takenMicros,
      backlogEndOf,
      compacted,
      only,
      presentMicros,
      highestMicros,
    };
    return {
      resolvedMicros,
      resolved,
      compacted,
      finished,
      index: await reconcile(this.#writer.index, survey, findings),
    };
  }

  async #checkSource({ cluster }: Survey): Promise<void> {
    const { source, store } = this.#parts;
    const archived = this.#writer.index.cluster;
    if (archived === "" || archived === cluster || (await source.isRecoveryOf(cluster, archived))) return;
    const what = `${store.location} is the archive of the cluster with the id ${archived}, but this one has ${cluster}`;
    throw new FatalError("failed", `${what}: check --url, or use another destination`);
  }

  /** Drafts the transactions, the finished bases and the pruning of a round whose spans are unchanged. */
  #draftChanges(round: Round): Draft {
    const { finished } = round;
    const { lines, index } = this.#take(round);
    if (this.#needsBacklogs) this.#extendBacklogs(round);
    const recorded = this.#withLossesAndStamps(this.#bases.withBases(index, finished));
    return { lines, index: this.#pruned(recorded), finished };
  }

  /** Drafts the spans that have begun or ended. Nothing is taken or pruned until the feeds match them. */
  #draftSpans({ index }: Round): Draft {
    return { lines: [], index: this.#withLossesAndStamps(index), finished: [] };
  }

  /**
   * A segment is due after each pause, even if no time has passed in the feeds, as with a clock that was set
   * back or a shard without a quorum. It shows a standby that the cluster still responds (R94).
   * @returns the content of the next segment, unless the draft can wait for a later round
   */
  #nextSegment({ lines, index }: Draft, isLast: boolean): SegmentContent | undefined {
    const { clock, intervalMs } = this.#parts;
    const backlogs = this.#backlogs.records;
    const untilMicros = this.#takenMicros;
    const hasChanges = lines.length > 0 || backlogs?.some(({ transactions }) => transactions.length > 0);
    const hasNews = hasChanges === true || index !== this.#writer.index;
    const isDue = clock.nowMs() - this.#appendedMs >= this.#pauseMs;
    if (!hasNews && !isDue && !(isLast && this.#pauseMs > 0)) return undefined;
    this.#pauseMs = Math.min(
      2 * (hasNews ? intervalMs : Math.max(intervalMs, this.#pauseMs)),
      idlePauseMsMax,
    );
    const pauseMs = isLast ? 0 : Math.max(intervalMs, this.#pauseMs);
    return { untilMicros, lines, index, pauseMs, retentionMicros: this.#retention.nowMicros, backlogs };
  }

  /**
   * Stores a segment. It must be called in the turn of the draft, whose index records all known losses.
   * @returns false if another archiver has appended first
   */
  async #append(content: SegmentContent, finished: FinishedJobs): Promise<boolean> {
    const { clock, retries } = this.#parts;
    const before = this.#writer.index;
    const losses = this.#losses.length;
    if (!(await retries.run("a segment", () => this.#writer.append(content)))) return false;
    this.#backlogs.markStored();
    this.#losses.splice(0, losses);
    this.#bases.markStored(finished);
    this.#updateStored();
    const wasAbsent = clock.nowMs() - this.#appendedMs > absentMsMax;
    this.#appendedMs = clock.nowMs();
    if (wasAbsent && !(await retries.run("the archive", () => this.#writer.isAtEnd()))) return false;
    const hasNewIndex = content.index !== before;
    if (hasNewIndex) {
      this.#logChanges(before);
      // A new base is restorable, and a gap ends, only once the feeds have passed its time.
      this.#hurry();
    }
    const hasGarbage = this.#bases.takeGarbage();
    if (hasGarbage || hasNewIndex) this.#sweep();
    return true;
  }

  /** Advances the log to the time up to which the transactions of all keyspaces are at hand. */
  #take(round: Round): Pick<Draft, "lines" | "index"> {
    const backlogs = this.#backlogs;
    const untilMicros = Math.max(this.#takenMicros, Math.min(round.resolvedMicros, backlogs.loadedMicros));
    const index = backlogs.spans.reduce(
      (next, span) => extendSpan(next, span, Math.min(untilMicros, backlogs.endOf(span))),
      round.index,
    );
    const received = [...this.#feeds.values()].flatMap((feed) => this.#takeFrom(feed, untilMicros));
    this.#takenMicros = untilMicros;
    return { lines: mergedLines([...backlogs.take(untilMicros), ...received]), index };
  }

  #takeFrom(feed: FeedBuffer, untilMicros: number): readonly TransactionPart[] {
    const afterMicros = this.#endOf(feed.span);
    // A new feed can start before the end of the archive. Its base covers those changes.
    return feed.take(untilMicros).filter(({ timeMicros }) => timeMicros > afterMicros);
  }

  /** Takes from each feed what the log cannot take yet. */
  #extendBacklogs({ resolved }: Round): void {
    const segment = this.#writer.segment + 1;
    for (const [feed, untilMicros] of resolved) {
      const afterMicros = this.#endOf(feed.span);
      if (untilMicros > afterMicros)
        this.#backlogs.add(
          feed.span,
          { segment, afterMicros, untilMicros },
          this.#takeFrom(feed, untilMicros),
        );
    }
  }

  #withLossesAndStamps(index: ArchiveIndex): ArchiveIndex {
    return this.#retention.stamped(this.#withLosses(index), this.#takenMicros);
  }

  #withLosses(index: ArchiveIndex): ArchiveIndex {
    return this.#losses.reduce((next, { loss, untilMicros }) => recordLoss(next, loss, untilMicros), index);
  }

  #pruned(index: ArchiveIndex): ArchiveIndex {
    const { keepMs } = this.#parts;
    if (keepMs === undefined) return index;
    const untilMicros = this.#takenMicros;
    const started = this.#bases.started.map(({ segment }) => segment);
    const neededSegment = Math.min(this.#writer.segment + 1, this.#backlogs.firstSegment, ...started);
    const keptMicros = this.#retention.keptMicros(index, this.#endMicros, keepMs);
    const pruned = prune(index, { untilMicros, keptMicros, neededSegment });
    const keepsBacklogs = pruned === index || pruned.firstSegment <= this.#backlogs.firstSegment;
    invariant(keepsBacklogs, "pruning keeps every backlog (R80)");
    return pruned;
  }

  #updateSafeTime(): void {
    const taken = recordedCoverage(this.coverage.index, this.#takenMicros);
    this.#health.updateSafeTime(taken, this.#endMicros, [...this.#feeds.values()]);
  }

  /** Updates what depends on the stored segments and the losses. */
  #updateStored(): void {
    const { coverage } = this;
    this.#health.updateStored(coverage);
    this.#bases.updateRequest(coverage);
  }

  #matchFeeds(compacted: ReadonlySet<number>): void {
    const spans = new Map(liveSpans(this.#writer.index).map((span) => [span.id, span]));
    for (const id of [...this.#feeds.keys()]) if (!spans.has(id) || compacted.has(id)) this.#drop(id);
    const owner: FeedOwner = {
      ...this.#parts,
      hasRoom: (feed) => this.#hasRoom(feed),
      hurryOthers: (feed) => this.#hurry(feed),
      advanced: () => {
        if (this.#resolvedMicros >= this.#dueMicros) this.#parts.wake();
      },
    };
    for (const span of spans.values()) {
      if (this.#feeds.has(span.id)) continue;
      const feed = new FeedBuffer(span, this.#endOf(span.id), owner);
      this.#feeds.set(span.id, feed);
      feed.run().catch(this.#parts.fail);
    }
  }

  #align(untilMicros: number): void {
    const advancing = [...this.#feeds.values()].filter(({ isStalled }) => !isStalled);
    this.#alignment.run(advancing, this.#writer.index, untilMicros).catch(this.#parts.fail);
  }

  #hurry(except?: FeedBuffer): void {
    for (const feed of this.#feeds.values()) if (feed !== except) feed.hurry();
  }

  #drop(span: number): void {
    this.#feeds.get(span)?.close();
    this.#feeds.delete(span);
    this.#bases.cancel(span);
  }

  /**
   * Whether a feed may buffer more. One that holds up the next segment always may; any other can wait for
   * that segment.
   */
  #hasRoom(feed: FeedBuffer): boolean {
    if (feed.size < smallFeedSize || feed.resolvedMicros <= this.#endOf(feed.span)) return true;
    if ([...this.#feeds.values()].reduce((sum, { size }) => sum + size, 0) < bufferedSizeMax) return true;
    if (feed.resolvedMicros === this.#resolvedMicros || this.#needsBacklogs) this.#parts.wake();
    return false;
  }

  #startBases(): void {
    this.#bases.startDue({
      index: this.coverage.index,
      nextSegment: this.#writer.segment + 1,
      feeds: this.#feeds,
      endOf: (span) => this.#endOf(span),
      retentionMicros: this.#health.isAhead ? this.#retention.nowMicros : undefined,
    });
  }

  /**
   * Starts a sweep of unneeded objects. It is safe only right after an append, which proves that no other
   * archiver can finish an earlier base.
   */
  #sweep(): void {
    const { segment, index } = this.#writer;
    this.#sweeper.request({ segment, index, started: this.#bases.started.map(({ name }) => name) });
  }

  #logChanges(before: ArchiveIndex): void {
    const { log } = this.#parts;
    const { spans } = this.#writer.index;
    const earlier = new Map(before.spans.map((span) => [span.id, span]));
    for (const { id, keyspace, cause, end, bases } of spans) {
      const old = earlier.get(id);
      const base = bases.at(-1);
      const say = (text: string): void => log(`keyspace ${keyspace.name}: ${text}`);
      if (old === undefined && cause !== "started")
        say(`${cause}; the archive has a gap until its next base`);
      if (end !== undefined && old?.end === undefined)
        say(`archived up to ${formatTime(Math.max(end.untilMicros, this.#backlogs.endOf(id)))}`);
      if (base !== undefined && base.name !== old?.bases.at(-1)?.name)
        say(
          `stored a base of ${plural(base.keys, "key")}, which restores times from ${formatTime(base.timeMicros)}`,
        );
    }
  }
}

function hasSameSpans(index: ArchiveIndex, before: ArchiveIndex): boolean {
  return index.lastSpan === before.lastSpan && liveSpans(index).length === liveSpans(before).length;
}

/**
 * The cluster advances paced feeds to about the multiples of the interval. A round that follows each of them
 * at once has the least lag.
 */
function dueAfter(resolvedMicros: number, intervalMs: number): number {
  const intervalMicros = intervalMs * 1_000;
  const earlyMicros = paceJitterMs * 1_000;
  return (Math.floor((resolvedMicros + earlyMicros) / intervalMicros) + 1) * intervalMicros - earlyMicros;
}
