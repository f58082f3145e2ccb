import type { GroupId, NodeId, ReplicaId } from "#proto";
import type { ConfState, Core, ProgressStatus, Role } from "#raft/core";
import type { Answers } from "../io/callbacks.ts";
import { LogAge } from "../log/log-age.ts";
import type { LogStore } from "../log/log-store.ts";
import type { GroupView, StateMachine } from "../types.ts";
import { Leadership } from "./leadership.ts";
import { Members } from "./members.ts";
import { OutgoingSnapshots } from "./outgoing-snapshots.ts";
import { Proposals } from "./proposals.ts";
import { Quiescence } from "./quiescence.ts";
import { type ReadIds, Reads } from "./reads.ts";
import { Settling } from "./removal-barrier.ts";

/** The empty map every non-leader shows. */
const noProgress: ReadonlyMap<ReplicaId, ProgressStatus> = new Map();

/**
 * One replica of one group on this node: its core, its log, its state machine, and a part for each thing that
 * the host keeps track of. Each part alone changes what it holds.
 */
export class Group implements GroupView {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly core: Core;
  readonly log: LogStore;
  readonly machine: StateMachine;
  readonly members: Members;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly settling: Settling;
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
    readonly answers: Answers;
    readonly readIds: ReadIds;
    readonly readRetryMs: number;
    readonly entryBytesMax: number;
    readonly nowMs: number;
  }) {
    const { core, log, machine, answers, nowMs } = parts;
    this.group = parts.group;
    this.replica = parts.replica;
    this.core = core;
    this.log = log;
    this.machine = machine;
    const members = new Members(core, machine);
    this.members = members;
    const { entryBytesMax, readIds: ids, readRetryMs: retryMs } = parts;
    this.proposals = new Proposals({ core, machine, members, answers, entryBytesMax });
    this.reads = new Reads({ core, log, members, answers, ids, retryMs });
    this.settling = new Settling(core, answers);
    this.quiescence = new Quiescence(nowMs);
    this.leadership = new Leadership(nowMs);
  }

  // ---- What others see of it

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
    return this.quiescence.active;
  }

  get settled(): boolean {
    return this.core.role !== "leader" || (!this.settling.pending && this.core.committedInTerm);
  }

  get progress(): ReadonlyMap<ReplicaId, ProgressStatus> {
    return this.core.role === "leader" ? this.core.status().progress : noProgress;
  }

  /** R5: without a configuration it has never had a first state, and must not vote. */
  get initialised(): boolean {
    return this.core.conf.voters.length > 0;
  }

  /** Does anybody wait for this group? */
  get hasWork(): boolean {
    return this.proposals.any || this.reads.any;
  }

  // ---- Its turns

  /** @returns whether that is news: the agenda keeps a list of those that are due */
  beDue(): boolean {
    const isNew = !this.#due;
    this.#due = true;
    return isNew;
  }

  /** The turn looks at it now. */
  beTaken(): void {
    this.#due = false;
  }

  // ---- Its life

  /** A snapshot is being installed: nothing is stepped or read meanwhile (R4). */
  get installing(): boolean {
    return this.#installing;
  }

  beginInstall(): void {
    this.#installing = true;
  }

  /** The snapshot's rows are all there. */
  endInstall(): void {
    this.#installing = false;
    this.machine.load();
  }

  /** It is not this node's any more, or the host has ended. */
  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
  }

  /** Tells all who wait for it that it cannot serve them. */
  abandon(reason: "no_replica" | "stopped"): void {
    this.settling.end();
    this.proposals.abandon(reason);
    this.reads.abandon(reason);
  }
}
