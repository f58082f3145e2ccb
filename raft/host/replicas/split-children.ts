import type { GroupId, ReplicaId } from "#proto";
import type { Logger } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import { writeTruncated } from "../log/log-store.ts";
import {
  appliedRow,
  appliedValue,
  type EntryId,
  hardStateRow,
  hardStateValue,
  readReplica,
  replicaRow,
  replicaValue,
} from "../log/rows.ts";
import { installMarkerRow } from "../snapshots/rows.ts";
import { recordSplit } from "../snapshots/split-entries.ts";
import type { ChildInit } from "../types.ts";
import type { Opener } from "./opener.ts";
import type { OrphanedRanges } from "./orphaned-ranges.ts";

interface Unopened {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  /**
   * True if this node leads the parent. The child then campaigns at once, which minimises its time without a
   * leader.
   */
  readonly campaign: boolean;
}

/** Ticks at which a leaderless child campaigns. It retries because the other voters apply the split later. */
const campaignTicks = [0, 1, 2, 4, 8] as const;

interface SplitChildrenParts {
  readonly logger: Logger;
  readonly registry: Registry;
  readonly opener: Opener;
  readonly orphans: OrphanedRanges;
  readonly scheduler: Scheduler;
  readonly failover: Failover;
  /** Called after a child is opened. */
  readonly opened: (group: Group) => void;
}

/**
 * Creates the children of splits (R5). Their initial states share a batch with the parent's change, so a
 * crash keeps both or neither, and they open in the same turn. If this node must not have a replica of the
 * child, the rows that the parent gave up are deleted.
 */
export class SplitChildren {
  readonly #parts: SplitChildrenParts;
  #unopened: Unopened[] = [];

  constructor(parts: SplitChildrenParts) {
    this.#parts = parts;
  }

  /** Writes the children of the parent's entry that was just applied to `tx`. */
  write(parent: Group, entry: EntryId, tx: OverlayBatch): void {
    const children = parent.machine.takeChildren?.() ?? [];
    if (children.length > 0) recordSplit(tx, parent.group, entry);
    for (const child of children) this.#write(parent, child, tx);
  }

  #write(parent: Group, child: ChildInit, tx: OverlayBatch): void {
    const { group, replica, index, term, conf, rows, ranges } = child;
    const stored = tx.get("meta", replicaRow(group));
    const record = stored === undefined ? undefined : readReplica(stored);
    if (this.#hasState(group, tx)) {
      // The child already received a snapshot. It owns its rows, and its log continues from the snapshot.
      this.#parts.logger.warn({ group, replica, record }, "split child is already initialised");
      return;
    }
    const higher = record !== undefined && (replica === undefined || record.replica > replica);
    if (replica === undefined || higher || record?.state === "destroyed") {
      this.#parts.logger.info({ group, replica, record }, "split child has no replica on this node");
      this.#parts.orphans.add(tx, group, ranges);
      return;
    }
    tx.put("meta", replicaRow(group), replicaValue({ replica, state: "live" }));
    writeTruncated(tx, group, { index, term });
    // Keep an existing hard state: the uninitialised replica may have raised its term or voted (R5).
    if (tx.get("raft", hardStateRow(group)) === undefined)
      tx.put("raft", hardStateRow(group), hardStateValue({ term, vote: 0, commit: index }));
    tx.put("meta", appliedRow(group), appliedValue({ index, term, conf }));
    rows(tx);
    this.#unopened.push({ group, replica, campaign: parent.core.role === "leader" });
    // The child cannot elect a leader until the followers have applied the split too.
    parent.core.shareCommit();
  }

  /** Whether the local replica of `group` is initialised, or is about to be initialised by a snapshot. */
  #hasState(group: GroupId, tx: OverlayBatch): boolean {
    const open = this.#parts.registry.get(group);
    if (open !== undefined && (open.initialised || open.installing || open.core.hasSnapshot)) return true;
    const isLive = open !== undefined || readLive(tx.get("meta", replicaRow(group)));
    return (
      isLive &&
      (tx.get("meta", appliedRow(group)) !== undefined ||
        tx.get("meta", installMarkerRow(group)) !== undefined)
    );
  }

  /** Opens the children that have been written. */
  open(): void {
    if (this.#unopened.length === 0) return;
    const unopened = this.#unopened;
    this.#unopened = [];
    for (const child of unopened) this.#open(child);
  }

  #open({ group: id, replica, campaign }: Unopened): void {
    // Replace an uninitialised replica that a message created. Its term and vote are in the engine.
    const uninitialised = this.#parts.registry.get(id);
    if (uninitialised !== undefined) this.#parts.opener.close(uninitialised);
    const group = this.#parts.opener.open(id, replica, uninitialised);
    if (uninitialised !== undefined) {
      uninitialised.abandon("no_replica");
      uninitialised.machine.closed();
    }
    if (group === undefined) return;
    this.#parts.scheduler.enqueue(group);
    this.#parts.opened(group);
    if (campaign) for (const ticks of campaignTicks) this.#parts.failover.campaignLater(group, ticks);
  }
}

function readLive(stored: Uint8Array | undefined): boolean {
  return stored !== undefined && readReplica(stored).state === "live";
}
