import type { GroupId, ReplicaId } from "#proto";
import type { ConfState, Entry } from "#raft/core";
import { invariant } from "#runtime";
import { type Batch, type Engine, OverlayBatch, type Range } from "#storage";
import { defaultLimits } from "../config.ts";
import { subtract } from "../io/ranges.ts";
import { deleteSlice } from "../io/slices.ts";
import { LogStore, writeInitialState } from "../log/log-store.ts";
import { appliedRow, appliedValue, replicaRow, replicaValue } from "../log/rows.ts";
import { installMarkerRow } from "../snapshots/rows.ts";
import { decodeMarker } from "../snapshots/wire.ts";
import type { ReplicaInit } from "../types.ts";
import { storedLeftovers } from "./orphaned-ranges.ts";
import { replicaRecords } from "./records.ts";

/**
 * Offline access to the replicas of a stopped node. Used only for a recovery or a salvage.
 * @module
 */

export interface StoredReplica {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  /** The applied configuration. It has no voters if the replica is uninitialised. */
  readonly conf: ConfState;
  readonly applied: number;
  /**
   * The last log entry. The replica with the most up-to-date log has every entry that any other knows to be
   * committed.
   */
  readonly last: { readonly index: number; readonly term: number };
  /** A snapshot install was interrupted. The rows are incomplete until the node runs again (R4). */
  readonly installing: boolean;
  /** The log has an unapplied configuration change. */
  readonly hasPendingConf?: true;
}

/** Lists the replicas that have not been removed, ordered by group. */
export function storedReplicaIds(engine: Engine): readonly Pick<StoredReplica, "group" | "replica">[] {
  return [...replicaRecords(engine)]
    .filter(([, { state }]) => state === "live")
    .map(([group, { replica }]) => ({ group, replica }));
}

/** Lists the same replicas, each with the state of its log. */
export function storedReplicas(engine: Engine): readonly StoredReplica[] {
  const found: StoredReplica[] = [];
  for (const { group, replica } of storedReplicaIds(engine)) {
    const marker = engine.get("meta", installMarkerRow(group));
    if (marker !== undefined) {
      // The log starts at the snapshot, but the applied row is still the old one, so the log cannot be
      // opened.
      const { index, term, conf } = decodeMarker(marker).meta;
      found.push({ group, replica, conf, applied: index, last: { index, term }, installing: true });
      continue;
    }
    const log = new LogStore(engine, group);
    const index = log.lastIndex();
    found.push({
      group,
      replica,
      conf: log.applied.conf,
      applied: log.applied.index,
      last: { index, term: log.term(index) ?? 0 },
      installing: false,
      ...(unappliedEntries(log).some(({ kind }) => kind === "conf") ? { hasPendingConf: true } : {}),
    });
  }
  return found;
}

/** Returns the data of the unapplied, non-empty normal entries, in log order. */
export function unappliedData(engine: Engine, group: GroupId): readonly Uint8Array[] {
  return unappliedEntries(new LogStore(engine, group))
    .filter(hasCommands)
    .map(({ data }) => data);
}

function hasCommands({ kind, data }: Entry): boolean {
  return kind === "normal" && data.length > 0;
}

/**
 * Makes the replica the only voter of its group. When the node starts, it elects itself and commits its whole
 * log.
 * @param more - data of normal entries to append to the log
 * @param rewrite - replaces the data of each unapplied, non-empty normal entry
 */
export function forceSoleVoter(
  engine: Engine,
  batch: Batch,
  { group, replica }: Pick<StoredReplica, "group" | "replica">,
  more: readonly Uint8Array[] = [],
  rewrite?: (data: Uint8Array) => Uint8Array,
): void {
  const log = new LogStore(engine, group);
  if (rewrite !== undefined) rewriteUnapplied(log, batch, replica, rewrite);
  const { term } = log.initialState().hardState;
  const next = log.lastIndex() + 1;
  log.append(
    batch,
    more.map((data, i) => ({ index: next + i, term, kind: "normal", data })),
  );
  log.setApplied({ ...log.applied, conf: soleVoterConf(replica) });
  log.putApplied(batch);
}

/**
 * Makes the replica a learner beside `voter`, which another node has made the only voter. Otherwise the other
 * survivors of the group could elect a leader, which would overwrite the voter's log. The replica keeps its
 * rows and its log, and applies no more of it, because a configuration change could make it a voter again.
 */
export function forceLearner(
  engine: Engine,
  batch: Batch,
  { group, replica }: Pick<StoredReplica, "group" | "replica">,
  voter: ReplicaId,
): void {
  const log = new LogStore(engine, group);
  const { term } = log.initialState().hardState;
  log.setHardState(batch, { term: term + 1, vote: voter, commit: log.applied.index });
  log.setApplied({ ...log.applied, conf: { ...soleVoterConf(voter), learners: [replica] } });
  log.putApplied(batch);
}

function unappliedEntries(log: LogStore): readonly Entry[] {
  const low = log.applied.index + 1;
  const high = log.lastIndex() + 1;
  const entries = low === high ? [] : log.entries(low, high, Number.MAX_SAFE_INTEGER - 1);
  invariant(entries?.length === high - low, "the log has every unapplied entry");
  return entries;
}

/** The entries get a new term, so that an index and a term still identify one entry among the survivors. */
function rewriteUnapplied(
  log: LogStore,
  batch: Batch,
  replica: ReplicaId,
  rewrite: (data: Uint8Array) => Uint8Array,
): void {
  const { hardState } = log.initialState();
  const term = hardState.term + 1;
  log.setHardState(batch, { ...hardState, term, vote: replica });
  const entries = unappliedEntries(log).map((entry) => ({
    ...entry,
    term,
    data: hasCommands(entry) ? rewrite(entry.data) : entry.data,
  }));
  log.append(batch, entries);
}

/**
 * Deletes the rows in `ranges` that await deletion, such as those of an interrupted snapshot. The node would
 * keep them once a new replica owns the ranges (R34). The next synced write makes this durable, or fails.
 */
export function deleteLeftovers(engine: Engine, ranges: readonly Range[]): void {
  const leftovers = [...storedLeftovers(engine).values()].flat();
  const overlaps = leftovers.flatMap((range) => subtract(range, subtract(range, ranges)));
  for (const range of overlaps) {
    for (let rest: Range | undefined = range; rest !== undefined;) {
      const batch = engine.batch();
      rest = deleteSlice(engine, rest, defaultLimits.sliceRows, batch);
      engine.write(batch, { sync: false }, () => {});
    }
  }
}

export function soleVoterConf(replica: ReplicaId): ConfState {
  return { voters: [replica], outgoing: [], learners: [], learnersNext: [], autoLeave: false };
}

/** Writes the initial rows of a new group's replica (R5). */
export function writeInitialReplica(
  engine: Engine,
  batch: Batch,
  { group, replica, index, term, conf, rows }: ReplicaInit,
): void {
  batch.put("meta", replicaRow(group), replicaValue({ replica, state: "live" }));
  writeInitialState(batch, group, { index, term, conf });
  batch.put("meta", appliedRow(group), appliedValue({ index, term, conf }));
  rows(new OverlayBatch(engine, batch));
}
