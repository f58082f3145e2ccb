import type { GroupId, NodeId, ReplicaId } from "#proto";
import type { Message } from "#raft/core";
import type { Engine, Range } from "#storage";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import { anyOverlap } from "../io/ranges.ts";
import type { Writer } from "../io/writer.ts";
import { replicaRow, replicaValue } from "../log/rows.ts";
import type { HostStats } from "../options.ts";
import type { Creator, StateMachineFactory } from "../types.ts";
import type { Creations } from "./creation.ts";
import type { Opener } from "./opener.ts";
import type { OrphanedRanges } from "./orphaned-ranges.ts";
import { blockingRecord, replicaRecords } from "./records.ts";
import type { Removals } from "./removal.ts";

interface ReplicasParts {
  readonly engine: Engine;
  readonly factory: StateMachineFactory;
  readonly writer: Writer;
  readonly stats: Pick<HostStats, "messagesToUnknown">;
  readonly registry: Registry;
  readonly opener: Opener;
  readonly creations: Creations;
  readonly removals: Removals;
  readonly orphans: OrphanedRanges;
  /** Fails the pending requests of a closed replica and aborts its snapshots. */
  readonly release: (group: Group) => void;
}

/** The messages that can create a replica, with the role of their sender. */
const creators: Readonly<Partial<Record<Message["kind"], Creator>>> = {
  append: "leader",
  heartbeat: "leader",
  snapshot: "leader",
  preVote: "candidate",
  vote: "candidate",
};

/** Manages the local replicas: opens stored ones, creates them for messages, and removes them. */
export class Replicas {
  readonly #parts: ReplicasParts;

  constructor(parts: ReplicasParts) {
    this.#parts = parts;
  }

  /** Opens the stored replicas at start-up, and resumes interrupted deletions. */
  openStored(): void {
    for (const [group, record] of replicaRecords(this.#parts.engine)) {
      if (record.state === "live") this.#parts.opener.open(group, record.replica);
      else this.#parts.removals.resume(group, record);
    }
    this.#parts.orphans.resume();
  }

  /**
   * Returns the replica that a message addresses. A leader's message or a vote request may create it, but
   * never if one with the same or a higher id existed here. The new replica has therefore acknowledged no
   * entry and cast no vote, and may vote with its empty log (R5).
   */
  forMessage(
    id: GroupId,
    from: ReplicaId,
    to: ReplicaId,
    node: NodeId,
    kind: Message["kind"],
  ): Group | undefined {
    const known = this.#parts.registry.get(id);
    if (known !== undefined) {
      if (known.replica !== to || !known.members.acceptsFrom(from, node)) return undefined;
      known.members.learnNode(from, node);
      return known;
    }
    const sender = creators[kind];
    if (sender === undefined || this.#parts.creations.isPending(id) || this.#parts.removals.isPending(id))
      return undefined;
    if (blockingRecord(this.#parts.engine, id, to) !== undefined) return undefined;
    const isExpected = this.#parts.factory.expects?.(id, to, sender) ?? sender === "leader";
    const group = isExpected ? this.#parts.opener.open(id, to) : undefined;
    if (group === undefined) {
      // Vote requests routinely arrive before the order or the split that creates their replica.
      if (sender === "leader") this.#parts.stats.messagesToUnknown += 1;
      return undefined;
    }
    const batch = this.#parts.engine.batch();
    batch.put("meta", replicaRow(id), replicaValue({ replica: to, state: "live" }));
    this.#parts.writer.writeUnsynced(batch);
    group.members.learnNode(from, node);
    return group;
  }

  /**
   * Whether `ranges` overlap another replica, or the undeleted rows of a removed one (R5).
   * @param takenOver - groups that were merged into this one, whose rows it may replace
   */
  isTaken(id: GroupId, ranges: readonly Range[], takenOver: readonly GroupId[]): boolean {
    // A group has one leftover row, which the claim of a snapshot would overwrite (R4).
    if (this.#parts.orphans.isPending(id)) return true;
    if (anyOverlap(ranges, [...this.#parts.removals.pendingRanges(), ...this.#parts.orphans.pendingRanges()]))
      return true;
    for (const group of this.#parts.registry.all()) {
      if (group.group === id || !anyOverlap(ranges, group.machine.snapshotRanges())) continue;
      // One install must not delete the rows that another is writing.
      if (group.installing || !takenOver.includes(group.group)) return true;
    }
    return false;
  }

  /** Removes a replica permanently, after any pending creation. Calls `done` once its rows are deleted. */
  remove(id: GroupId, done: () => void): void {
    if (this.#parts.creations.isPending(id)) {
      this.#parts.creations.whenDone(id, () => this.remove(id, done));
      return;
    }
    const group = this.#parts.registry.get(id);
    if (group === undefined) return this.#parts.removals.whenCleared(id, done);
    this.#parts.opener.close(group);
    this.#parts.removals.begin(group, done);
    this.#parts.release(group);
  }
}
