import type { NodeId, ReplicaId } from "#proto";
import type { Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Outbox } from "../io/outbox.ts";

const catchUpMs = 60_000;
const bytesMax = 1024 * 1024;

interface Member {
  readonly node: NodeId;
  readonly match: number;
}

interface Removed {
  readonly node: NodeId;
  /** Index of the entry that removed the member. */
  readonly index: number;
  readonly sinceMs: number;
  /** The highest index that the member is known to have. */
  match: number;
}

/**
 * Replicates the removal entry to removed members (R10). The core no longer tracks them, so they would not
 * learn of their removal, and would campaign in vain until they query placement (R34). For one minute, the
 * leader that removed a member sends it the log up to that entry, bypassing the core.
 */
export class RemovedMembers {
  readonly #outbox: Outbox;
  readonly #clock: Clock;
  readonly #removed: Map<Group, Map<ReplicaId, Removed>> = new Map();

  constructor(outbox: Outbox, clock: Clock) {
    this.#outbox = outbox;
    this.#clock = clock;
  }

  /** Captures the leader's view of the members before a change is applied. Undefined in other roles. */
  before(group: Group): ReadonlyMap<ReplicaId, Member> | undefined {
    if (group.core.role !== "leader") return undefined;
    const members = new Map<ReplicaId, Member>();
    for (const [replica, { match }] of group.progress) {
      const node = group.members.nodeOf(replica);
      if (node !== undefined && replica !== group.replica) members.set(replica, { node, match });
    }
    return members;
  }

  /** Starts catching up the members of `before` that the entry at `index` removed. */
  remember(group: Group, before: ReadonlyMap<ReplicaId, Member>, index: number): void {
    const members = group.members.all();
    const removed = this.#removed.get(group) ?? new Map<ReplicaId, Removed>();
    for (const replica of members) removed.delete(replica);
    for (const [replica, { node, match }] of before) {
      if (!members.has(replica)) removed.set(replica, { node, index, match, sinceMs: this.#clock.nowMs() });
    }
    if (removed.size > 0) this.#removed.set(group, removed);
  }

  /** Runs once per second. */
  tick(nowMs: number): void {
    for (const [group, removed] of this.#removed) {
      if (group.closed || group.core.role !== "leader") removed.clear();
      for (const [replica, { sinceMs }] of removed) {
        if (nowMs - sinceMs > catchUpMs) removed.delete(replica);
        else this.#send(group, removed, replica);
      }
      if (removed.size === 0) this.#removed.delete(group);
    }
  }

  #send(group: Group, removed: Map<ReplicaId, Removed>, to: ReplicaId): void {
    const member = removed.get(to);
    if (member === undefined) return;
    const { node, index, match } = member;
    const logTerm = group.log.term(match);
    const entries = group.log.entries(match + 1, index + 1, bytesMax);
    // The entries were compacted, so the member has to query placement.
    if (logTerm === undefined || entries === undefined) {
      removed.delete(to);
      return;
    }
    const { replica: from, core } = group;
    const message: Message = {
      kind: "append",
      from,
      to,
      term: core.term,
      index: match,
      logTerm,
      entries,
      commit: Math.min(index, core.commit),
    };
    this.#outbox.add(node, group.group, message);
  }

  /** Handles append responses from removed members, which the core ignores. */
  onMessage(group: Group, message: Message): void {
    if (this.#removed.size === 0) return;
    const removed = this.#removed.get(group);
    const member = removed?.get(message.from);
    if (removed === undefined || member === undefined) return;
    if (message.kind !== "appendResponse" || message.term !== group.core.term) return;
    const index = message.index ?? 0;
    if (message.reject === true) {
      member.match = Math.max(0, Math.min(message.rejectHint ?? 0, member.match - 1));
    } else if (index >= member.index) {
      removed.delete(message.from);
      return;
    } else if (index <= member.match) return;
    else member.match = index;
    this.#send(group, removed, message.from);
  }
}
