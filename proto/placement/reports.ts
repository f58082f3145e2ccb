import { type Codec, codecOf, type Field, type TypeOf } from "../codec/schema.ts";
import {
  decodeMergeStep,
  encodeMergeStep,
  type Frozen,
  frozenFields,
  type MergeStep,
  readFrozen,
} from "../log/merge.ts";
import { decodeSplit, encodeSplit, type SplitCommand } from "../log/split.ts";
import { type PlacementTypes, placementTypes } from "./common.ts";
import { type ConfContext, confContextCodec } from "./conf-change.ts";

/**
 * The periodic report of a node, and the placement leader's reply with its orders for that node.
 * @module
 */

const records = {
  /** The state of a follower, as its leader tracks it. */
  PeerReport: {
    replicaId: "positive",
    /** The number of entries that the follower lacks. */
    lag: "uint",
    /** Its node is live, and it is not stalled. */
    active: "boolean",
    state: ["Probe", "Replicate", "Snapshot"],
  },
  /** The split keys that a replica proposes in response to a `suggest` order. */
  SplitHint: {
    by: "SplitBy",
    ways: "SplitWays",
    /** The range version that the hint is valid for. */
    version: "uint",
    /** Empty if the shard cannot be split. */
    boundaries: "bytes[]",
    /** Why the shard cannot be split; otherwise empty. */
    blocked: "string",
  },
  /** The snapshots that are open in a shard. */
  OpenSnapshots: {
    /** The name of the oldest one's cut. */
    oldest: "string",
    count: "positive",
  },
  /** The versions of a shard with a commit time up to `untilMicros`, and after the previous bucket. */
  HistoryBucket: { untilMicros: "uint", bytes: "uint" },
  /** The byte limit `history_keep_bytes`, or the budget `history_disk_percent`. */
  HistoryLimit: ["shard_limit", "budget"],
  /** The key history of a shard. */
  HistoryReport: {
    /** The window starts at this commit time, or `history_ms` before now if that is later. */
    sinceMicros: "uint",
    /** The versions after `sinceMicros`, oldest first, in a few buckets of similar size. */
    buckets: "HistoryBucket[]",
    /** The saved versions, each weighted by its age at `untilMicros`. See `rateDecayMicros`. */
    recent: "HistoryBucket",
    /** What has raised `sinceMicros`, while that makes the window shorter than `history_ms`. */
    limitedBy: "HistoryLimit?",
  },
  /** The deleted keys between a bound of a shard and its nearest live key. */
  DeletedEdge: {
    /** Separates them from the live keys. */
    boundary: "bytes",
    /** The size of their versions. */
    bytes: "uint",
    /** `boundary` cuts fewer groups of keys, such as directories, than the shard's bound does. */
    endsGroup: "boolean",
  },
  /** Where the key history of a shard lies (ADR 111). */
  HistoryShape: {
    /** It has reached half of `history_keep_bytes`. */
    isHalfFull: "boolean",
    /** Where a half-full shard can be split. Absent if it is indivisible. */
    boundary: "bytes?",
    head: "DeletedEdge?",
    tail: "DeletedEdge?",
    /** The encoded key that has the most of a half-full shard's versions, if that is a quarter or more. */
    largestKey: "bytes?",
  },
  /** The part of a report that only the leader of a group sends. */
  LeadReport: {
    descriptor: "ShardDescriptor",
    peers: "PeerReport[]",
    bytes: "number",
    keys: "number",
    writesPerSecond: "number",
    readsPerSecond: "number",
    splitHint: "SplitHint?",
    /** Present while the shard is frozen for a merge. */
    frozen: "FrozenReport?",
    /**
     * Every replica has acknowledged an entry, so each has its initial state durably and awaits no split
     * (R5).
     */
    rooted: "BooleanOrFalse",
    /** The serial of the keyspace's history setting that the shard has applied, if any. */
    historySerial: "uint?",
    /** All bytes belong to one key and its versions, so no split can divide them. */
    isOneKey: "flag",
    /** The part of `bytes` that is key history. Absent if there is none. */
    versionBytes: "uint?",
    /** Present only after an order to freeze, which they void (R55). */
    snapshots: "OpenSnapshots?",
    /** While followers receive a snapshot: the mean of what they have stored. Release 0.7.0 omits it. */
    copiedBytes: "uint?",
    /** Absent without key history, and from releases up to 0.9.0. */
    history: "HistoryReport?",
    /** Absent if there is nothing to report, and from releases up to 0.9.0. */
    shape: "HistoryShape?",
  },
  /** The part of a node's `NodeCpu.cores` that one replica causes, by what moves it to another node. */
  ReplicaCpu: {
    /** Moves with the leadership. */
    leaderCores: "number",
    /** Applying the writes that this replica has proposed. Each other replica needs as much for them. */
    applyCores: "number",
    /** Other reads. They move with the replica. */
    readCores: "number",
  },
  /** How busy a node is, on average over ten seconds (ADR 116). */
  NodeCpu: {
    /** The busy share of `capacityCores`. Time in which the node waits for a core counts as busy. */
    cores: "number",
    /** One core, because a node has one event loop, or a lower CPU quota. */
    capacityCores: "number",
    /** Other processes leave it no further CPU time: its machine or a shared quota is exhausted. */
    isContended: "flag",
  },
  /** The round trips by which a node is much slower than its peers (R39). */
  Slowness: { roundTripMs: "uint", peersRoundTripMs: "uint" },
  /** Why no boundary divides the load of a shard. */
  Indivisibility: ["one_key", "one_slot", "moving_keys", "related_keys", "little_load"],
  /** The requests that one replica serves, whether it is the leader or not. */
  LoadReport: {
    /** The range version in which they were counted. */
    version: "uint",
    /** Averages over ten seconds. */
    writesPerSecond: "number",
    readsPerSecond: "number",
    /** The request rate that was sustained throughout the last six seconds. A burst does not raise it. */
    sustainedPerSecond: "number",
    splitHint: "SplitHint?",
    /** The part of `readsPerSecond` that was not served from memory. Absent if there is none. */
    missesPerSecond: "number?",
    unused: "number?",
    /** Absent from releases up to 0.9.0. */
    cpu: "ReplicaCpu?",
    /** Release 0.11.0 sends `indivisible` as a sentence here, which no leader reads. */
    unusedText: "string?",
    /** Why a split by load would fail. Only a replica that takes much of a busy node's time checks that. */
    indivisible: "Indivisibility?",
  },
  ReplicaReport: {
    group: "uint",
    replicaId: "positive",
    term: "uint",
    /** `leaderless`: the replica knows no leader (R33). */
    state: ["leader", "follower", "leaderless"],
    /** The version of the replica's own configuration. Placement uses it to detect orphans (R34). */
    confVersion: "uint",
    lead: "LeadReport?",
    /** Absent without load. Builds before cluster version 5 neither send nor read it. */
    load: "LoadReport?",
  },
  /** Properties of a node that rarely change. */
  NodeInfo: {
    name: "string",
    /** The host:port of its HTTP listener. */
    http: "string",
    labels: "Labels",
    pid: "uint",
    version: "string",
    /** Wall clock time, ms since 1970. */
    startedAtMs: "uint",
    /** The highest cluster version that its build supports. */
    supports: "ClusterVersion",
  },
  /**
   * A full report has `info` and all replicas. A delta has the replicas that changed since the last
   * acknowledged report. Both are built from memory and wake no quiesced group (R33).
   */
  NodeReport: {
    /** Increases with each report of a process. */
    sequence: "positive",
    /** In a delta, the placement term in which the base report was acknowledged; 0 in a full report. */
    baseTerm: "uint",
    /** In a delta, the sequence of the base report. */
    baseSequence: "uint",
    info: "NodeInfo?",
    wallMicros: "uint",
    diskFreeBytes: "number",
    diskTotalBytes: "number",
    /** The size of the node's data. */
    bytes: "number",
    fsyncP99Ms: "number",
    /** The version of the node's route table. */
    routes: "...RouteVersion",
    settingsVersion: "uint",
    /** The nodes in the last reply's `ask` that this node cannot reach (R32, R107). */
    absent: "uint[]",
    replicas: "ReplicaReport[]",
    /** Groups that no longer have a replica on this node. */
    removed: "uint[]",
    ailment: "Ailment?",
    /** The data in the node's caches. */
    cachedBytes: "uint?",
    /** The process is transferring its leaders, and then exits (R35). */
    isStopping: "flag",
    /** The free space that the node keeps for flushes and compactions (R36). */
    diskMarginBytes: "uint?",
    shardClocks: "ShardClocks?",
    /** Why the store is damaged. The node runs its replicas until a reply has `mayWithdraw` (R117). */
    damage: "string?",
    /** An estimate of the deleted data that a compaction would free. */
    garbageBytes: "uint?",
    /** Equal for the nodes whose data directories are on one file system. */
    diskId: "string?",
    idempotency: "IdempotencyReport?",
    /** Absent from releases up to 0.9.0. */
    cpu: "NodeCpu?",
    slowness: "Slowness?",
    /** Describes the subjects that NATS denies to the node (R129). */
    natsDenial: "string?",
  },
  /** The retention of callers' idempotency keys in the shards that a node leads (R69). */
  IdempotencyReport: {
    checked: "uint",
    /** The shards that retain them for less than `idempotency_keep_ms`. */
    shortened: "uint",
    /** The shortest retention of those. */
    windowMs: "uint",
  },
  /** The clocks of the shards that a node leads, compared with its own (R113). */
  ShardClocks: {
    checked: "uint",
    /** The shards whose clock is more than a minute ahead. */
    ahead: "uint",
    /** The largest lead of those. */
    aheadMs: "uint",
  },

  MemberChange: { kind: "MemberChangeKind", id: "positive" },
  ConfOrder: {
    changes: "MemberChange[]",
    /** Enter a joint configuration, which a later order without changes leaves. */
    joint: "boolean",
    context: "ConfContext",
  },
  /** An action for a node to execute. An operator's step is in placement's log before it is sent (R32). */
  Order: {
    tag: "kind",
    variants: {
      /** Creates an initial replica of a new shard (R5). */
      create: {
        shard: "ShardDescriptor",
        keyspace: "KeyspaceDescriptor",
        replicaId: "positive",
        index: "positive",
        term: "positive",
        /** Set for the designated first leader, which campaigns at once. */
        campaign: "boolean",
      },
      transfer: { group: "uint", to: "positive" },
      conf: { group: "uint", change: "...ConfOrder" },
      /** Requests a `SplitHint` in the next report. */
      suggest: {
        group: "positive",
        by: "SplitBy",
        ways: "SplitWays",
        partition: "Partition",
        slots: "uint",
        /** A split by size divides the live data, whatever the key history. */
        isLive: "flag",
      },
      split: { group: "positive", split: "SplitCommand" },
      /** Proposes one step of a merge to a shard that the node leads. */
      merge: { group: "positive", step: "MergeStep" },
      /**
       * Destroys an orphaned replica (R34). With `into`, the node keeps the replica until its own replica of
       * the merge target has applied the merge.
       */
      destroy: { group: "uint", replicaId: "positive", reason: "string", into: "MergedInto?" },
      /** Proposes a later start of the window of key history. See R119. */
      shorten: { group: "positive", sinceMicros: "uint" },
    },
  },
  /** The status of the reporting node, as placement sees it. */
  NodeStatus: {
    membership: "Membership",
    /** The node's clock is skewed against most others, so it must give up leadership (R25). */
    clockBad: "boolean",
  },
  ReportReply: {
    tag: "kind",
    variants: {
      ok: {
        term: "positive",
        /** The leader lacks the base of the delta. The next report must be full. */
        wantFull: "boolean",
        standing: "...NodeStatus",
        clusterVersion: "uint",
        /** Present if the report had a different settings version. */
        settings: "VersionedSettings?",
        /**
         * Nodes that have stopped reporting, and the targets of this node's copies. The next report lists
         * those that this node cannot reach.
         */
        ask: "uint[]",
        /** The nodes of the placement group. */
        members: "uint[]",
        orders: "Order[]",
        /** The node is in the cold tier. */
        cold: "flag",
        /** A keyspace has the tier `auto`, so small changes of temperature must be reported too. */
        wantTemperatures: "flag",
        /** The node has reported damage, and its groups have a quorum without it. */
        mayWithdraw: "flag",
      },
      not_leader: { leader: "positive?" },
      /**
       * The node must stop: its id was deleted or never assigned, or its build is too old for the cluster.
       */
      not_a_member: { detail: "string" },
    },
  },
} as const;

type CustomFields = {
  readonly ConfContext: Field<ConfContext>;
  readonly SplitCommand: Field<SplitCommand>;
  readonly MergeStep: Field<MergeStep>;
  /** `everywhere`: the freeze is durable in the log of every replica. */
  readonly FrozenReport: Field<Frozen & { readonly everywhere: boolean }>;
};

type Schema = PlacementTypes & CustomFields & typeof records;

const schema: Schema = {
  ...placementTypes,
  ...records,
  ConfContext: { write: confContextCodec.encode, read: (r) => confContextCodec.decode(r.bytes()) },
  SplitCommand: { write: encodeSplit, read: (r) => decodeSplit(r.bytes()) },
  MergeStep: { write: encodeMergeStep, read: (r) => decodeMergeStep(r.bytes()) },
  FrozenReport: {
    write: (frozen) => [...frozenFields(frozen), frozen.everywhere],
    read: (r) => {
      const fields = r.list((field) => field);
      return { ...readFrozen(fields), everywhere: fields.at(-1) === true };
    },
  },
};

export type ShardClocks = TypeOf<Schema, "ShardClocks">;
export type IdempotencyReport = TypeOf<Schema, "IdempotencyReport">;
export type PeerReport = TypeOf<Schema, "PeerReport">;
export type SplitHint = TypeOf<Schema, "SplitHint">;
export type LeadReport = TypeOf<Schema, "LeadReport">;
export type HistoryBucket = TypeOf<Schema, "HistoryBucket">;
export type HistoryReport = TypeOf<Schema, "HistoryReport">;
export type DeletedEdge = TypeOf<Schema, "DeletedEdge">;
export type HistoryShape = TypeOf<Schema, "HistoryShape">;
export type ReplicaCpu = TypeOf<Schema, "ReplicaCpu">;
export type NodeCpu = TypeOf<Schema, "NodeCpu">;
export type Slowness = TypeOf<Schema, "Slowness">;
export type Indivisibility = TypeOf<Schema, "Indivisibility">;
export type LoadReport = TypeOf<Schema, "LoadReport">;
export type ShardRates = Omit<LoadReport, "splitHint">;
export type ReplicaReport = TypeOf<Schema, "ReplicaReport">;
export type NodeInfo = TypeOf<Schema, "NodeInfo">;
export type NodeReport = TypeOf<Schema, "NodeReport">;
export type Order = TypeOf<Schema, "Order">;
export type NodeStatus = TypeOf<Schema, "NodeStatus">;
export type ReportReply = TypeOf<Schema, "ReportReply">;

/** The fields of a report that describe the node's disk, CPU, connections and caches. */
const conditionFields = [
  "diskFreeBytes",
  "diskTotalBytes",
  "diskMarginBytes",
  "diskId",
  "garbageBytes",
  "bytes",
  "fsyncP99Ms",
  "ailment",
  "cpu",
  "slowness",
  "natsDenial",
  "cachedBytes",
  "shardClocks",
  "idempotency",
] as const;

export type NodeCondition = Pick<NodeReport, (typeof conditionFields)[number]>;

/** Copies those fields, so that placement need not retain the report's lists. */
export function conditionIn(report: NodeReport): NodeCondition {
  return Object.fromEntries(conditionFields.map((field) => [field, report[field]])) as NodeCondition;
}

/** The requests per second that need the disk: writes, and reads that miss memory. */
export function temperatureOf(load: Pick<LoadReport, "writesPerSecond" | "missesPerSecond">): number {
  return load.writesPerSecond + (load.missesPerSecond ?? 0);
}

export const nodeReportCodec: Codec<NodeReport> = codecOf(schema, "NodeReport");
export const reportReplyCodec: Codec<ReportReply> = codecOf(schema, "ReportReply");
