import { type ConfChange, ConfChangeError, type ConfState, decodeConfChange, type Entry } from "#raft/core";
import type { Logger } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import type { RejectionReason } from "../group/proposals.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { checkConfChange } from "./conf-guard.ts";
import type { LeaderTransfer } from "./leader-transfer.ts";
import type { RemovedMembers } from "./removed-members.ts";

/** The leader leaves a joint configuration itself if the proposer has not done so after this long (R10). */
const jointTimeoutMs = 5_000;

const leave: ConfChange = { transition: "auto", changes: [], context: new Uint8Array(0) };

interface ConfChangesParts {
  readonly registry: Registry;
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
  readonly logger: Logger;
  readonly transfers: LeaderTransfer;
  readonly removed: RemovedMembers;
}

/** Configuration changes: the leader validates and proposes them, and every replica applies them. */
export class ConfChanges {
  readonly #parts: ConfChangesParts;
  /** The monotonic time in ms at which each group was first seen in a joint configuration. */
  readonly #jointSinceMs: WeakMap<Group, number> = new WeakMap();

  constructor(parts: ConfChangesParts) {
    this.#parts = parts;
  }

  /** Proposes the queued changes that R10 allows, and rejects the others. Runs once per turn. */
  propose(group: Group): void {
    for (const queued of group.proposals.takeConfChanges()) {
      const problem = this.#rejectionReason(group, queued.change);
      if (problem === undefined) group.proposals.proposeConfChange(queued);
      else group.proposals.reject([queued.done], problem);
    }
  }

  /**
   * A change that would remove this leader starts a leader transfer instead; the caller retries on the new
   * one (R10).
   */
  #rejectionReason(group: Group, change: ConfChange): RejectionReason | undefined {
    if (group.core.role !== "leader") return undefined;
    const next = preview(group, change);
    if (next === undefined) return "conf_change_invalid";
    const verdict = checkConfChange(group, next, this.#parts.liveness);
    if (verdict.kind === "ok") return undefined;
    this.#parts.logger.info({ group: group.group, ...verdict }, "membership change rejected");
    if (verdict.kind === "refused") return "conf_change_invalid";
    if (group.core.transferTarget === 0) this.#parts.transfers.toVoterOf(group, next);
    return "transferring";
  }

  /**
   * Applies a committed change. The state machine writes its descriptors to `tx`.
   * @returns whether the change took effect. A void change is void on every replica.
   */
  apply(group: Group, entry: Entry, tx: OverlayBatch): boolean {
    const change = decodeConfChange(entry.data);
    const next = preview(group, change);
    const known = next === undefined ? undefined : this.#parts.removed.before(group);
    const accepted = next !== undefined && group.machine.applyConfChange(entry, change, next, tx);
    if (accepted) {
      const before = group.conf;
      group.core.applyConfChange(change);
      if (group.removalBarrier.begin(before)) this.#parts.scheduler.enqueue(group);
      if (known !== undefined) this.#parts.removed.remember(group, known, entry.index);
    }
    this.#parts.registry.noteMembersChanged();
    return accepted;
  }

  /**
   * Keeps a group from staying in a joint configuration (R10). Runs once per second. After `jointTimeoutMs`
   * the leader proposes to leave it, subject to the usual checks. A leader that is not an incoming voter
   * transfers leadership at once.
   */
  checkJoint(group: Group, nowMs: number): void {
    const { core } = group;
    if (core.conf.outgoing.length === 0 || core.role !== "leader") {
      this.#jointSinceMs.delete(group);
      return;
    }
    const sinceMs = this.#jointSinceMs.getOrInsert(group, nowMs);
    if (core.transferTarget !== 0) return;
    if (!core.conf.voters.includes(group.replica)) return this.#parts.transfers.toVoterOf(group, core.conf);
    if (core.conf.autoLeave || nowMs - sinceMs < jointTimeoutMs) return;
    const verdict = checkConfChange(group, core.previewConfChange(leave), this.#parts.liveness);
    // The core rejects this while another change is unapplied. The next call retries.
    if (verdict.kind === "ok") core.step({ kind: "proposeConfChange", change: leave });
    else this.#parts.logger.info({ group: group.group, verdict }, "cannot leave the joint configuration yet");
    this.#parts.scheduler.enqueue(group);
  }
}

/** The configuration after `change`, or undefined if it is invalid, as after an earlier void change. */
function preview(group: Group, change: ConfChange): ConfState | undefined {
  try {
    return group.core.previewConfChange(change);
  } catch (error) {
    if (error instanceof ConfChangeError) return undefined;
    throw error;
  }
}
