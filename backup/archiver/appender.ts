import { archiveAheadText, isArchiveAhead } from "#proto";
import { formatTime } from "#proto/times";
import { invariant, plural, type Random } from "#runtime";
import {
  type ArchiveIndex,
  type Base,
  type Coverage,
  rangesOf,
  recordedCoverage,
  type Span,
} from "../archive/archive-index.ts";
import { addBase, extendSpan, liveSpans, prune, reconcile, type Survey } from "../archive/index-changes.ts";
import { type Loss, recordLoss } from "../archive/losses.ts";
import { asDamage, baseName, segmentNumberOf } from "../archive/objects.ts";
import { segmentEnd, type TransactionPart } from "../archive/segments.ts";
import { behindText } from "../archive/warnings.ts";
import type { SegmentWriter } from "../archive/writer.ts";
import { sleep, type Timers } from "../base/environment.ts";
import { Alignment, highestClock } from "./alignment.ts";
import { Backlogs } from "./backlogs.ts";
import { type BaseEnvironment, BaseJob } from "./base-job.ts";
import type { Expected } from "./checker.ts";
import {
  bufferedSizeMax,
  FeedBuffer,
  type FeedOwner,
  mergedLines,
  smallFeedSize,
  stalledMs,
} from "./feed-buffer.ts";
import { Retention } from "./retention.ts";
import { FatalError } from "./retries.ts";
import { Sweeper } from "./sweep.ts";

/** Without changes, the pause between two segments doubles up to this. */
const idlePauseMsMax = 30_000;
/** Limit of concurrent first bases, each of which ends a gap. A periodic base waits for all others. */
const firstBasesMax = 3;
/** After a longer time without a segment, another archiver may have gone on and pruned the next number. */
const absentMsMax = 2 * idlePauseMsMax;
const settlePollMs = 50;
/** How far the times and the arrivals of a paced feed's events may be from the multiples of the interval. */
export const paceJitterMs = 100;

export interface ArchiverOptions {
  /** The time between two segments while there are changes. */
  readonly intervalMs: number;
  readonly baseEveryMs: number;
  /** How long past times stay restorable. If it is undefined, nothing is pruned. */
  readonly keepMs: number | undefined;
  readonly keyspace: string | undefined;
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
  readonly finished: readonly (readonly [number, BaseJob])[];
  /** The index after the survey. */
  readonly index: ArchiveIndex;
}

/**
 * Appends the feeds and bases of a cluster to an archive, until another archiver takes a segment's number.
 */
export class Appender {
  /** The latest time that is restorable, or has the same state as a restorable one; 0 if there is none. */
  safeMicros = 0;
  /** Every transaction that was received before this monotonic time is restorable. */
  safeMs: number;
  /** Whether a loss has taken the latest state, and no new base has made up for it yet (R94). */
  isDamaged = false;
  /** Whether the stored segments make any time restorable. */
  isRestorable = false;
  /** The id of the latest request for bases that has been served. */
  servedRequest: number | undefined;
  /** The keyspaces whose feeds stand still while others are archived. */
  behind: readonly string[] = [];
  readonly #parts: AppenderParts;
  readonly #writer: SegmentWriter;
  readonly #alignment: Alignment;
  readonly #retention: Retention;
  readonly #backlogs: Backlogs;
  readonly #sweeper: Sweeper;
  /** The feed of each span, by the span's id. */
  readonly #feeds = new Map<number, FeedBuffer>();
  readonly #jobs = new Map<number, BaseJob>();
  /** Up to this time the index is right, and every transaction is in a segment or on its way into one. */
  #takenMicros: number;
  /** The next round starts as soon as all feeds are resolved up to this time. */
  #dueMicros = Number.POSITIVE_INFINITY;
  #pauseMs = 0;
  #appendedMs = Number.NEGATIVE_INFINITY;
  #hasGarbage = true;
  /** Whether the archive's times are in the future of the wall clock. */
  #isAhead = false;
  /** The losses that no segment records yet, each with the end of the archive when it was found. */
  readonly #losses: { readonly loss: Loss; readonly untilMicros: number }[] = [];
  /** An open request for bases, with the names of the bases that had begun before it. */
  #request: { readonly id: number; readonly stale: ReadonlySet<string> } | undefined;

  constructor(parts: AppenderParts, writer: SegmentWriter) {
    this.#parts = parts;
    this.#writer = writer;
    this.#alignment = new Alignment(parts.source);
    this.#retention = new Retention(parts.clock, writer.tail);
    this.#backlogs = new Backlogs(writer.tail);
    this.#takenMicros = writer.untilMicros;
    this.safeMs = parts.clock.nowMs();
    this.#sweeper = new Sweeper(parts, writer.index);
    this.#updateSafeTime();
    this.#updateHealth();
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
      started: [...this.#jobs.values()].map(({ start }) => start),
    };
  }

  /** Notes a missing object. The health reflects it at once, and the next segment records it. */
  noteLoss(loss: Loss): void {
    const { log, store, wake } = this.#parts;
    this.#losses.push({ loss, untilMicros: this.#writer.untilMicros });
    for (const [span, { start }] of this.#jobs)
      if (loss.kind === "marker" || (loss.kind === "segment" && start.segment <= loss.segment))
        this.#cancelJob(span);
    this.#updateSafeTime();
    this.#updateHealth();
    const effect = this.isDamaged ? "; its latest state cannot be restored until a new base is complete" : "";
    log(`warning: the archive ${store.location} is damaged: ${loss.detail}${effect}`);
    wake();
  }

  /** Starts a new base of every keyspace, unless the request is known. */
  requestBases(id: number): void {
    if (id === this.#request?.id || id === this.servedRequest) return;
    const stored = this.#writer.index.spans.flatMap(({ bases }) => bases);
    const begun = [...stored, ...this.expected.started].map(({ name }) => name);
    this.#request = { id, stale: new Set(begun) };
    this.#parts.log("a new base was requested");
    this.#parts.wake();
  }

  /**
   * Archives what all feeds have resolved. A failure of the cluster or the store is retried without end.
   * @param isLast - tells a waiting archiver to take over
   * @returns false if another archiver has appended first
   */
  async round(isLast: boolean): Promise<boolean> {
    const { clock, retries, intervalMs } = this.#parts;
    const broken = await this.#loadBacklogs();
    const round = await retries.run("the list of keyspaces", () => this.#survey(broken));
    const before = this.#writer.index;
    const hasSameSpans =
      round.index.lastSpan === before.lastSpan && liveSpans(round.index).length === liveSpans(before).length;
    // Changes after the previous survey may belong to a keyspace that has no feed yet, or to another history.
    const { lines, index: taken } = hasSameSpans ? this.#take(round) : { lines: [], index: round.index };
    if (hasSameSpans && this.#needsBacklogs) this.#extendBacklogs(round);
    for (const feed of this.#feeds.values()) feed.resume();
    const backlogs = this.#backlogs.records;
    const losses = this.#losses.length;
    const changed = this.#withLosses(hasSameSpans ? this.#withBases(taken, round) : taken);
    const stamped = this.#retention.stamped(changed, this.#takenMicros);
    const index = hasSameSpans ? this.#pruned(stamped) : stamped;
    const untilMicros = this.#takenMicros;
    const hasChanges = lines.length > 0 || backlogs?.some(({ transactions }) => transactions.length > 0);
    const hasNews = hasChanges === true || index !== before;
    const hasAdvanced =
      untilMicros > this.#writer.untilMicros || backlogs?.some((one) => one.untilMicros > one.afterMicros);
    const isDue = hasAdvanced === true && clock.nowMs() - this.#appendedMs >= this.#pauseMs;
    if (hasNews || isDue || (isLast && this.#pauseMs > 0)) {
      this.#pauseMs = Math.min(
        2 * (hasNews ? intervalMs : Math.max(intervalMs, this.#pauseMs)),
        idlePauseMsMax,
      );
      const content = {
        untilMicros,
        lines,
        index,
        pauseMs: isLast ? 0 : Math.max(intervalMs, this.#pauseMs),
        retentionMicros: this.#retention.nowMicros,
        backlogs,
      };
      if (!(await retries.run("a segment", () => this.#writer.append(content)))) return false;
      this.#backlogs.markStored();
      this.#losses.splice(0, losses);
      for (const [span] of round.finished) if (hasSameSpans) this.#jobs.delete(span);
      this.#updateHealth();
      const wasAbsent = clock.nowMs() - this.#appendedMs > absentMsMax;
      this.#appendedMs = clock.nowMs();
      if (wasAbsent && !(await retries.run("the archive", () => this.#writer.isAtEnd()))) return false;
      if (index !== before) {
        this.#logChanges(before);
        // A new base is restorable, and a gap ends, only once the feeds have passed its time.
        this.#hurry();
      }
      this.#sweepIf(this.#hasGarbage || index !== before);
    }
    this.#updateSafeTime();
    retries.hasWorked ||= this.safeMicros > 0 && round.resolvedMicros > 0;
    this.#matchFeeds(round.compacted);
    if (isLast) return true;
    this.#updateAhead();
    this.#updateBehind();
    this.#startBases();
    const feeds = [...this.#feeds.values()].filter(({ isStalled }) => !isStalled);
    this.#alignment.run(feeds, this.#writer.index, this.#endMicros).catch(this.#parts.fail);
    return true;
  }

  /** Waits at most `limitMs` until the next round can archive all transactions that have been received. */
  async settle(limitMs: number): Promise<void> {
    const { clock } = this.#parts;
    const micros = Math.max(0, ...[...this.#feeds.values()].map((feed) => feed.latestMicros));
    const endMs = clock.nowMs() + limitMs;
    while (this.#resolvedMicros < micros && clock.nowMs() < endMs) await sleep(clock, settlePollMs);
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
    const finished = [...this.#jobs].filter(([span, job]) => job.base !== undefined && !compacted.has(span));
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

  /** Advances the log to the time up to which the transactions of all keyspaces are at hand. */
  #take(round: Round): { readonly lines: readonly string[]; readonly index: ArchiveIndex } {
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

  #withBases(index: ArchiveIndex, { finished }: Round): ArchiveIndex {
    return finished.reduce((next, [span, job]) => {
      // A loss may have cancelled the job during the survey.
      return job.base === undefined || this.#jobs.get(span) !== job ? next : addBase(next, span, job.base);
    }, index);
  }

  #withLosses(index: ArchiveIndex): ArchiveIndex {
    return this.#losses.reduce((next, { loss, untilMicros }) => recordLoss(next, loss, untilMicros), index);
  }

  #pruned(index: ArchiveIndex): ArchiveIndex {
    const { keepMs } = this.#parts;
    if (keepMs === undefined) return index;
    const untilMicros = this.#takenMicros;
    const started = [...this.#jobs.values()].map(({ start }) => start.segment);
    const neededSegment = Math.min(this.#writer.segment + 1, this.#backlogs.firstSegment, ...started);
    const keptMicros = this.#retention.keptMicros(index, this.#endMicros, keepMs);
    const pruned = prune(index, { untilMicros, keptMicros, neededSegment });
    const keepsBacklogs = pruned === index || pruned.firstSegment <= this.#backlogs.firstSegment;
    invariant(keepsBacklogs, "pruning keeps every backlog (R80)");
    return pruned;
  }

  #updateAhead(): void {
    const { clock, log, store } = this.#parts;
    const wasAhead = this.#isAhead;
    this.#isAhead = isArchiveAhead(this.#endMicros, clock.wallMicros());
    if (this.#isAhead && !wasAhead) log(`warning: ${store.location}: ${archiveAheadText(this.#endMicros)}`);
  }

  #updateBehind(): void {
    const { log } = this.#parts;
    const hasBacklogs = this.#backlogs.spans.length > 0;
    const feeds = [...this.#feeds.values()];
    if (feeds.every(({ isStalled }) => isStalled)) return;
    // A keyspace stays behind until the log has caught up with the backlogs.
    const isBehind = ({ keyspace, isStalled }: FeedBuffer): boolean =>
      isStalled || this.behind.includes(keyspace);
    const behind = hasBacklogs ? feeds.filter(isBehind).map(({ keyspace }) => keyspace) : [];
    for (const name of behind.filter((one) => !this.behind.includes(one)))
      log(`warning: ${behindText([name])}`);
    if (this.behind.length > 0 && behind.length === 0) log("no keyspace is behind any more");
    this.behind = behind;
  }

  #updateSafeTime(): void {
    const coverage = recordedCoverage(this.coverage.index, this.#takenMicros);
    this.safeMicros = rangesOf(coverage, this.#parts.keyspace).at(-1)?.toMicros ?? 0;
    if (this.safeMicros < this.#endMicros) return;
    const drainedMs = [...this.#feeds.values()].map((feed) => feed.drainedMs);
    this.safeMs = Math.min(this.#parts.clock.nowMs(), ...drainedMs);
  }

  /** Unlike the safe time, the health counts only what is stored. */
  #updateHealth(): void {
    const { coverage } = this;
    const { index, untilMicros } = coverage;
    const latestMicros = rangesOf(coverage).at(-1)?.toMicros ?? 0;
    this.isRestorable = latestMicros > 0;
    this.isDamaged = latestMicros < untilMicros && latestMicros <= (index.loss?.timeMicros ?? -1);
    const isServed = (span: Span): boolean =>
      (this.#currentBase(span)?.timeMicros ?? untilMicros) < untilMicros;
    if (this.#request === undefined || !liveSpans(index).every(isServed)) return;
    this.servedRequest = this.#request.id;
    this.#request = undefined;
  }

  /** The last base of a span, unless it must be replaced. */
  #currentBase({ bases }: Span): Base | undefined {
    const base = bases.at(-1);
    return base === undefined || base.cut !== undefined || this.#request?.stale.has(base.name)
      ? undefined
      : base;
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

  #hurry(except?: FeedBuffer): void {
    for (const feed of this.#feeds.values()) if (feed !== except) feed.hurry();
  }

  #drop(span: number): void {
    this.#feeds.get(span)?.close();
    this.#feeds.delete(span);
    this.#cancelJob(span);
  }

  #cancelJob(span: number): void {
    this.#jobs.get(span)?.cancel();
    if (this.#jobs.delete(span)) this.#hasGarbage = true;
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

  #isBaseDue(span: Span): boolean {
    const base = this.#currentBase(span);
    if (base === undefined) return true;
    const everyMicros = this.#parts.baseEveryMs * 1_000;
    if (this.#endOf(span.id) - base.timeMicros >= everyMicros) return true;
    // Commit times that are ahead of the wall clock advance only by entries, and so measure no age.
    const { nowMicros } = this.#retention;
    return this.#isAhead && nowMicros - (base.recordedMicros ?? nowMicros) >= everyMicros;
  }

  #startBases(): void {
    const { random, wake, fail } = this.#parts;
    const lastOf = (span: Span): number => this.#currentBase(span)?.timeMicros ?? 0;
    // The base of a keyspace with an unavailable shard cannot finish, and must not keep others waiting.
    const isAvailable = (span: number): boolean => this.#feeds.get(span)?.isStalled === false;
    for (const span of liveSpans(this.coverage.index).toSorted((a, b) => lastOf(a) - lastOf(b))) {
      if (!this.#isBaseDue(span)) continue;
      const isFirst = span.bases.every(({ cut }) => cut !== undefined);
      if (
        !isAvailable(span.id) ||
        [...this.#jobs.keys()].filter(isAvailable).length >= (isFirst ? firstBasesMax : 1)
      )
        continue;
      const afterMicros = this.#feeds.get(span.id)?.resolvedMicros ?? 0;
      if (this.#jobs.has(span.id) || afterMicros === 0 || afterMicros < this.#endOf(span.id)) continue;
      const segment = this.#writer.segment + 1;
      const job = new BaseJob(span.keyspace.name, {
        name: baseName(segment, random.hex(8)),
        segment,
        afterMicros,
      });
      this.#jobs.set(span.id, job);
      job.run(this.#parts).then(wake, fail);
    }
  }

  /**
   * Starts a sweep of unneeded objects. It is safe only right after an append, which proves that no other
   * archiver can finish an earlier base.
   */
  #sweepIf(isNeeded: boolean): void {
    if (!isNeeded) return;
    this.#hasGarbage = false;
    const { segment, index } = this.#writer;
    const scope = { segment, index, started: [...this.#jobs.values()].map(({ start }) => start.name) };
    this.#sweeper.request(scope);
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

/**
 * The cluster advances paced feeds to about the multiples of the interval. A round that follows each of them
 * at once has the least lag.
 */
function dueAfter(resolvedMicros: number, intervalMs: number): number {
  const intervalMicros = intervalMs * 1_000;
  const earlyMicros = paceJitterMs * 1_000;
  return (Math.floor((resolvedMicros + earlyMicros) / intervalMicros) + 1) * intervalMicros - earlyMicros;
}
