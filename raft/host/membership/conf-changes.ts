import { type ConfChange, ConfChangeError, type ConfState, decodeConfChange, type Entry } from "#raft/core";
import type { Logger } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import type { RefusalReason } from "../group/proposals.ts";
import type { Registry } from "../group/registry.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { judgeConfChange } from "./conf-guard.ts";
import type { HandOver } from "./leader-transfer.ts";
import type { RemovedMembers } from "./removed-members.ts";

/** How long a joint configuration may stand that whoever ordered it does not leave (R10). */
const jointRestMs = 5_000;

const leave: ConfChange = { transition: "auto", changes: [], context: new Uint8Array(0) };

/** Changes of groups' configurations: judged and proposed on leaders, applied on every replica. */
export class ConfChanges {
  readonly #registry: Registry;
  readonly #agenda: Agenda;
  readonly #liveness: Liveness;
  readonly #logger: Logger;
  readonly #handOver: HandOver;
  readonly #removed: RemovedMembers;
  /** Since when a joint configuration is in force, monotonic ms. */
  readonly #jointSinceMs: WeakMap<Group, number> = new WeakMap();

  constructor(parts: {
    readonly registry: Registry;
    readonly agenda: Agenda;
    readonly liveness: Liveness;
    readonly logger: Logger;
    readonly handOver: HandOver;
    readonly removed: RemovedMembers;
  }) {
    this.#registry = parts.registry;
    this.#agenda = parts.agenda;
    this.#liveness = parts.liveness;
    this.#logger = parts.logger;
    this.#handOver = parts.handOver;
    this.#removed = parts.removed;
  }

  /** Once a turn: proposes what was asked for, as far as R10 allows. */
  propose(group: Group): void {
    for (const queued of group.proposals.takeConfChanges()) {
      const problem = this.#refusal(group, queued.change);
      if (problem === undefined) group.proposals.proposeConfChange(queued);
      else group.proposals.refuse([queued.done], problem);
    }
  }

  /** R10: a change that would end this leader's membership starts a hand-over instead; ask the next leader. */
  #refusal(group: Group, change: ConfChange): RefusalReason | undefined {
    if (group.core.role !== "leader") return undefined;
    const next = preview(group, change);
    if (next === undefined) return "conf_change_invalid";
    const verdict = judgeConfChange(group, next, this.#liveness);
    if (verdict.kind === "fine") return undefined;
    this.#logger.info({ group: group.group, ...verdict }, "membership change refused");
    if (verdict.kind === "refused") return "conf_change_invalid";
    if (group.core.transferTarget === 0) this.#handOver.toVoterOf(group, next);
    return "transferring";
  }

  /**
   * A change is committed; descriptors are written in `tx`.
   * @returns whether it is in force; a void one changes nothing, on every replica alike
   */
  apply(group: Group, entry: Entry, tx: OverlayBatch): boolean {
    const change = decodeConfChange(entry.data);
    const next = preview(group, change);
    const known = next === undefined ? undefined : this.#removed.before(group);
    const accepted = next !== undefined && group.machine.applyConfChange(entry, change, next, tx);
    if (accepted) {
      const before = group.conf;
      group.core.applyConfChange(change);
      if (group.settling.begin(before)) this.#agenda.mark(group);
      if (known !== undefined) this.#removed.remember(group, known, entry.index);
    }
    this.#registry.noteMembersChanged();
    return accepted;
  }

  /**
   * Once a second: a joint configuration is no place to rest. One that outlasts its order is left under the same
   * rule as any change; a leader that is not of its incoming half hands over at once (R10).
   */
  tendJoint(group: Group, nowMs: number): void {
    const { core } = group;
    if (core.conf.outgoing.length === 0 || core.role !== "leader") {
      this.#jointSinceMs.delete(group);
      return;
    }
    const sinceMs = this.#jointSinceMs.get(group) ?? nowMs;
    this.#jointSinceMs.set(group, sinceMs);
    if (core.transferTarget !== 0) return;
    if (!core.conf.voters.includes(group.replica)) return this.#handOver.toVoterOf(group, core.conf);
    if (core.conf.autoLeave || nowMs - sinceMs < jointRestMs) return;
    const verdict = judgeConfChange(group, core.previewConfChange(leave), this.#liveness);
    // Refused while another change is not applied yet: asked again in a second.
    if (verdict.kind === "fine") core.step({ kind: "proposeConfChange", change: leave });
    else this.#logger.info({ group: group.group, verdict }, "a joint configuration cannot be left yet");
    this.#agenda.mark(group);
  }
}

/** What `change` makes of the group's configuration; undefined when that cannot take it, an earlier one being void. */
function preview(group: Group, change: ConfChange): ConfState | undefined {
  try {
    return group.core.previewConfChange(change);
  } catch (error) {
    if (error instanceof ConfChangeError) return undefined;
    throw error;
  }
}
