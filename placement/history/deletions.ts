/**
 * A mass deletion turns live data into key history, and so takes no new space. That history does not count
 * towards the share of a disk, which keeps a large wrong delete undoable while the disks have space (R119).
 * Placement logs the sizes from which it tells, so that they outlast its leader.
 * @module
 */
import { keepsHistory } from "#proto";
import { cohortsOf } from "../model/cohorts.ts";
import { freeSpaceShare } from "../model/history-budgets.ts";
import type { Checker, Cohort, Model } from "../model/model.ts";
import { keptBytes } from "../model/report-changes.ts";
import type { LiveSizeRow } from "../state/records.ts";

/** A change of a keyspace's live size is logged from this fraction of all nodes' shares. */
const stepShare = 1 / 100;

const emptySize = { bytes: 0, peakBytes: 0, shrunkMicros: 0, deletedBytes: 0 };

interface Sizes {
  liveBytes: number;
  /** Every shard has a leader that reports its recorded range. */
  isComplete: boolean;
  readonly cohorts: Cohort[];
}

/** Logs the live sizes of the keyspaces with history. */
export const recordLiveSizes: Checker = (model) => {
  if (model.settings.history_disk_percent === 0 || !model.warm) return [];
  const stepBytes = stepBytesOf(model);
  return [...sizesByKeyspace(model)].flatMap(([id, sizes]) => {
    const before = model.state.liveSizes.get(id) ?? { id, ...emptySize };
    const size = sizes.isComplete ? nextRow(before, sizes, stepBytes, model.wallMicros) : undefined;
    return size === undefined ? [] : [{ name: "keyspace.size", size }];
  });
};

function nextRow(
  row: LiveSizeRow,
  sizes: Sizes,
  stepBytes: number,
  nowMicros: number,
): LiveSizeRow | undefined {
  const bytes = Math.max(0, sizes.liveBytes);
  if (bytes > row.bytes + stepBytes) return { ...row, bytes, peakBytes: Math.max(bytes, row.peakBytes) };
  if (bytes < row.bytes - stepBytes) {
    const deletedBytes = Math.max(row.deletedBytes, row.peakBytes - bytes);
    return { ...row, bytes, shrunkMicros: nowMicros, deletedBytes };
  }
  const hasEnded = row.deletedBytes > 0 && hasWindowPassed(sizes.cohorts, row.shrunkMicros);
  return hasEnded ? { ...row, bytes, peakBytes: bytes, deletedBytes: 0 } : undefined;
}

/** The shards' starts decide this, because a step of the wall clock does not move them (R113). */
function hasWindowPassed(cohorts: readonly Cohort[], micros: number): boolean {
  return cohorts.some(({ shards }) =>
    shards.some(
      ({ lead }) => lead?.history?.limitedBy !== "shard_limit" && (lead?.history?.sinceMicros ?? 0) >= micros,
    ),
  );
}

/** For each keyspace with a mass deletion, the fraction of its history that a limit does not count. */
export interface Exemptions {
  readonly fromShare: ReadonlyMap<number, number>;
  /**
   * Restored values reduce the free space, and so the limit on history. This fraction is exempt; otherwise an
   * undo would evict the versions that it has yet to restore.
   */
  readonly fromFreeSpace: ReadonlyMap<number, number>;
}

export function exemptionsOf(model: Model): Exemptions {
  const stepBytes = stepBytesOf(model);
  const fromShare = new Map<number, number>();
  const fromFreeSpace = new Map<number, number>();
  for (const [id, { liveBytes, cohorts }] of sizesByKeyspace(model)) {
    const row = model.state.liveSizes.get(id) ?? emptySize;
    const missingBytes = Math.max(0, row.peakBytes - liveBytes);
    const deletedBytes = Math.max(row.deletedBytes, missingBytes);
    const shards = cohorts.flatMap((cohort) => cohort.shards);
    const historyBytes = shards.reduce((sum, { lead }) => sum + keptBytes(lead?.history), 0);
    if (deletedBytes <= stepBytes || historyBytes === 0) continue;
    const restoredBytes = deletedBytes - missingBytes;
    fromShare.set(id, Math.min(1, deletedBytes / historyBytes));
    fromFreeSpace.set(id, freeSpaceShare * Math.min(1, restoredBytes / historyBytes));
  }
  return { fromShare, fromFreeSpace };
}

function stepBytesOf({ historyBudgets }: Model): number {
  const sharesBytes = [...historyBudgets.values()].reduce((sum, { shareBytes }) => sum + shareBytes, 0);
  return stepShare * sharesBytes || Number.POSITIVE_INFINITY;
}

function sizesByKeyspace(model: Model): Map<number, Sizes> {
  const keyspaces = new Map<number, Sizes>();
  for (const cohort of cohortsOf(model)) {
    const { descriptor, lead } = cohort.shard;
    const keyspace = model.state.keyspaces.get(descriptor.keyspace);
    if (keyspace === undefined || !keepsHistory(keyspace)) continue;
    const sizes = keyspaces.getOrInsert(keyspace.id, { liveBytes: 0, isComplete: true, cohorts: [] });
    sizes.liveBytes += cohort.bytes - cohort.versionBytes;
    sizes.isComplete &&= lead?.descriptor.epoch.version === descriptor.epoch.version;
    sizes.cohorts.push(cohort);
  }
  return keyspaces;
}
