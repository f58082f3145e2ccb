import type { HistoryLimits, HistoryShape, ShardDescriptor } from "#proto";
import type { Engine } from "#storage";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { StoredSize } from "../store/stored-sizes.ts";
import { deletedEdge } from "./deleted-runs.ts";
import { historyBoundary } from "./history-boundary.ts";
import { largestHistoryKey } from "./largest-key.ts";

/** A period ends after this share of the byte limit has been saved. */
const periodShare = 1 / 16;
/** A key is lasting after a whole period. In the first one, it needs this age. */
const firstLastingMicros = 60_000_000;
/** Each part of a split counts all its parent's versions at first, so the store must confirm this share. */
const storedShareMin = 1 / 3;

type Findings = Pick<HistoryShape, "boundary" | "largestKey">;

/** The searches of a half-full shard read many rows, so their results are kept for a period. */
interface Period {
  readonly savedBytes: number;
  readonly startMicros: number;
  readonly previousStartMicros: number;
  found?: { readonly shard: ShardDescriptor; readonly findings: Findings };
}

/** Finds where a shard's key history lies, for placement's splits and merges (ADR 111). */
export class HistorySurvey {
  readonly #machine: ShardStateMachine;
  readonly #engine: Engine;
  #period: Period | undefined;

  constructor(machine: ShardStateMachine, engine: Engine) {
    this.#machine = machine;
    this.#engine = engine;
  }

  /** Reads rows, so call it within `whenFetched`. Undefined if there is nothing to report. */
  shapeOf({ keys, versionBytes = 0 }: StoredSize): HistoryShape | undefined {
    const { versions, descriptor: shard } = this.#machine;
    const { limits } = versions;
    if (shard === undefined || limits === undefined || versionBytes === 0) return undefined;
    const period = this.#currentPeriod(limits);
    const hasEdges = limits.partition === "range" && keys > 0;
    const head = hasEdges ? deletedEdge(this.#engine, shard, "first") : undefined;
    const tail = hasEdges ? deletedEdge(this.#engine, shard, "last") : undefined;
    const isHalfFull = versions.isHalfFull && versionBytes > storedShareMin * limits.keepBytes;
    if (!isHalfFull && head === undefined && tail === undefined) return undefined;
    const findings = isHalfFull ? this.#search(period, shard, limits) : {};
    return { isHalfFull, ...findings, ...(head && { head }), ...(tail && { tail }) };
  }

  #currentPeriod({ keepBytes }: HistoryLimits): Period {
    const { versions, clockMicros } = this.#machine;
    const savedBytes = versions.saved.bytes;
    const last = this.#period;
    if (last !== undefined && savedBytes - last.savedBytes < periodShare * keepBytes) return last;
    const previousStartMicros = last?.startMicros ?? Math.max(0, clockMicros - firstLastingMicros);
    this.#period = { savedBytes, startMicros: clockMicros, previousStartMicros };
    return this.#period;
  }

  #search(period: Period, shard: ShardDescriptor, { partition }: HistoryLimits): Findings {
    if (period.found?.shard !== shard) {
      const engine = this.#engine;
      const boundary = historyBoundary({
        engine,
        shard,
        log: this.#machine.versions.log,
        partition,
        lastingMicros: period.previousStartMicros,
      });
      const largestKey = largestHistoryKey(engine, shard);
      period.found = {
        shard,
        findings: { ...(boundary && { boundary }), ...(largestKey && { largestKey }) },
      };
    }
    return period.found.findings;
  }
}
