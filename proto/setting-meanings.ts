/** What each setting means, for the reference and the dashboard. Backticks mark names. */
export const settingMeanings = {
  replicas:
    "Number of voting replicas of each shard, unless its keyspace was created with an explicit number.",
  placement_replicas: "Number of voting replicas of the placement group, which holds the cluster's metadata.",
  split_bytes:
    "A shard that is larger than this is split. Key history counts only while `history_disk_percent` is 0.",
  split_qps:
    "A shard that sustains more requests per second than this, summed over its replicas, is split if less busy nodes that hold none of its replicas can take parts. The shard of a saturated node is split at any rate if that adds capacity, unless this is above 30000.",
  merge_bytes:
    "With `merge_enabled`, two adjacent shards are merged if together they are smaller than this and than half of `split_bytes`, and serve less than half of `split_qps`.",
  merge_enabled: "Whether small adjacent shards are merged automatically.",
  merge_empty:
    "Whether adjacent shards are merged, even without `merge_enabled`, after they have become empty, or after their split by load has added no capacity for ten minutes. A new cluster starts with `true`.",
  rebalance_enabled:
    "Whether the cluster is rebalanced in the background. Repairs and changes that an operator requests run regardless.",
  max_concurrent_moves:
    "Maximum number of concurrent replica moves in which one node is the source or the target. A move counts until its data is copied, and never against a more urgent one: a repair is the most urgent, and then a decommission.",
  move_bytes_per_s: "Rate limit of the replica data that each node sends during moves and repairs.",
  suspect_after_ms: "A node that has not reported for this long is considered suspect.",
  down_after_ms:
    "A node that has not reported for this long is considered down, and its replicas are rebuilt on other nodes. Must be at least `suspect_after_ms`.",
  idempotency_keep_ms: "How long a shard remembers the `Idempotency-Key` of a write.",
  idempotency_keep_per_shard:
    "Maximum number of results of such writes per shard, for each kind of key: those that the client generates, other UUIDv7s, and all others. A retry of an older write gets `idempotency_expired`, and is not applied again.",
  max_idempotency_keys_per_shard:
    "Maximum number of idempotency keys other than UUIDv7s that a shard remembers. Beyond it, a write with a new one is rejected with `too_many_idempotency_keys`.",
  max_value_bytes: "Maximum size of a value.",
  max_inflight_bytes:
    "Limit of the request data that a node or router holds in memory. Further requests are rejected with `too_busy`.",
  max_clock_skew_ms:
    "How far a system clock may differ from those of most hosts. Beyond it, a node or router uses their time, and a node is marked `clock_off`, gives up its leaderships and proposes no writes.",
  watch_keep_ms:
    "How long a shard retains changes for watches. A watch that resumes from an older position gets `compacted`.",
  watch_keep_bytes:
    "Size limit of the changes that a shard retains for watches. The oldest are dropped first.",
  max_open_snapshots:
    "Maximum number of open snapshots that cover one shard. Each token may have 4 more for backups.",
  snapshot_pause_ms:
    "How long the first try to open a snapshot may pause a shard's writes, for each 256 shards that it covers. A try that runs out of time is repeated with three times the limit, up to 10 s.",
  snapshot_keep_bytes:
    "Size limit of the old values that a shard keeps for one snapshot. A snapshot that needs more is closed.",
  history_keep_bytes:
    "Size limit of the versions that a shard keeps as key history. The oldest are dropped first, which shortens the window below the keyspace's `history_ms`.",
  history_disk_percent:
    "The share of each disk that key history may take, before compression. History also gives way when disks fill up. The keyspace with the most history loses its oldest first. 0 sets no budget; a new cluster starts with 25.",
  cold_after_ms:
    "A shard of a keyspace with the tier `auto` moves to cold nodes after it has been quiet for this long.",
  warm_after_ms:
    "A cold shard of a keyspace with the tier `auto` returns to warm nodes after it has been busy for this long.",
  cold_qps:
    "A shard is quiet while its writes and its reads that miss memory are fewer than this per second.",
  warm_qps:
    "A shard is busy while its writes and its reads that miss memory reach this per second. Must be above `cold_qps`.",
  audit_keep_ms: "How long the audit log retains a record.",
  audit_keep_records:
    "Maximum number of audit records of each type. The oldest of the token with the most records is dropped first.",
  audit_keep_bytes: "Size limit of the audit records of each type.",
  sharing_enabled:
    "Whether an overloaded node or router holds back the tokens that send much, to keep the latency of the others low.",
  max_leases_per_token:
    "Approximate limit on the live leases and Consul sessions of each stored token. 0 removes it.",
  max_leases_per_file_token:
    "The same limit for each file token, and for all requests without a token together. 0 removes it.",
  scrub_interval_ms:
    "How often the replicas of each shard are read and compared in the background. 0 turns that off.",
} as const;
