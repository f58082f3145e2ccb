import {
  auditRecords,
  type PlacementTypes,
  placementTypes,
  scrubRecords,
  type TokenTypes,
  type TypeOf,
  tokenTypes,
} from "#proto";

/**
 * The rows of placement's replicated state, and the records that rows and commands share. The order of the
 * fields and all enum values and variant names are stored on disk; see `proto/codec/schema.ts` for the
 * notation.
 * @module
 */

const records = {
  /** The default keyspace as requested at bootstrap. It is created after enough nodes have joined (R31). */
  KeyspaceSpec: { shards: "positive", replicas: "positive", partition: "Partition" },
  ClusterRow: {
    id: "string",
    name: "string",
    createdMicros: "uint",
    /**
     * The cluster version, which every node supports. It never decreases, and nothing newer is proposed
     * (R11).
     */
    version: "positive",
    defaultKeyspace: "...KeyspaceSpec",
    /** Cluster ids derive from it (R43). Only the cluster's nodes receive it. Empty in older clusters. */
    secret: "StringOrEmpty",
    /**
     * Nodes had the label `tier=cold` before the cluster had tiers. It has no effect until a keyspace's tier
     * is set.
     */
    ignoresTierLabels: "flag",
    /** The key history with which the default keyspace is created. */
    defaultHistoryMs: "positive?",
    /** `defaultKeyspace` comes from `--prefer-range`, and not from `--shards` or `--partition` (ADR 71). */
    prefersRange: "flag",
    /**
     * New keyspaces inherit the key history of the default keyspace (ADR 71). Only a founding sets it, at a
     * cluster version that excludes the builds without this field.
     */
    prefersHistory: "flag",
  },
  /** The next ids to assign. Ids are never reused. */
  Counters: {
    node: "positive",
    keyspace: "positive",
    shard: "positive",
    replica: "positive",
    operation: "positive",
  },
  /** Whether the cluster rejects writes or all clients. Absent until it does for the first time. */
  StandbyRow: {
    /** It is a standby (R82). */
    on: "boolean",
    /** How often it has become one. */
    serial: "uint",
    /** It is closed to clients (R95). A standby never is. */
    isClosed: "flag",
    /** The source of the rebuild that has begun or, if the cluster is open, has finished. */
    rebuildSource: "string?",
  },
  /** The version of the table of stored tokens. Absent until the first one is created. */
  TokensRow: { version: "positive" },
  /** An imported token was created in another cluster. The next import replaces or removes it. */
  TokenRow: { token: "StoredToken", usedMicros: "uint?", isImported: "flag" },
  ArchivePeriod: { from: "uint", to: "uint" },
  ArchiveGap: { from: "uint", to: "uint", reason: "string" },
  ArchiveLoss: { time: "uint", detail: "string" },
  /** What an archiver has reported. The API's schema of the same name describes the fields. */
  ArchiveReport: {
    archive: "string",
    by: "string",
    location: "string",
    gaps: "ArchiveGap[]",
    gapCount: "uint",
    gapMs: "uint",
    lagMs: "uint",
    isDamaged: "boolean",
    isStopped: "boolean",
    keyspace: "string?",
    restorable: "ArchivePeriod?",
    checkAgeMs: "uint?",
    loss: "ArchiveLoss?",
    error: "string?",
  },
  ArchiveRow: {
    id: "positive",
    reportedMicros: "uint",
    report: "ArchiveReport",
    /** Present from the request for a base until the archiver reports it as served. */
    baseRequestMicros: "positive?",
  },
  ReplicaDigests: { nodeId: "positive", replicaId: "positive", digests: "RowsDigest[]" },
  /** The hashes of a group's replicas at one log index, and its range version there. */
  Comparison: {
    group: "uint",
    index: "positive",
    version: "uint",
    atMicros: "uint",
    replicas: "ReplicaDigests[]",
  },
  /** What scrubs have found in a group (R106). The API's `ScrubSummary` describes the states. */
  ScrubRow: {
    id: "uint",
    state: ["ok", "unchecked", "mismatch"],
    /** The start of the last full check if `wasChecked`, and otherwise of the wait for the first. */
    sinceMicros: "uint",
    wasChecked: "boolean",
    /** The run of that check; 0 in the background. */
    run: "uint",
    /** The latest evidence. It stays after the replicas agree again. */
    mismatch: "Comparison?",
    /** The nodes whose replica has failed a read, and has not been read whole since. Never empty. */
    unreadable: "positive[]?",
  },
  /** The size of a keyspace without its history, in coarse steps (R119). */
  LiveSizeRow: {
    id: "positive",
    bytes: "uint",
    /** The size before the deletions that are still in the window of key history. */
    peakBytes: "uint",
    /** When `bytes` last fell. */
    shrunkMicros: "uint",
    /** The most that `bytes` has been below `peakBytes`. An undo does not lower it. */
    deletedBytes: "uint",
  },
  ScrubSkip: { shard: "uint", reason: "string" },
  /** The latest scrub that an operator has requested. The counts and `skips` are set at its end. */
  ScrubRun: {
    id: "positive",
    state: ["running", "done", "cancelled"],
    startedMicros: "uint",
    total: "uint",
    checked: "uint",
    skips: "ScrubSkip[]",
    shard: "uint?",
  },
  ClockRow: { micros: "uint" },
  /** A node's recent failures, as counted at its last return from one. `report` identifies that return. */
  NodeFailures: { count: "positive", atMicros: "uint", report: "string" },
  NodeRow: {
    id: "positive",
    name: "string",
    http: "string",
    labels: "StoredLabels",
    /** The labels of the node's last start. A restart overwrites `labels` only if these change. */
    startLabels: "StoredLabels",
    weight: "number",
    membership: "Membership",
    /** The nonce of its join request. A retry with the same nonce gets the same id. */
    nonce: "string",
    joinedMicros: "uint",
    version: "string",
    /** Present while the node is down. It is replicated so that a new placement leader knows at once. */
    downSinceMicros: "uint?",
    /** A draining node is not repaired before this time, even if it is down. */
    drainUntilMicros: "uint?",
    /** The highest cluster version that its build supports, as last reported. */
    supports: "ClusterVersion",
    failures: "NodeFailures?",
  },
  DeletedNodeRow: { name: "string" },
  /** The initial membership of a shard, from which its `create` orders are built (R5, R32). */
  ShardCreation: { descriptor: "ShardDescriptor", leader: "positive" },
  ShardRow: {
    /** The initial descriptor, or the newest one that a leader has reported. */
    descriptor: "ShardDescriptor",
    /** Present until all initial replicas have been reported. */
    creation: "ShardCreation?",
    /** Under the tier `auto`: the shard belongs on cold nodes. */
    cold: "flag",
    /** Under the tier `auto`: a warm shard has been quiet for at least this long. */
    quietMs: "uint?",
    /** The shard starts at a boundary that an operator has chosen. */
    isPinned: "flag",
    /** The shard starts at the boundary of a split by load. */
    isForLoad: "flag",
  },

  // In a command, a new replica has the negated id of its node as a placeholder. Apply assigns the real id.
  MemberStep: { kind: "MemberChangeKind", id: "int" },
  StepReplica: { replicaId: "int", nodeId: "positive" },
  SplitReplica: { parent: "positive", child: "positive" },
  SplitChild: { id: "positive", replicas: "SplitReplica[]" },
  /** One step of an operation. The group's leader executes it, unless the step only waits. */
  Step: {
    tag: "kind",
    variants: {
      /** Waits until `max_concurrent_moves` admits the move. The name is stored, and never changes. */
      turn: {},
      transfer: { to: "int" },
      /** Transfers leadership away from these replicas, if another voter can lead. */
      handOver: { from: "int[]" },
      /** Changes the membership. Without changes, it leaves the joint configuration. */
      conf: { changes: "MemberStep[]", joint: "boolean", added: "StepReplica[]" },
      /** Waits until these replicas have caught up. */
      caughtUp: { replicas: "int[]" },
      /** Waits until these replicas have been destroyed. */
      gone: { replicas: "StepReplica[]" },
      /** Requests split keys from a replica. A `split` step then replaces this step. */
      suggest: { by: "SplitBy", ways: "SplitWays" },
      /**
       * A child starts at each boundary; the parent keeps the keys before the first. A no-op at another epoch
       * (R6).
       */
      split: { expected: "...Epoch", boundaries: "bytes[]", children: "SplitChild[]" },
      /** Freezes the source of a merge. A `merge` step follows once the freeze is in every replica's log. */
      freeze: {},
      /** The target takes over the source's range. A no-op at another epoch of the target (R6). */
      merge: { expected: "...Epoch", source: "ShardDescriptor", frozen: "Frozen" },
      /**
       * The first step of a rollback: raises the target's version above `version`, so the merge can no longer
       * apply.
       */
      seal: { version: "uint" },
      /** The last step of a rollback: the source resumes, at a version above `version`. */
      thaw: { version: "uint" },
    },
  },
  OperationKind: [
    "transfer_leader",
    "placement_voters",
    "leave_joint",
    "move_replica",
    "repair",
    "remove_learner",
    "replica_count",
    "merge",
    "split",
  ],
  OperationState: ["running", "done", "failed", "cancelled"],
  /** The replica that an operation moves, for concurrency limits and for display. */
  MoveInfo: {
    /** Absent if a replica is only added. */
    from: "positive?",
    /** Absent if a replica is only removed. */
    to: "positive?",
    /** The estimate at planning time. */
    bytes: "uint",
  },
  Rollback: { state: ["failed", "cancelled"], detail: "string" },
  /** A change to one group. All its steps and ids are in the log before any order is sent (R32). */
  OperationRow: {
    id: "positive",
    kind: "OperationKind",
    group: "uint",
    reason: "string",
    steps: "Step[]",
    /** The index of the current step. */
    at: "uint",
    stepStartedMicros: "uint",
    state: "OperationState",
    startedMicros: "uint",
    finishedMicros: "uint?",
    /** Why the operation failed or was cancelled. */
    detail: "string?",
    move: "MoveInfo?",
    /** The job that the operation belongs to. */
    job: "positive?",
    /** Any foreground operation preempts it. Only for operations that leave nothing to clean up. */
    background: "flag",
    /** In a merge, the shard that takes over `group`'s range. No other operation may run on it either. */
    target: "positive?",
    /** Present while a merge is rolled back: its final state, and the reason. */
    rollback: "Rollback?",
    /** What made a checker start this split or merge. Absent if it was requested. */
    trigger: "SplitBy?",
  },

  /** The shard that a split of `parent` creates at its boundary `index`, counted from 0. */
  SplitPart: { parent: "positive", index: "uint" },
  /** One planned step of a job. It becomes an operation when it can start. */
  Task: {
    action: ["move", "transfer_leader", "split"],
    shard: "positive",
    from: "positive",
    to: "positive",
    reason: "string",
    bytes: "uint",
    state: ["waiting", "running", "done", "failed"],
    attempts: "uint",
    /** The operation of the latest attempt. */
    operation: "positive?",
    /** Why the latest failed attempt failed. */
    detail: "string?",
    /** The number of parts of a split. Its `from` and `to` are both the leader's node at planning time. */
    ways: "SplitWays?",
    /**
     * Present until a split of the same job has created the task's shard. Until then, `shard` is only the id
     * that the plan expected.
     */
    part: "SplitPart?",
  },
  JobKind: [
    "update_node",
    "drain",
    "undrain",
    "decommission",
    "recommission",
    "rebalance",
    "scatter",
    "delete_keyspace",
  ],
  /** A change to many groups: a `NewJob` with its id and state. Jobs and operations share an id sequence. */
  JobRow: {
    id: "positive",
    kind: "JobKind",
    reason: "string",
    node: "positive?",
    /** The shards of a deleted keyspace, or the shard to scatter. */
    shards: "positive[]",
    /** The initial amount of work: leaders to transfer, or replicas to move or destroy. */
    total: "uint",
    tasks: "Task[]",
    /** The id of the plan that the job executes. */
    plan: "string?",
    state: "OperationState",
    startedMicros: "uint",
    finishedMicros: "uint?",
    detail: "string?",
    /** Set for a rebalance that relieves overloaded nodes. */
    trigger: "SplitBy?",
  },

  /** The reason for a change to a shard. */
  Decision: { atMicros: "uint", kind: "string", reason: "string" },
  /** The response to an admin request that had an idempotency key. */
  IdempotencyRow: {
    key: "string",
    /** The order of insertion. */
    sequence: "uint",
    atMicros: "uint",
    fingerprint: "string",
    status: "uint",
    body: "unknown",
    /** The command's result, such as an operation id. */
    value: "uint",
  },
  /** A record of the audit log. Its age counts from `storedMicros`, which increases with the id. */
  AuditRow: { id: "positive", storedMicros: "uint", entry: "AuditEntry" },
} as const;

export type StateSchema = PlacementTypes &
  TokenTypes &
  typeof auditRecords &
  typeof scrubRecords &
  typeof records;
export const stateSchema: StateSchema = {
  ...placementTypes,
  ...tokenTypes,
  ...auditRecords,
  ...scrubRecords,
  ...records,
};

export type KeyspaceSpec = TypeOf<StateSchema, "KeyspaceSpec">;
export type ClusterRow = TypeOf<StateSchema, "ClusterRow">;
export type StandbyRow = TypeOf<StateSchema, "StandbyRow">;
export type TokenRow = TypeOf<StateSchema, "TokenRow">;
export type ArchiveReport = TypeOf<StateSchema, "ArchiveReport">;
export type ArchiveRow = TypeOf<StateSchema, "ArchiveRow">;
export type Comparison = TypeOf<StateSchema, "Comparison">;
export type ScrubRow = TypeOf<StateSchema, "ScrubRow">;
export type ScrubRun = TypeOf<StateSchema, "ScrubRun">;
export type LiveSizeRow = TypeOf<StateSchema, "LiveSizeRow">;
export type Counters = TypeOf<StateSchema, "Counters">;
export type NodeRow = TypeOf<StateSchema, "NodeRow">;
export type ShardCreation = TypeOf<StateSchema, "ShardCreation">;
export type ShardRow = TypeOf<StateSchema, "ShardRow">;
export type MemberStep = TypeOf<StateSchema, "MemberStep">;
export type Step = TypeOf<StateSchema, "Step">;
export type OperationKind = TypeOf<StateSchema, "OperationKind">;
export type OperationState = TypeOf<StateSchema, "OperationState">;
export type MoveInfo = TypeOf<StateSchema, "MoveInfo">;
export type OperationRow = TypeOf<StateSchema, "OperationRow">;
export type Task = TypeOf<StateSchema, "Task">;
export type JobRow = TypeOf<StateSchema, "JobRow">;
export type AuditRow = TypeOf<StateSchema, "AuditRow">;
export type Decision = TypeOf<StateSchema, "Decision">;
export type IdempotencyRow = TypeOf<StateSchema, "IdempotencyRow">;
