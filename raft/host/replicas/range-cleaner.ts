import type { Clock } from "#runtime";
import type { Batch, Engine, Family, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Registry } from "../group/registry.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { subtract } from "../io/ranges.ts";
import { deleteSlice, inSlices } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import { installedRanges } from "../snapshots/rows.ts";

interface RangeCleanerParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly registry: Registry;
  readonly writer: Writer;
  readonly failStop: FailStop;
}

/** Deletes unowned rows in slices (R13), skipping any range that a live local replica owns (R34). */
export class RangeCleaner {
  readonly #parts: RangeCleanerParts;

  constructor(parts: RangeCleanerParts) {
    this.#parts = parts;
  }

  /**
   * Starts deleting immediately.
   * @param ranges - the ranges to delete; the array shrinks as rows are deleted
   * @param finish - records the completion in the last batch
   */
  run(ranges: Range[], finish: (batch: Batch) => void): void {
    inSlices(this.#parts.clock, this.#parts.failStop, () => {
      if (this.#parts.writer.holdsBackground) return "held";
      const batch = this.#parts.engine.batch();
      const more = ranges.length > 0;
      if (more) this.#clearSlice(ranges, batch);
      else finish(batch);
      if (batch.size > 0) this.#parts.writer.writeUnsynced(batch);
      return more;
    });
  }

  /** Like `run`, but starts after the current batch, which records the ranges, has been written. */
  runSoon(ranges: Range[], finish: (batch: Batch) => void): void {
    this.#parts.clock.soon(() => this.#parts.failStop.guarded(() => this.run(ranges, finish)));
  }

  /** Deletes one slice of the first range, and removes the range from the list once it is empty. */
  #clearSlice(ranges: Range[], batch: Batch): void {
    const range = ranges.shift();
    if (range === undefined) return;
    const [first, ...rest] = subtract(range, this.#liveRanges(range.family));
    if (first === undefined) return;
    const left = deleteSlice(this.#parts.engine, first, this.#parts.limits.sliceRows, batch);
    ranges.unshift(...(left === undefined ? rest : [{ ...range, start: left.start }]));
  }

  /** The ranges of one family that local replicas own. */
  #liveRanges(family: Family): Range[] {
    // The `raft` family is partitioned by group, not by key.
    if (family === "raft") return [];
    const ranges: Range[] = [];
    for (const group of this.#parts.registry.all()) {
      // The state machine does not know the ranges of a snapshot that is still being installed.
      const coming = group.installing ? installedRanges(this.#parts.engine, group.group) : [];
      for (const range of [...group.machine.snapshotRanges(), ...coming])
        if (range.family === family) ranges.push(range);
    }
    return ranges;
  }
}
