import { compareBytes, equalBytes, isBefore, isInside } from "#proto";
import { invariant, partitionPoint } from "#runtime";
import type { Engine } from "#storage";
import type { Budget } from "./budget.ts";
import { isLoggable } from "./log-blocks.ts";
import { moveUndivided } from "./log-division.ts";
import { Lane } from "./log-lane.ts";
import { type KeyRange, lanesRange } from "./owned-rows.ts";
import { allRows, type RowBatch } from "./ranges.ts";
import type { RowWriter } from "./state-rows.ts";
import type { Version } from "./versions.ts";

/**
 * The version log of a shard: the versions of most puts, in blocks by time (ADR 129, R142). A version is
 * found by the revision of the row that its put wrote. The log has one lane, and more after merges and before
 * a split, because a lane's rows belong to the shard that holds its start.
 */
export class VersionLog {
  /** Ascending by start. The keys before the first have no logged versions. */
  #lanes: Lane[] = [];

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "scan">, shard: KeyRange | undefined): this {
    const rows = shard === undefined ? [] : [...allRows(engine, lanesRange(shard))];
    this.#lanes = rows.map(([row, value]) => Lane.decode(shard?.keyspace ?? 0, row, value));
    return this;
  }

  /** A copy that a dry run may change (R101). */
  copy(): VersionLog {
    const log = new VersionLog();
    log.#lanes = this.#lanes.map((lane) => lane.copy());
    return log;
  }

  get isEmpty(): boolean {
    return this.#lanes.length === 0;
  }

  get lanes(): readonly Lane[] {
    return this.#lanes;
  }

  /** Pruning has work from this revision on; infinite for an empty log. */
  get oldestRevision(): number {
    return this.#lanes.reduce((min, lane) => Math.min(min, lane.oldestRevision), Number.POSITIVE_INFINITY);
  }

  get isDividing(): boolean {
    return this.#lanes.some(({ undividedRevision }) => undividedRevision > 0);
  }

  /** The lane that has the record of a put, if any has. */
  laneOf(key: Uint8Array, revision: number): Lane | undefined {
    let at = this.#indexOf(key);
    while (revision <= (this.#lanes[at]?.undividedRevision ?? -1)) at -= 1;
    const lane = this.#lanes[at];
    return lane && revision >= lane.oldestRevision && revision <= lane.lastRevision ? lane : undefined;
  }

  /** @returns the bytes stored; 0 if the version must be keyed */
  append(tx: RowWriter, shard: KeyRange, key: Uint8Array, commitMicros: number, version: Version): number {
    if (!isLoggable(key, commitMicros, version)) return 0;
    let lane = this.#lanes[this.#indexOf(key)];
    if (lane === undefined) {
      lane = new Lane(shard.keyspace, shard.start, version.revision, 0);
      this.#lanes.unshift(lane);
    }
    return lane.append(tx, key, commitMicros, version);
  }

  /**
   * Deletes the records up to a revision, and the lanes that have no later ones.
   * @returns false if the budget has ended first
   */
  prune(batch: RowBatch, revision: number, budget: Budget): boolean {
    // A division ends when all records that it has yet to move are due for deletion.
    for (const lane of this.#lanes) if (lane.undividedRevision <= revision) lane.setUndivided(0);
    for (const lane of [...this.#lanes]) {
      if (lane.oldestRevision > revision) continue;
      if (budget.isSpent || !lane.prune(batch, revision, budget)) return false;
      if (lane.lastRevision <= revision) this.#remove(batch, lane);
    }
    return true;
  }

  /** Whether a split at these keys would leave each record with the shard of its key (R142). */
  isDividedAt(boundaries: readonly Uint8Array[]): boolean {
    return !this.isDividing && boundaries.every((boundary) => this.#laneAcross(boundary) === undefined);
  }

  /**
   * Starts a lane at each boundary, unless a division is in progress, and moves one slice of records to their
   * lanes (R13). New records go to those at once, so the division ends under any load.
   */
  divide(batch: RowBatch, shard: KeyRange, boundaries: readonly Uint8Array[]): void {
    if (!this.isDividing)
      for (const boundary of boundaries) if (isInside(boundary, shard)) this.#startLane(batch, boundary);
    moveUndivided(batch, this.#lanes);
  }

  /** Leaves the lanes from `end` on to the children of a split, which load them from their rows. */
  split(tx: RowWriter, end: Uint8Array): void {
    invariant(this.isDividedAt([end]), "a split happens only between two lanes (R142)");
    const kept = partitionPoint(this.#lanes, ({ start }) => isBefore(start, end));
    for (const lane of this.#lanes.splice(kept)) lane.write(tx);
  }

  /** Takes over the lanes of a merged neighbour. No block changes. */
  absorb(source: VersionLog): void {
    const lanes = [...this.#lanes, ...source.copy().#lanes];
    this.#lanes = lanes.sort((a, b) => compareBytes(a.start, b.start));
  }

  checkpoint(tx: RowWriter): void {
    for (const lane of this.#lanes) lane.checkpoint(tx);
  }

  /** The index of the lane of a key's new records, or -1. */
  #indexOf(key: Uint8Array): number {
    return partitionPoint(this.#lanes, ({ start }) => compareBytes(start, key) <= 0) - 1;
  }

  /** The lane that has keys on both sides of a boundary. */
  #laneAcross(boundary: Uint8Array): Lane | undefined {
    const lane = this.#lanes[this.#indexOf(boundary)];
    return lane === undefined || equalBytes(lane.start, boundary) ? undefined : lane;
  }

  #startLane(tx: RowWriter, boundary: Uint8Array): void {
    const source = this.#laneAcross(boundary);
    if (source === undefined) return;
    source.closeBlock(tx);
    const lane = new Lane(source.keyspace, boundary, source.lastRevision, source.lastRevision);
    lane.setUndivided(source.lastRevision);
    this.#lanes.splice(this.#lanes.indexOf(source) + 1, 0, lane);
  }

  #remove(tx: RowWriter, lane: Lane): void {
    lane.remove(tx);
    this.#lanes.splice(this.#lanes.indexOf(lane), 1);
  }
}
