import type { GroupId, NodeId, ReplicaId } from "#proto";
import type { ConfState, Core, ProgressStatus, Role } from "#raft/core";
import type { CallbackQueue } from "../io/callbacks.ts";
import { LogAge } from "../log/log-age.ts";
import type { LogStore } from "../log/log-store.ts";
import type { GroupView, StateMachine } from "../types.ts";
import { ApplyBacklog } from "./apply-backlog.ts";
import { Leadership } from "./leadership.ts";
import { Members } from "./members.ts";
import { OutgoingSnapshots } from "./outgoing-snapshots.ts";
import { Proposals } from "./proposals.ts";
import { Quiescence } from "./quiescence.ts";
import { type ReadIds, Reads } from "./reads.ts";
import { RemovalBarrier } from "./removal-barrier.ts";

const noProgress: ReadonlyMap<ReplicaId, ProgressStatus> = new Map();

/**
 * The local replica of one group: its core, log and state machine, plus the per-group state that the host
 * tracks. Each component is the only writer of its own state.
 */
export class Group implements GroupView {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly core: Core;
  readonly log: LogStore;
  readonly machine: StateMachine;
  readonly members: Members;
  readonly proposals: Proposals;
  readonly backlog: ApplyBacklog;
  readonly reads: Reads;
  readonly removalBarrier: RemovalBarrier;
  readonly quiescence: Quiescence;
  readonly leadership: Leadership;
  readonly outgoing: OutgoingSnapshots = new OutgoingSnapshots();
  readonly logAge: LogAge = new LogAge();
  #installing = false;
  #closed = false;
  #due = false;

  constructor(parts: {
    readonly group: GroupId;
    readonly replica: ReplicaId;
    readonly core: Core;
    readonly log: LogStore;
    readonly machine: StateMachine;
    readonly callbacks: CallbackQueue;
    readonly readIds: ReadIds;
    readonly readRetryMs: number;
    readonly entryBytesMax: number;
    readonly nowMs: number;
  }) {
    const { core, log, machine, callbacks, nowMs } = parts;
    this.group = parts.group;
    this.replica = parts.replica;
    this.core = core;
    this.log = log;
    this.machine = machine;
    const members = new Members(core, machine);
    this.members = members;
    const { entryBytesMax, readIds: ids, readRetryMs: retryMs } = parts;
    this.proposals = new Proposals({ core, machine, members, callbacks, entryBytesMax });
    this.backlog = new ApplyBacklog(core, machine);
    this.reads = new Reads({ core, log, backlog: this.backlog, members, callbacks, ids, retryMs });
    this.removalBarrier = new RemovalBarrier(core, callbacks);
    this.quiescence = new Quiescence(nowMs);
    this.leadership = new Leadership(nowMs);
  }

  // ---- GroupView

  get role(): Role {
    return this.core.role;
  }

  get term(): number {
    return this.core.term;
  }

  get leaderReplica(): ReplicaId | undefined {
    return this.core.leader === 0 ? undefined : this.core.leader;
  }

  get leaderNode(): NodeId | undefined {
    return this.members.leaderNode;
  }

  get leaderlessSinceMs(): number | undefined {
    return this.leadership.leaderlessSinceMs;
  }

  get applied(): number {
    return this.log.applied.index;
  }

  get commit(): number {
    return this.core.commit;
  }

  get lastIndex(): number {
    return this.core.lastIndex;
  }

  get conf(): ConfState {
    return this.core.conf;
  }

  get quiesced(): boolean {
    return this.quiescence.quiesced;
  }

  get settled(): boolean {
    return this.core.role !== "leader" || (!this.removalBarrier.pending && this.core.committedInTerm);
  }

  get progress(): ReadonlyMap<ReplicaId, ProgressStatus> {
    return this.core.role === "leader" ? this.core.status().progress : noProgress;
  }

  /** False while the replica has no configuration. It then votes, but cannot campaign (R5). */
  get initialised(): boolean {
    return this.core.conf.voters.length > 0;
  }

  /** Whether any proposal or read is pending. */
  get hasWork(): boolean {
    return this.proposals.pending || this.reads.pending;
  }

  // ---- Scheduling

  /** @returns false if the group was already due, and so is already in the scheduler's queue */
  setDue(): boolean {
    const isNew = !this.#due;
    this.#due = true;
    return isNew;
  }

  clearDue(): void {
    this.#due = false;
  }

  // ---- Lifecycle

  /** True during a snapshot's install. The group steps no messages and serves no reads meanwhile (R4). */
  get installing(): boolean {
    return this.#installing;
  }

  beginInstall(): void {
    this.#installing = true;
  }

  /** Called once all rows of the snapshot are written. */
  endInstall(): void {
    this.#installing = false;
    this.machine.load();
  }

  /** True once the replica has been removed or the host has stopped. */
  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
  }

  /** Fails all pending proposals and reads. */
  abandon(reason: "no_replica" | "stopped"): void {
    this.removalBarrier.end();
    this.proposals.abandon(reason);
    this.reads.abandon(reason);
  }
}
