import type { Clock } from "#runtime";
import type { Batch, Engine, Family, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Registry } from "../group/registry.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { containsRow, overlap, subtract } from "../io/ranges.ts";
import { deleteSlice, inSlices, type Slice } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import type { SnapshotReceiver } from "../snapshots/receive.ts";
import { installedRanges } from "../snapshots/rows.ts";
import { RangeEraser } from "./range-eraser.ts";

const rangesPerSliceMax = 32;

interface RangeCleanerParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly registry: Registry;
  readonly writer: Writer;
  readonly failStop: FailStop;
  readonly receiver: Pick<SnapshotReceiver, "claimedRanges" | "completeRanges">;
}

interface Job {
  readonly ranges: Range[];
  readonly finish: (batch: Batch) => void;
}

/** The first rows of a job's ranges, and the ranges that follow them. */
interface Found {
  readonly rows: readonly { readonly family: Family; readonly key: Uint8Array }[];
  readonly rest: readonly Range[];
}

/**
 * Deletes unowned rows in slices (R13), skipping any range that a live local replica owns (R34). The jobs
 * take turns in one sequence of slices, so hundreds of them take no more of the thread than one. A job with
 * many rows passes through the `RangeEraser` first.
 */
export class RangeCleaner {
  readonly #parts: RangeCleanerParts;
  /** The first one has the next slice. */
  readonly #jobs: Job[] = [];
  readonly #eraser: RangeEraser;

  constructor(parts: RangeCleanerParts) {
    this.#parts = parts;
    const reservedRanges = (): Range[] => [...this.#liveRanges(), ...parts.receiver.completeRanges()];
    this.#eraser = new RangeEraser({ ...parts, reservedRanges });
  }

  /**
   * Starts deleting after the current turn, whose batch may record the ranges.
   * @param ranges - the ranges to delete; the array shrinks as rows are deleted
   * @param finish - records the completion in the last batch
   */
  run(ranges: Range[], finish: (batch: Batch) => void): void {
    this.#eraser.run(ranges, () => this.#enqueue({ ranges, finish }));
  }

  #enqueue(job: Job): void {
    const { clock, failStop } = this.#parts;
    if (this.#jobs.push(job) > 1) return;
    clock.soon(() => failStop.guarded(() => inSlices(this.#parts, this.#slice)));
  }

  readonly #slice: Slice = () => {
    const job = this.#jobs[0] as Job;
    const found = this.#find(job.ranges);
    return () => {
      this.#delete(job, found);
      this.#jobs.shift();
      if (job.ranges.length > 0) this.#jobs.push(job);
      return this.#jobs.length > 0;
    };
  };

  /** Most ranges of a replica have few rows or none, so a slice continues until it is full. */
  #find(ranges: readonly Range[]): Found {
    const { engine, limits } = this.#parts;
    const rows: Found["rows"][number][] = [];
    const collector = { delete: (family: Family, key: Uint8Array) => rows.push({ family, key }) };
    for (const [at, range] of ranges.entries()) {
      if (at === rangesPerSliceMax) return { rows, rest: ranges.slice(at) };
      const left = deleteSlice(engine, range, limits.sliceRows - rows.length, collector);
      if (left !== undefined) return { rows, rest: [left, ...ranges.slice(at + 1)] };
    }
    return { rows, rest: [] };
  }

  /** Ownership is checked here, because it can change while the rows are fetched. */
  #delete({ ranges, finish }: Job, { rows, rest }: Found): void {
    const batch = this.#parts.engine.batch();
    const owned = this.#liveRanges().filter((live) => ranges.some((range) => overlap(live, range)));
    for (const { family, key } of rows) if (!containsRow(owned, family, key)) batch.delete(family, key);
    ranges.splice(0, ranges.length, ...rest.flatMap((range) => subtract(range, owned)));
    if (ranges.length === 0) finish(batch);
    if (batch.size > 0) this.#parts.writer.writeUnsynced(batch);
  }

  /** The ranges that local replicas own, or are receiving in place. */
  #liveRanges(): Range[] {
    const ranges = this.#parts.receiver.claimedRanges();
    for (const group of this.#parts.registry.all()) {
      ranges.push(...group.machine.snapshotRanges());
      // The state machine does not know the ranges of a snapshot that is still being installed.
      if (group.installing) ranges.push(...installedRanges(this.#parts.engine, group.group));
    }
    return ranges;
  }
}
