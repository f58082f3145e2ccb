/** Short names for the objects of the HTTP API. @module */
import type { ApiType } from "#proto";

export type Access = ApiType<"Access">;
export type Activity = ApiType<"Activity">;
export type ActivitySample = ApiType<"ActivitySample">;
export type Cluster = ApiType<"Cluster">;
export type ClusterEvent = ApiType<"Event">;
export type ClusterNode = ApiType<"Node">;
export type Keyspace = ApiType<"Keyspace">;
export type Lease = ApiType<"Lease">;
export type ListedLease = ApiType<"ListedLease">;
export type LoadHistory = ApiType<"LoadHistory">;
export type NodeShare = ApiType<"NodeShare">;
export type Operation = ApiType<"Operation">;
export type Plan = ApiType<"Plan">;
export type Shard = ApiType<"Shard">;
export type ShardMap = ApiType<"ShardMap">;
export type Step = ApiType<"Step">;
export type Task = ApiType<"Task">;
export type Views = ApiType<"Views">;
export type Why = ApiType<"Why">;

/** The cluster as placement sees it. */
export interface Status {
  readonly cluster: Cluster;
  readonly nodes: readonly ClusterNode[];
  readonly running: readonly Operation[];
  /** When it arrived, by the browser's clock. */
  readonly atMs: number;
}

export type Tone = "good" | "warning" | "critical" | "info" | "neutral";
