import type { Random } from "#runtime";
import type { ArchiveIndex, Base, Coverage, Span } from "../archive/archive-index.ts";
import { addBase, liveSpans } from "../archive/index-changes.ts";
import type { Loss } from "../archive/losses.ts";
import { baseName } from "../archive/objects.ts";
import { type BaseEnvironment, BaseJob, type BaseStart } from "./base-job.ts";
import type { FeedBuffer } from "./feed-buffer.ts";

/** Limit of concurrent first bases, each of which ends a gap. A periodic base waits for all others. */
const firstBasesMax = 3;

interface BaseScheduleParts extends BaseEnvironment {
  readonly baseEveryMs: number;
  readonly log: (text: string) => void;
  readonly random: Random;
  readonly wake: () => void;
  readonly fail: (error: unknown) => void;
}

/** The state of an appender at the end of a round. */
export interface BaseScope {
  readonly index: ArchiveIndex;
  readonly nextSegment: number;
  /** The feed of each span, by the span's id. */
  readonly feeds: ReadonlyMap<number, FeedBuffer>;
  /** The time up to which the transactions of a span are taken. */
  readonly endOf: (span: number) => number;
  /** The time of the retention's clock, if the archive's times are in the future of the wall clock. */
  readonly retentionMicros: number | undefined;
}

/** Jobs whose bases are durable, each with the id of its span. */
export type FinishedJobs = readonly (readonly [number, BaseJob])[];

/** Starts the bases of an archive when they are due or requested, and keeps each until a segment names it. */
export class BaseSchedule {
  readonly #parts: BaseScheduleParts;
  /** The job of each span, by the span's id. */
  readonly #jobs = new Map<number, BaseJob>();
  /** An open request for bases, with the names of the bases that had begun before it. */
  #request: { readonly id: number; readonly stale: ReadonlySet<string> } | undefined;
  #servedRequest: number | undefined;
  /** Whether the store may have objects of an abandoned base, such as that of an earlier archiver. */
  #hasGarbage = true;

  constructor(parts: BaseScheduleParts) {
    this.#parts = parts;
  }

  /** The id of the latest request for bases that has been served. */
  get servedRequest(): number | undefined {
    return this.#servedRequest;
  }

  /** The bases that have begun, and that no segment names yet. */
  get started(): readonly BaseStart[] {
    return [...this.#jobs.values()].map(({ start }) => start);
  }

  get finished(): FinishedJobs {
    return [...this.#jobs].filter(([, job]) => job.base !== undefined);
  }

  /** Makes a new base of every keyspace due, unless the request is known. */
  request(id: number, { spans }: ArchiveIndex): void {
    if (id === this.#request?.id || id === this.#servedRequest) return;
    const begun = [...spans.flatMap(({ bases }) => bases), ...this.started].map(({ name }) => name);
    this.#request = { id, stale: new Set(begun) };
    this.#parts.log("a new base was requested");
    this.#parts.wake();
  }

  /** Ends the open request once the stored segments make a new base of every keyspace restorable. */
  updateRequest({ index, untilMicros }: Coverage): void {
    const isServed = (span: Span): boolean =>
      (this.#currentBase(span)?.timeMicros ?? untilMicros) < untilMicros;
    if (this.#request === undefined || !liveSpans(index).every(isServed)) return;
    this.#servedRequest = this.#request.id;
    this.#request = undefined;
  }

  /** Starts the bases that are due, beginning with the keyspace whose base is oldest. */
  startDue(scope: BaseScope): void {
    const { random, wake, fail } = this.#parts;
    const { index, nextSegment: segment, feeds, endOf } = scope;
    const lastOf = (span: Span): number => this.#currentBase(span)?.timeMicros ?? 0;
    // The base of a keyspace with an unavailable shard cannot finish, and must not keep others waiting.
    const isAvailable = (span: number): boolean => feeds.get(span)?.isStalled === false;
    for (const span of liveSpans(index).toSorted((a, b) => lastOf(a) - lastOf(b))) {
      if (!this.#isDue(span, scope) || !isAvailable(span.id)) continue;
      const isFirst = span.bases.every(({ cut }) => cut !== undefined);
      if ([...this.#jobs.keys()].filter(isAvailable).length >= (isFirst ? firstBasesMax : 1)) continue;
      const afterMicros = feeds.get(span.id)?.resolvedMicros ?? 0;
      if (this.#jobs.has(span.id) || afterMicros === 0 || afterMicros < endOf(span.id)) continue;
      const name = baseName(segment, random.hex(8));
      const job = new BaseJob(span.keyspace.name, { name, segment, afterMicros });
      this.#jobs.set(span.id, job);
      job.run(this.#parts).then(wake, fail);
    }
  }

  withBases(index: ArchiveIndex, finished: FinishedJobs): ArchiveIndex {
    return finished.reduce((next, [span, job]) => {
      // A loss may have cancelled the job during the survey.
      return job.base === undefined || this.#jobs.get(span) !== job ? next : addBase(next, span, job.base);
    }, index);
  }

  /** Forgets the jobs whose bases a stored segment names. */
  markStored(finished: FinishedJobs): void {
    for (const [span] of finished) this.#jobs.delete(span);
  }

  cancel(span: number): void {
    this.#jobs.get(span)?.cancel();
    if (this.#jobs.delete(span)) this.#hasGarbage = true;
  }

  /** Cancels the bases that would depend on a lost object. */
  noteLoss(loss: Loss): void {
    for (const [span, { start }] of this.#jobs)
      if (loss.kind === "marker" || (loss.kind === "segment" && start.segment <= loss.segment))
        this.cancel(span);
  }

  /** @returns whether an abandoned base may have left objects since the last call */
  takeGarbage(): boolean {
    const hasGarbage = this.#hasGarbage;
    this.#hasGarbage = false;
    return hasGarbage;
  }

  /** The last base of a span, unless it must be replaced. */
  #currentBase({ bases }: Span): Base | undefined {
    const base = bases.at(-1);
    return base === undefined || base.cut !== undefined || this.#request?.stale.has(base.name)
      ? undefined
      : base;
  }

  #isDue(span: Span, { endOf, retentionMicros }: BaseScope): boolean {
    const base = this.#currentBase(span);
    if (base === undefined) return true;
    const everyMicros = this.#parts.baseEveryMs * 1_000;
    if (endOf(span.id) - base.timeMicros >= everyMicros) return true;
    // Commit times that are ahead of the wall clock advance only by entries, and so measure no age.
    if (retentionMicros === undefined) return false;
    return retentionMicros - (base.recordedMicros ?? retentionMicros) >= everyMicros;
  }
}
