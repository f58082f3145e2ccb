/** The fields that every response of a kind has, for the mock servers of tests. @module */
import type { ApiType } from "#proto";

const counts = { total: 1, healthy: 1, changing: 0, degraded: 0, unavailable: 0 };

export const healthyConditions: ApiType<"ShardConditions"> = {
  user: counts,
  internal: counts,
};

const tierUsage = { nodes: 1, bytes: 0, reads_per_s: 0, read_share: null };

export const healthyCluster: object = {
  cluster: "test",
  cluster_id: "5f0c2a9e7b1d4c36",
  version: 10,
  placement: { leader: "n1", term: 1, members: ["n1"] },
  nodes: { up: 1 },
  shards: { total: 1, healthy: 1, under_replicated: 0, leaderless: 0 },
  can_lose: { nodes: 1, reason: "every shard has three replicas" },
  config: {},
  shard_conditions: healthyConditions,
  survival: {
    host: { survives: null, reason: "no node has the label host" },
    zone: { survives: null, reason: "no node has the label zone" },
  },
  empty_nodes: [],
  tiers: { hot: tierUsage, warm: tierUsage, cold: tierUsage, misplaced_replicas: 0 },
  scrub: { ok: 1, unchecked: 0, mismatch: 0, overdue: 0, oldest_age_ms: 0 },
  archives: [],
};

export const emptyPlan: ApiType<"Plan"> = {
  plan: "p1",
  steps: [],
  blockers: [],
  imbalance: { before: 0, after: 0 },
  eta_ms: 0,
  reason: "",
};
