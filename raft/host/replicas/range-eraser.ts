import { compareBytes } from "#proto";
import { type Clock, invariant } from "#runtime";
import type { Engine, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { anyOverlap, hostRows, subtract } from "../io/ranges.ts";
import { heldMs, pauseMsMin } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";

/** Settling the journal costs more than deleting the rows of this many chunks through it. */
const chunksMin = 8;
/** The pause after an erase, as a multiple of its duration. The thread uses at most a third of a core. */
const pauseFactor = 2;

interface RangeEraserParts {
  readonly engine: Pick<Engine, "maintenance" | "prepareIngest">;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly writer: Pick<Writer, "erase" | "syncIngests" | "holdsBackground">;
  readonly failStop: Pick<FailStop, "guarded">;
  /** The ranges that local replicas own, or may come to own through a stream that has been admitted. */
  readonly reservedRanges: () => readonly Range[];
}

interface Job {
  readonly ranges: Range[];
  readonly done: () => void;
}

/**
 * Deletes large unowned ranges outside the journal, one job after another (ADR 89). The journal is settled
 * before the first erase, so that no replay restores a row. A range stays in its job until its erase is
 * synced, so that it gets no owner while a crash could still bring its rows back (R126).
 */
export class RangeEraser {
  readonly #parts: RangeEraserParts;
  /** The first one is running. */
  readonly #jobs: Job[] = [];

  constructor(parts: RangeEraserParts) {
    this.#parts = parts;
  }

  /**
   * Starts after the current turn, whose batch may record the ranges.
   * @param ranges - the array loses the parts that are durably empty
   * @param done - must delete what remains. It runs at once if the ranges have few rows.
   */
  run(ranges: Range[], done: () => void): void {
    const { clock, failStop, limits } = this.#parts;
    const bytes = ranges.reduce((sum, range) => sum + this.#erasableBytes(range), 0);
    if (bytes < chunksMin * limits.snapshotChunkBytes) return done();
    if (this.#jobs.push({ ranges, done }) === 1) clock.soon(() => failStop.guarded(() => this.#startNext()));
  }

  /**
   * The host's own rows are not erased. Log entries stay in the journal, where an erase does not find them,
   * and staged chunks must outlast their install marker, from which a restart resumes (R4).
   */
  #erasableBytes(range: Range): number {
    return anyOverlap([range], hostRows) ? 0 : this.#parts.engine.maintenance.sampledBytes(range);
  }

  /** The ranges are chosen before the journal is settled, which makes the end of their owners durable. */
  #startNext(): void {
    const { engine, failStop, reservedRanges } = this.#parts;
    const [job] = this.#jobs;
    if (job === undefined) return;
    const reserved = reservedRanges();
    const chosen = job.ranges.filter(
      (range) => this.#erasableBytes(range) > 0 && !anyOverlap([range], reserved),
    );
    if (chosen.length === 0) return this.#finish(job, []);
    engine.prepareIngest((isPrepared) =>
      failStop.guarded(() => (isPrepared ? this.#erase(job, chosen, chosen) : this.#finish(job, []))),
    );
  }

  /** Erases the next rows of `left`. It stops early if any of them has found an owner (R34). */
  #erase(job: Job, chosen: readonly Range[], left: readonly Range[]): void {
    const { clock, failStop, limits, writer, reservedRanges } = this.#parts;
    const continueAfter = (ms: number, next: readonly Range[]): void =>
      void clock.after(ms, () => failStop.guarded(() => this.#erase(job, chosen, next)));
    if (writer.holdsBackground) return continueAfter(heldMs, left);
    const [range, ...others] = left;
    if (range === undefined || anyOverlap(left, reservedRanges())) {
      const erased = chosen.flatMap((whole) => subtract(whole, left));
      return writer.syncIngests(() => this.#finish(job, erased));
    }
    invariant(!anyOverlap([range], hostRows), "an erase leaves the host's own rows (R126)");
    const startMs = clock.nowMs();
    writer.erase(range, limits.sliceRows, (rest) => {
      invariant(
        rest === undefined || compareBytes(rest.start, range.start) > 0,
        "an erase continues after the rows that it has deleted",
      );
      const pauseMs = Math.max(pauseMsMin, (clock.nowMs() - startMs) * pauseFactor);
      continueAfter(pauseMs, rest === undefined ? others : [rest, ...others]);
    });
  }

  #finish(job: Job, erased: readonly Range[]): void {
    invariant(this.#jobs[0] === job, "only the running job finishes, and only once (R126)");
    const { ranges, done } = job;
    ranges.splice(0, ranges.length, ...ranges.flatMap((range) => subtract(range, erased)));
    this.#jobs.shift();
    done();
    this.#startNext();
  }
}
