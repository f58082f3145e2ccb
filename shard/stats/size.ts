import type { HistoryShape, ShardDescriptor } from "#proto";
import { type Fetches, whenFetched } from "#storage";
import type { StoredSize } from "../store/stored-sizes.ts";
import type { HistorySurvey } from "./history-survey.ts";

type Size = StoredSize & { readonly shape?: HistoryShape };
type Survey = Pick<HistorySurvey, "shapeOf">;

/** The parts of a state machine that give its size and show whether that may have changed. */
interface Measurable {
  readonly descriptor: ShardDescriptor | undefined;
  readonly appliedBytes: number;
  approximateSize(): StoredSize;
  provisionalSize(): StoredSize;
}

interface Measured extends Pick<Measurable, "descriptor" | "appliedBytes"> {
  readonly size: Size;
  /** When the size was first reported, in monotonic ms; undefined until then. */
  atMs: number | undefined;
}

/** After this many applied bytes the size is measured again; applying them cost far more than measuring. */
const remeasureBytes = 64 * 1024;
/**
 * Otherwise a node measures one shard per interval. That includes unchanged shards, because an estimate may
 * have missed rows that had not reached RocksDB.
 */
const intervalMs = 50;

/**
 * Caches a shard's size. A small shard is counted row by row, and doing that for every report would cost a
 * node with hundreds of shards more than applying their writes.
 */
export class ShardSize {
  readonly #machine: Measurable;
  readonly #fetches: Fetches;
  readonly #survey: Survey;
  #last: Measured | undefined;
  #isMeasuring = false;

  constructor(machine: Measurable, fetches: Fetches, survey: Survey) {
    this.#survey = survey;
    this.#machine = machine;
    this.#fetches = fetches;
  }

  /**
   * @param shards - the number of shards that this node reports on
   * @param isLimited - measures after any write: a few bytes of deletes can make room under a size limit
   * @returns `isProvisional` while the rows of a newer measurement are fetched (R101)
   */
  get(nowMs: number, shards: number, isLimited = false): Size & { readonly isProvisional?: true } {
    if (!this.#isMeasuring && this.#isDue(nowMs, shards, isLimited)) this.#measure();
    const last = this.#valid;
    if (last !== undefined) last.atMs ??= nowMs;
    const size = last?.size ?? this.#machine.provisionalSize();
    return this.#isMeasuring ? { ...size, isProvisional: true } : size;
  }

  /** A split, a merge or a snapshot replaces the descriptor. */
  get #valid(): Measured | undefined {
    return this.#last?.descriptor === this.#machine.descriptor ? this.#last : undefined;
  }

  #isDue(nowMs: number, shards: number, isLimited: boolean): boolean {
    const last = this.#valid;
    if (last === undefined) return true;
    const newBytes = this.#machine.appliedBytes - last.appliedBytes;
    if (isLimited && newBytes > 0) return true;
    return (
      last.atMs !== undefined && (newBytes >= remeasureBytes || nowMs - last.atMs >= shards * intervalMs)
    );
  }

  #measure(): void {
    const machine = this.#machine;
    this.#isMeasuring = true;
    whenFetched(
      this.#fetches,
      "sizes",
      (): Size => {
        const size = machine.approximateSize();
        const shape = this.#survey.shapeOf(size);
        return shape === undefined ? size : { ...size, shape };
      },
      (size) => {
        this.#isMeasuring = false;
        this.#last = {
          descriptor: machine.descriptor,
          appliedBytes: machine.appliedBytes,
          size,
          atMs: undefined,
        };
      },
    );
  }
}
