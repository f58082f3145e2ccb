import type { Clock } from "#runtime";
import type { Batch, Engine, Family, Range } from "#storage";
import type { HostLimits } from "../config.ts";
import type { Registry } from "../group/registry.ts";
import type { FailStop } from "../io/fail-stop.ts";
import { subtract } from "../io/ranges.ts";
import { deleteSlice, inSlices } from "../io/slices.ts";
import type { Writer } from "../io/writer.ts";
import { installedRanges } from "../snapshots/rows.ts";

/** Deletes rows that are nobody's any more, in slices (R13), clipped to what no live replica here holds (R34). */
export class Clearing {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #limits: HostLimits;
  readonly #registry: Registry;
  readonly #writer: Writer;
  readonly #failStop: FailStop;

  constructor(parts: {
    readonly engine: Engine;
    readonly clock: Clock;
    readonly limits: HostLimits;
    readonly registry: Registry;
    readonly writer: Writer;
    readonly failStop: FailStop;
  }) {
    this.#engine = parts.engine;
    this.#clock = parts.clock;
    this.#limits = parts.limits;
    this.#registry = parts.registry;
    this.#writer = parts.writer;
    this.#failStop = parts.failStop;
  }

  /**
   * Begins now.
   * @param ranges - what is left; the list shrinks as rows go
   * @param finish - adds to the last batch what says that all is gone
   */
  run(ranges: Range[], finish: (batch: Batch) => void): void {
    inSlices(this.#clock, this.#failStop, () => {
      const batch = this.#engine.batch();
      const more = ranges.length > 0;
      if (more) this.#clearSlice(ranges, batch);
      else finish(batch);
      if (batch.size > 0) this.#writer.writeUnsynced(batch);
      return more;
    });
  }

  /** Begins once the batch that is being put together, and names the rows, is written. */
  runSoon(ranges: Range[], finish: (batch: Batch) => void): void {
    this.#clock.soon(() => this.#failStop.guarded(() => this.run(ranges, finish)));
  }

  /** One slice of the first range, which goes off the list once it is empty. */
  #clearSlice(ranges: Range[], batch: Batch): void {
    const range = ranges.shift();
    if (range === undefined) return;
    const [first, ...rest] = subtract(range, this.#liveRanges(range.family));
    if (first === undefined) return;
    const left = deleteSlice(this.#engine, first, this.#limits.sliceRows, batch);
    ranges.unshift(...(left === undefined ? rest : [{ ...range, start: left.start }]));
  }

  /** Rows of one family that replicas here hold. */
  #liveRanges(family: Family): Range[] {
    // The family of logs is divided by group, not by key.
    if (family === "raft") return [];
    const ranges: Range[] = [];
    for (const group of this.#registry.all()) {
      // What an install is putting there the state machine has yet to hear of.
      const coming = group.installing ? installedRanges(this.#engine, group.group) : [];
      for (const range of [...group.machine.snapshotRanges(), ...coming])
        if (range.family === family) ranges.push(range);
    }
    return ranges;
  }
}
