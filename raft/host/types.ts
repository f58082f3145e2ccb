import type { GroupId, NodeId, ReplicaId } from "#proto";
import type { ConfChange, ConfState, Entry, ProgressStatus, Refusal, Role } from "#raft/core";
import type { OverlayBatch, Range } from "#storage";

/**
 * Merges away another group's local replica: applies its log up to `at`, which must be committed and present,
 * and removes it. The entry being applied decides which group owns its rows; `leftover` lists the rows to
 * delete.
 * @throws InvariantError if the replica or the entry is missing, which stops the node (R11)
 */
export type TakeOver = (
  group: GroupId,
  at: { readonly index: number; readonly term: number },
  leftover: readonly Range[],
) => void;

/**
 * The state machine of a group: a shard or placement. All methods are synchronous and deterministic, so the
 * same entries produce the same rows on every replica (R38). User input must never make `apply` throw (R12);
 * an exception stops the replica (R11).
 */
export interface StateMachine {
  /** Encodes the commands of one turn as the data of one entry. Called on the leader. */
  encodeEntry(commands: readonly Uint8Array[]): Uint8Array;
  /**
   * Applies a non-empty normal entry. Reads through `tx` see all earlier entries. `takeOver` is valid only
   * during the call.
   * @returns one result per command of the entry, in order
   */
  apply(entry: Entry, tx: OverlayBatch, takeOver: TakeOver): readonly unknown[];
  /**
   * Reads, without any effect, the rows that `apply` would read now. The host runs it in an attempt, and
   * postpones the entry until they are in memory (R101). A row that it omits makes `apply` wait for the disk.
   */
  prefetch?(entry: Entry, tx: OverlayBatch): void;
  /** The keys whose reads a non-empty normal entry can affect; undefined if it can affect any read. */
  writtenKeys?(entry: Entry): readonly Uint8Array[] | undefined;
  /** Whether `apply` can decode `data`. Checked before an entry from another node is appended (R40). */
  canDecode?(data: Uint8Array): boolean;
  /**
   * Writes the in-memory state that changed since the last call. Called after each run of applied entries, in
   * the batch that holds their applied index, so that rows and memory agree whenever the state is reloaded or
   * a snapshot starts. Must be very cheap when little has changed.
   */
  checkpoint?(tx: OverlayBatch): void;
  /**
   * Returns, once each, the groups that the last applied entry split off. The host writes their initial
   * states to the same batch and opens them (R5).
   */
  takeChildren?(): readonly ChildInit[];
  /**
   * Applies a committed configuration change that results in `conf`, and writes the descriptors to `tx`.
   * @returns false to void the change, because it expected another epoch (R6)
   */
  applyConfChange(entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean;
  /** The groups that were merged into this one. Installing its snapshot removes their remaining replicas. */
  takenOver?(): readonly GroupId[];
  /** The ranges that make up the state, for snapshots. They exclude the host's applied-state row. */
  snapshotRanges(): readonly Range[];
  /** Loads the in-memory state from the engine. Called on opening and after a snapshot is installed. */
  load(): void;
  /** The node of a replica of this group, including learners; undefined if unknown. */
  nodeOf(replica: ReplicaId): NodeId | undefined;
  /** Called after a turn in which the role, term or leader changed. */
  leadershipChanged(view: GroupView): void;
  /** Called when the replica closes. Must cancel timers and fail pending requests. */
  closed(): void;
}

export interface ReadOptions {
  readonly lease: boolean;
  readonly timeoutMs: number;
  /** The only key that is read. The read then does not wait for postponed entries of other keys (R101). */
  readonly key?: Uint8Array | undefined;
}

/** The role of the sender of a message that can create a replica. */
export type Creator = "leader" | "candidate";

/** Creates the state machine of a replica that is opened, created, or first addressed by a message. */
export interface StateMachineFactory {
  /** Returns undefined if this node must not host the group. */
  make(group: GroupId, replica: ReplicaId): StateMachine | undefined;
  /** Whether a message may create this replica (R40). Without this method, only a leader's message may. */
  expects?(group: GroupId, replica: ReplicaId, sender: Creator): boolean;
}

export interface GroupView {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly role: Role;
  readonly term: number;
  /** The leader's replica and node; undefined when none is known. */
  readonly leaderReplica: ReplicaId | undefined;
  readonly leaderNode: NodeId | undefined;
  readonly applied: number;
  readonly commit: number;
  readonly lastIndex: number;
  readonly conf: ConfState;
  readonly quiesced: boolean;
  /** A snapshot is being installed, and the rows are incomplete until it finishes (R4). */
  readonly installing: boolean;
  /**
   * On a leader, whether the configuration would survive any crash. Until then, removed replicas may still be
   * needed and must not be destroyed (R10). Always true on other roles.
   */
  readonly settled: boolean;
  /** Monotonic time in ms since which no leader is known; undefined while there is one. */
  readonly leaderlessSinceMs: number | undefined;
  /** The leader's view of its peers; empty on other roles. */
  readonly progress: ReadonlyMap<ReplicaId, ProgressStatus>;
}

/**
 * The outcome of a proposal.
 * - `applied`: `result` is the value that `apply` returned for the command.
 * - `refused`: never appended.
 * - `dropped`: appended but overwritten by another leader's entry, so never applied.
 * - `unknown`: this replica does not know the outcome, because a snapshot covered the entry, the replica
 *   closed, or the group has no leader (R111). The entry may still be applied.
 */
export type ProposeOutcome =
  | { readonly kind: "applied"; readonly result: unknown; readonly index: number }
  | {
      readonly kind: "refused";
      readonly reason: Refusal | "no_replica" | "stopped";
      readonly leaderNode?: NodeId | undefined;
    }
  | { readonly kind: "dropped" }
  | { readonly kind: "unknown" };

/** `ready` means that every write acknowledged before the read was requested is now applied locally (R18). */
export type ReadOutcome =
  | { readonly kind: "ready" }
  | {
      readonly kind: "refused";
      readonly reason: Refusal | "no_replica" | "stopped" | "timeout";
      readonly leaderNode?: NodeId | undefined;
    };

/** An initial replica of a group, exactly as recorded in placement's log (R5). */
export interface ReplicaInit {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly conf: ConfState;
  /** The log starts after this fixed index and term. */
  readonly index: number;
  readonly term: number;
  /** Writes the state machine's rows at that index (its descriptor). */
  readonly rows: (tx: OverlayBatch) => void;
}

/** A group created by a split, as described by the parent's entry. */
export interface ChildInit extends Omit<ReplicaInit, "replica"> {
  /** This node's replica, or undefined if it has none. */
  readonly replica: ReplicaId | undefined;
  /** The rows that pass from parent to child. They are deleted if this node has no replica of the child. */
  readonly ranges: readonly Range[];
}

/**
 * The disk space that a group has for writes (R36).
 * - `elsewhere`: the leader's disk is short of space, and another replica is about to take over.
 * - `low`: the leader's disk is low on space, and no replica can take over.
 * - `none`: the leader, or a replica that the quorum needs, has only its reserve left.
 */
export type GroupSpaceStatus = "enough" | "elsewhere" | "low" | "none";

/** The host's interface to the state machines and services of a node. */
export interface GroupHost {
  readonly nodeId: NodeId;
  /** Proposes `command` on this replica, which must be the leader. Commands of one turn share an entry. */
  propose(group: GroupId, command: Uint8Array, done: (outcome: ProposeOutcome) => void): void;
  proposeConfChange(group: GroupId, change: ConfChange, done: (outcome: ProposeOutcome) => void): void;
  /**
   * Waits until a local read is linearizable, on the leader or a follower (ReadIndex, batched per turn). With
   * `lease`, a leader that holds its lease skips the quorum round (R17). Calls `done` once.
   */
  read(group: GroupId, options: ReadOptions, done: (outcome: ReadOutcome) => void): void;
  /** Runs `run` as soon as all rows that have been applied so far are readable, but not during this call. */
  afterWrite(run: () => void): void;
  /** An upper bound on the replica's staleness in ms (R19). If it is undefined, use `read` instead. */
  stalenessMs(group: GroupId): number | undefined;
  transferLeader(group: GroupId, to: ReplicaId): void;
  /** Valid for a group that this node leads. */
  spaceStatus(group: GroupId): GroupSpaceStatus;
  /** The rate to which a group that this node leads should hold its writes; undefined if there is none. */
  writeLimit(group: GroupId): WriteLimit | undefined;
  campaign(group: GroupId): void;
  view(group: GroupId): GroupView | undefined;
  groups(): readonly GroupId[];
  /** The groups that were active or removed since the previous call. All others stayed quiesced (R20). */
  takeRecentlyActive(): ReadonlySet<GroupId>;
  /** Creates an initial replica, syncs it, and calls `done`. `exists` and `destroyed` change nothing. */
  create(init: ReplicaInit, done: (result: "created" | "exists" | "destroyed") => void): void;
  /** Removes a replica: syncs a destruction record, then deletes its rows in slices (R34, R13). */
  destroy(group: GroupId, done: () => void): void;
  /**
   * Compacts the log up to the current applied index, as far as R9 allows. A follower that needs those
   * entries gets a snapshot instead. `compacted` is false if no local replica is able to compact now.
   */
  compact(group: GroupId, done: (compacted: boolean) => void): void;
  /** Whether this host's failure detector suspects `node` (R21). */
  suspected(node: NodeId): boolean;
  /** The measured round trip to a majority of the nodes, in ms; 0 without a peer (R144). */
  readonly roundTripMs: number;
  /** What the followers have stored of the snapshots that a group is sending now. */
  snapshotBytes(group: GroupId): number;
}

/** The node whose debt or lag limits a group's writes, and the rate that it accepts (R102, R103). */
export interface WriteLimit {
  readonly node: NodeId;
  readonly bytesPerS: number;
}
