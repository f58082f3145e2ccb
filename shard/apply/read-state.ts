import { metaTags } from "#proto";
import { LogReader } from "../store/log-reader.ts";
import { versionsRange } from "../store/owned-rows.ts";
import { absentRow, keyOfSaved, PastRows, type SavedRows, timeOfSaved } from "../store/past-rows.ts";
import type { RowSource } from "../store/ranges.ts";
import { ReplacedRows } from "../store/renewals.ts";
import { RewoundRows } from "../store/rewound-rows.ts";
import { undoRows } from "../store/undo.ts";
import type { VersionLog } from "../store/version-log.ts";
import type { VersionSource } from "../store/version-reader.ts";
import { decodeVersion } from "../store/versions.ts";
import type { Cut } from "./cut-table.ts";

/** One state of a shard's user rows. */
export interface ReadState {
  readonly rows: RowSource;
  /** Rows whose TTL ends at or before it are absent (R26). */
  readonly watermarkMs: number;
  /** The state contains exactly the changes up to this revision or, at a past time, commit time. */
  readonly clockMicros: number;
}

export function stateAtCut(engine: RowSource, keyspace: number, cut: Readonly<Cut>): ReadState {
  const { micros: clockMicros, watermarkMs, savedBytes } = cut;
  if (savedBytes === 0) return { rows: engine, watermarkMs, clockMicros };
  // A scan expects hidden rows only under a watermark, and keys that were created after the cut are such
  // rows.
  return {
    rows: new PastRows(engine, undoRows, keyspace, clockMicros),
    watermarkMs: Math.max(watermarkMs, 1),
    clockMicros,
  };
}

function keyedVersionRows(log: VersionLog): SavedRows {
  return {
    tag: metaTags.shardVersions,
    range: versionsRange,
    userRow(value, row, rows, keyspace) {
      const version = decodeVersion(value);
      if (version.bodyDigest === undefined) return version.previous ?? absentRow;
      const replaced = new ReplacedRows({ rows, keyspace, log });
      return replaced.of(keyOfSaved(row), timeOfSaved(row), version) ?? absentRow;
    },
  };
}

/**
 * The state after the changes with a commit time up to `micros`, which is in the window and resolved (R76).
 * The time itself ends TTLs, because the shard's watermark may have passed those that ended later.
 */
export function stateAtTime({ rows: engine, keyspace, log }: VersionSource, micros: number): ReadState {
  const keyed = new PastRows(engine, keyedVersionRows(log), keyspace, micros + 1);
  const rows = log.isEmpty ? keyed : new RewoundRows(keyed, new LogReader(engine, log), micros);
  return { rows, watermarkMs: Math.max(Math.floor(micros / 1_000), 1), clockMicros: micros };
}
