import type { ArchiveIndex, Span } from "../archive/archive-index.ts";
import type { Tail } from "../archive/segments.ts";
import type { Timers } from "../base/environment.ts";

/**
 * Decides which times may be pruned (R114). Commit times and wall clocks can all be ahead at once, so ages
 * are also measured on the *retention clock*, which advances only with the monotonic clock of the active
 * archiver. Each segment stores its reading, and the next archiver continues from there. The clock therefore
 * never gains on true time, and loses the periods without an archiver.
 */
export class Retention {
  readonly #clock: Timers;
  readonly #offsetMicros: number;
  /**
   * The retention clock when it took over an archive of a release without one; otherwise 0. Data from before
   * that time ages from its commit time.
   */
  readonly #inheritedMicros: number;

  constructor(clock: Timers, tail: Tail | undefined) {
    const { retentionMicros, untilMicros = Number.POSITIVE_INFINITY } = tail?.head ?? {};
    const startMicros = retentionMicros ?? Math.min(clock.wallMicros(), untilMicros);
    this.#clock = clock;
    this.#offsetMicros = startMicros - clock.nowMs() * 1_000;
    this.#inheritedMicros = tail !== undefined && retentionMicros === undefined ? startMicros : 0;
  }

  /** The reading of the retention clock. */
  get nowMicros(): number {
    return Math.max(0, Math.floor(this.#offsetMicros + this.#clock.nowMs() * 1_000));
  }

  /**
   * Sets the `recordedMicros` of each base and each end of a span that the archive has newly reached. Every
   * transaction up to such a time has committed by now. Without any, it returns `index`.
   * @param untilMicros - the end of the archive
   */
  stamped(index: ArchiveIndex, untilMicros: number): ArchiveIndex {
    const isDue = ({ timeMicros, recordedMicros }: Mark): boolean =>
      recordedMicros === undefined && timeMicros <= untilMicros;
    if (!index.spans.flatMap(marksOf).some(isDue)) return index;
    const stampOf = (mark: Mark): Pick<Mark, "recordedMicros"> => {
      if (!isDue(mark)) return {};
      return { recordedMicros: mark.timeMicros < this.#inheritedMicros ? mark.timeMicros : this.nowMicros };
    };
    const spans = index.spans.map(({ bases, end, ...span }) => ({
      ...span,
      ...(end && { end: { ...end, ...stampOf(markOf(end)) } }),
      bases: bases.map((base) => ({ ...base, ...stampOf(base) })),
    }));
    return { ...index, spans };
  }

  /**
   * The commit time before which everything is older than `keepMs` by the archive's times, by the wall clock
   * and by the retention clock.
   * @param endMicros - the latest archived time
   */
  keptMicros(index: ArchiveIndex, endMicros: number, keepMs: number): number {
    const keepMicros = keepMs * 1_000;
    const agedMicros = this.agedMicros(index, keepMs);
    return Math.min(endMicros - keepMicros, this.#clock.wallMicros() - keepMicros, agedMicros);
  }

  /** The latest commit time that the archive is known to have reached `ageMs` ago; 0 if there is none. */
  agedMicros({ spans }: ArchiveIndex, ageMs: number): number {
    const limitMicros = this.nowMicros - ageMs * 1_000;
    return spans
      .flatMap(marksOf)
      .filter(({ recordedMicros }) => recordedMicros !== undefined && recordedMicros <= limitMicros)
      .reduce((micros, { timeMicros }) => Math.max(micros, timeMicros), 0);
  }
}

/**
 * A base or the end of a span: a commit time after which older data is no longer needed. `recordedMicros` is
 * the retention clock when the archive reached it.
 */
interface Mark {
  readonly timeMicros: number;
  readonly recordedMicros?: number;
}

function marksOf({ bases, end }: Span): readonly Mark[] {
  return end === undefined ? bases : [...bases, markOf(end)];
}

function markOf(end: NonNullable<Span["end"]>): Mark {
  return { ...end, timeMicros: end.goneMicros + 1 };
}
