/**
 * The types of the Raft core: its inputs (`Input`), outputs (`Ready`) and messages (`Message`). Indexes,
 * terms and replica ids are safe integers, and 0 means "none". The design follows etcd's raft, and the names
 * follow the Raft paper.
 * @module
 */

/** One membership change: `voter` adds or promotes, `learner` adds or demotes, `remove` removes. */
export interface MemberChange {
  readonly kind: "voter" | "learner" | "remove";
  readonly id: number;
}

/**
 * A configuration change (etcd's ConfChangeV2). `auto` with empty `changes` leaves a joint configuration.
 * - `auto`: a simple change for one member; otherwise like `implicit`.
 * - `implicit`: enters a joint configuration and leaves it automatically.
 * - `explicit`: enters a joint configuration, which a later empty change leaves.
 */
export interface ConfChange {
  readonly transition: "auto" | "implicit" | "explicit";
  readonly changes: readonly MemberChange[];
  /** Opaque to the core; the host keeps replica descriptors and expected epochs here. */
  readonly context: Uint8Array;
}

/** An active configuration, each list sorted ascending. `outgoing` is non-empty exactly while joint. */
export interface ConfState {
  readonly voters: readonly number[];
  readonly outgoing: readonly number[];
  readonly learners: readonly number[];
  readonly learnersNext: readonly number[];
  readonly autoLeave: boolean;
}

/** A log entry. `conf` data is an encoded ConfChange (`encodeConfChange`); empty normal data is a no-op. */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: "normal" | "conf";
  readonly data: Uint8Array;
}

/** The state that must survive a crash besides the log. `commit` may lag after a restart. */
export interface HardState {
  readonly term: number;
  readonly vote: number;
  readonly commit: number;
}

/** The log position and configuration of a snapshot. Its data is transferred outside the core. */
export interface SnapshotMeta {
  readonly index: number;
  readonly term: number;
  readonly conf: ConfState;
}

export type MessageKind =
  | "append"
  | "appendResponse"
  | "heartbeat"
  | "heartbeatResponse"
  | "vote"
  | "voteResponse"
  | "preVote"
  | "preVoteResponse"
  | "snapshot"
  | "propose"
  | "timeoutNow"
  | "transferLeader"
  | "readIndex"
  | "readIndexResponse"
  | "forgetLeader";

/** The fixed cost of processing an entry, expressed in bytes of data. */
const entryOverheadBytes = 128;

/** The size of an entry for the purpose of message and Ready limits, in bytes. */
export function entryBytes(entry: Entry): number {
  return entry.data.length + entryOverheadBytes;
}

/** A Raft message between two replicas of a group. Fields that its kind does not use are absent. */
export interface Message {
  readonly kind: MessageKind;
  readonly from: number;
  readonly to: number;
  readonly term: number;
  /**
   * - append: the term of the entry before `entries`.
   * - vote, preVote: the term of the candidate's last entry.
   * - rejecting responses: the term at `rejectHint` (append) or at `commit` (vote, preVote).
   */
  readonly logTerm?: number | undefined;
  /**
   * - append: the index of the entry before `entries`. appendResponse: the acknowledged or rejected index.
   * - vote, preVote: the index of the candidate's last entry.
   * - readIndexResponse: the read index. transferLeader: the id of the target replica.
   */
  readonly index?: number | undefined;
  readonly entries?: readonly Entry[] | undefined;
  readonly commit?: number | undefined;
  readonly reject?: boolean | undefined;
  /** appendResponse with `reject`: where the follower's log could match (fast backtracking). */
  readonly rejectHint?: number | undefined;
  readonly snapshot?: SnapshotMeta | undefined;
  /** heartbeat and its response: the leader's read batch. readIndex and its response: the read's id (R18). */
  readonly context?: string | undefined;
  /** vote, preVote: this campaign follows the leader's own TimeoutNow (exempt from leases, R17). */
  readonly transfer?: boolean | undefined;
  /** append, heartbeat: the leader's monotonic send time in ms. Its echo renews the lease (R17). */
  readonly sentAtMs?: number | undefined;
}

/** A confirmed read, to serve once `index` is applied locally. `context` is the id given to `readIndex`. */
export interface ReadState {
  readonly context: string;
  readonly index: number;
}

/** The core's synchronous, read-only interface to the host's durable log. It covers only stable entries. */
export interface LogReader {
  initialState(): { readonly hardState: HardState; readonly conf: ConfState };
  /** Index of the first stored entry: the snapshot's index + 1 right after a compaction or an install. */
  firstIndex(): number;
  lastIndex(): number;
  /** Term of `index`, firstIndex − 1 included; undefined when compacted or beyond the end. */
  term(index: number): number | undefined;
  /** Entries in [low, high), up to `maxBytes` but at least one; undefined if compacted. */
  entries(low: number, high: number, maxBytes: number): readonly Entry[] | undefined;
  /** The snapshot to send to a lagging follower; undefined if none is available yet. */
  snapshot(): SnapshotMeta | undefined;
}

export interface CoreConfig {
  readonly id: number;
  readonly storage: LogReader;
  /** The state machine's applied index at start-up. */
  readonly applied: number;
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Returns a random election timeout in ticks, typically in [electionTicks, 2 × electionTicks − 1]. */
  readonly drawElectionTicks: () => number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  readonly readOnly: "safe" | "lease";
  readonly maxEntriesBytesPerMessage: number;
  /**
   * A follower that lacks more entries gets this many for each of its responses, so that its return does not
   * make the leader read a long log in one step. By default there is no limit, as in etcd.
   */
  readonly maxEntriesPerMessage?: number;
  readonly maxInflightMessages: number;
  /** Limit of the bytes in flight to one follower; 0 for no limit. */
  readonly maxInflightBytes: number;
  /** Proposals are rejected above this many bytes of uncommitted entries; 0 for no limit. */
  readonly maxUncommittedBytes: number;
  /** Maximum bytes of committed entries in one Ready. */
  readonly maxCommittedBytesPerReady: number;
  readonly forwardProposals: boolean;
  readonly stepDownOnRemoval: boolean;
  /**
   * Whether a rejected (pre-)vote carries the voter's commit index. This unblocks a candidate that cannot win
   * under a configuration which the others have already left. raft-rs does this; etcd does not. Default true.
   */
  readonly commitInVotes?: boolean;
  /**
   * Whether to send a new commit index lazily: with the next append or heartbeat, before the response to a
   * follower's read, or on `shareCommit`. Saves two messages per follower and commit (skip_bcast_commit in
   * raft-rs). Commits are still broadcast at once while a configuration change is pending. Default false, as
   * in etcd.
   */
  readonly lazyCommit?: boolean;
  readonly validateConfChanges: boolean;
  /**
   * How `validateConfChanges` treats a change that is invalid or proposed while another is pending. `refuse`,
   * the default, rejects it and appends nothing. `blank` appends an empty normal entry instead, as etcd does.
   */
  readonly invalidConfChange?: "refuse" | "blank";
  /** Like etcd's AsyncStorageWrites: inputs acknowledge appends and applies, instead of `advance`. */
  readonly asyncStorage: boolean;
  /**
   * The lease duration in ms, measured from send time (L in R17). A replica grants no (pre-)vote within this
   * time of its last contact with the leader, nor before `noVoteBeforeMs`. 0 disables leases, and etcd's
   * in-lease check (an election timeout, with `checkQuorum`) applies instead.
   */
  readonly leaseMs: number;
  /** No vote is granted before this time on the host's monotonic clock (R17). Used only if `leaseMs` > 0. */
  readonly noVoteBeforeMs: number;
}

/** An input to the core. `nowMs` is the host's monotonic clock (R17). */
export type Input =
  /** `count` ticks have passed; 1 by default. Each timeout that they reach fires once. */
  | { readonly kind: "tick"; readonly nowMs: number; readonly count?: number }
  | { readonly kind: "message"; readonly message: Message; readonly nowMs: number }
  | { readonly kind: "propose"; readonly data: readonly Uint8Array[] }
  | { readonly kind: "proposeConfChange"; readonly change: ConfChange }
  | { readonly kind: "campaign"; readonly nowMs: number }
  | { readonly kind: "transferLeader"; readonly to: number; readonly nowMs: number }
  | { readonly kind: "readIndex"; readonly context: string; readonly nowMs: number }
  | { readonly kind: "reportUnreachable"; readonly id: number }
  /** The host could not send the append of the entries after `index`. Earlier ones are still in flight. */
  | { readonly kind: "reportUnsent"; readonly id: number; readonly index: number }
  /**
   * Pauses or resumes replication to a member whose disk is full; a held member gets only heartbeats. Step
   * this on followers too, because a newly elected leader would otherwise send the member its backlog at
   * once.
   */
  | { readonly kind: "hold"; readonly id: number; readonly held: boolean }
  | { readonly kind: "reportSnapshot"; readonly id: number; readonly ok: boolean }
  | { readonly kind: "forgetLeader" }
  /**
   * Resets the timers when the host resumes ticking a quiesced group (R20). A leader sends a heartbeat on the
   * next tick, unless `toPropose` is set, in which case the append wakes the followers.
   */
  | { readonly kind: "wake"; readonly nowMs: number; readonly toPropose?: boolean }
  /**
   * Reports that a follower's node has received a node heartbeat from its leader's node. This counts as
   * contact only for rejecting votes (R17, R20). It renews no lease and does not reset the election timer.
   */
  | { readonly kind: "contact"; readonly nowMs: number }
  /** Asynchronous storage: the write of the Ready that carried `ack` is durable. Step in Ready order. */
  | { readonly kind: "appended"; readonly ack: AppendAck }
  /** Asynchronous storage: all entries up to `index` are applied, or covered by a snapshot. */
  | { readonly kind: "applied"; readonly index: number };

/**
 * Identifies a Ready's write under asynchronous storage. Return it unchanged in an `appended` input once that
 * write and all earlier ones are durable. It is ABA-safe: the log position counts only if neither the core's
 * term nor the term of the entry at `index` has changed meanwhile.
 */
export interface AppendAck {
  /** Index and term of the last entry returned for writing so far; 0 if there is none. */
  readonly index: number;
  readonly term: number;
  /** Index of the snapshot that this write installs; 0 if there is none. */
  readonly snapshotIndex: number;
  /** The core's term when the Ready was taken. */
  readonly coreTerm: number;
  /** The hard state that is durable with this write. */
  readonly hardState: HardState;
  /** The core's messages to itself: its own vote and its acknowledgement of its own append (R2). */
  readonly toSelf: readonly Message[];
}

/** The reason why an input was rejected. A rejected input changes nothing. */
export type Refusal =
  | "no_leader"
  | "not_leader"
  | "not_voter"
  | "uncommitted_limit"
  | "transferring"
  | "conf_change_pending"
  | "conf_change_invalid"
  | "read_not_ready";

export type StepResult = "ok" | "ignored" | Refusal;

/**
 * The work that the host must do, in this order (R2):
 * 1. Send `sendNow`, which need not wait for the write.
 * 2. Write `hardState`, `snapshot` and `append` in one batch, and sync it if `mustSync`. `append` replaces
 * the stored entries from its first index onward.
 * 3. Send `sendAfterSync`, apply `committed`, and call `advance`.
 *
 * Committed entries at or below `stableIndex` are already durable, and may be applied and acknowledged to
 * clients before the write. Later ones are part of `append` and must wait for it.
 */
export interface Ready {
  readonly hardState?: HardState;
  readonly append: readonly Entry[];
  /** A snapshot to install before `append`. The host already has its data. */
  readonly snapshot?: SnapshotMeta;
  readonly sendNow: readonly Message[];
  readonly sendAfterSync: readonly Message[];
  readonly committed: readonly Entry[];
  /** The last index that was durable before this Ready and that this Ready does not replace. */
  readonly stableIndex: number;
  readonly readStates: readonly ReadState[];
  readonly mustSync: boolean;
  /** Present with `asyncStorage` if there is anything to write, or to send after the write. */
  readonly appendAck?: AppendAck;
}

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

export interface ProgressStatus {
  readonly match: number;
  readonly next: number;
  readonly state: "Probe" | "Replicate" | "Snapshot";
  readonly paused: boolean;
  readonly isLearner: boolean;
  /** Whether the replica has responded since the last check-quorum round. */
  readonly recentActive: boolean;
  readonly pendingSnapshot: number;
}

export interface Acknowledged {
  /** The highest index known to be durable on the member. */
  readonly match: number;
  /** The latest batch of reads that it has confirmed: the number in a heartbeat's `context`. */
  readonly confirmedRead: number;
}

export interface CoreStatus {
  readonly id: number;
  readonly role: Role;
  readonly term: number;
  readonly vote: number;
  /** The leader's id, or 0 if unknown. */
  readonly leader: number;
  readonly commit: number;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly conf: ConfState;
  readonly transferTarget: number;
  /** The leader's view of all members, including itself; empty on other roles. */
  readonly progress: ReadonlyMap<number, ProgressStatus>;
}
