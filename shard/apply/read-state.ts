import type { RowSource } from "../store/ranges.ts";
import { RowsAtCut } from "../store/undo.ts";
import type { Cut } from "./cut-table.ts";

/** One state of a shard's user rows. */
export interface ReadState {
  readonly rows: RowSource;
  /** Rows whose TTL ends at or before it are absent (R26). */
  readonly watermarkMs: number;
  /** The state contains exactly the changes up to this revision. */
  readonly clockMicros: number;
}

export function stateAtCut(engine: RowSource, keyspace: number, cut: Readonly<Cut>): ReadState {
  const { micros: clockMicros, watermarkMs, savedBytes } = cut;
  if (savedBytes === 0) return { rows: engine, watermarkMs, clockMicros };
  // A scan expects hidden rows only under a watermark, and keys that were created after the cut are such
  // rows.
  return {
    rows: new RowsAtCut(engine, keyspace, clockMicros),
    watermarkMs: Math.max(watermarkMs, 1),
    clockMicros,
  };
}
