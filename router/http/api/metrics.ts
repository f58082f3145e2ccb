/**
 * Every metric of `/metrics`, as plain data. Names and labels are public: never rename one.
 * @module
 */

export interface MetricDefinition {
  readonly type: "counter" | "gauge" | "histogram";
  readonly help: string;
  readonly labels?: readonly string[];
}

/** Exported by nodes and by stateless routers. */
export const commonMetrics = {
  kvorum_http_requests_total: {
    type: "counter",
    help: "HTTP responses sent, by resource, method and status code.",
    labels: ["resource", "method", "status"],
  },
  kvorum_http_request_duration_seconds: {
    type: "histogram",
    help: "Time from receiving the headers of an HTTP request to starting its response.",
    labels: ["resource"],
  },
  kvorum_http_event_stream_requests: { type: "gauge", help: "Open watch streams and cluster event streams." },
  kvorum_http_body_bytes: {
    type: "gauge",
    help: "Memory held by the bodies of HTTP requests that are being received or served.",
  },
  kvorum_http_unread_bytes: {
    type: "gauge",
    help: "Memory held for slow clients: large responses not yet read, and queued pipelined requests.",
  },
  kvorum_connections: { type: "gauge", help: "Client connections on the HTTP, Consul and Redis ports." },
  kvorum_connections_limit: {
    type: "gauge",
    help: "The connections that the limit on open files allows. One port accepts at most 10,000.",
  },
  kvorum_connections_rejected_total: {
    type: "counter",
    help: "Connections that were rejected because the process or a port had too many.",
  },
  kvorum_certificate_expiry_timestamp_seconds: {
    type: "gauge",
    help: "Unix time at which a certificate or authority in use expires, by the setting that names its file.",
    labels: ["file"],
  },

  kvorum_auth_rejected_total: {
    type: "counter",
    help: "Requests with a missing or invalid token, and failed Redis authentications.",
    labels: ["protocol"],
  },
  kvorum_audit_queued_records: {
    type: "gauge",
    help: "Audit records of this process that placement has not stored yet.",
  },
  kvorum_audit_dropped_total: {
    type: "counter",
    help: "Audit records that are only in this process's log, because its queue for placement was full.",
  },

  kvorum_reservations_total: {
    type: "counter",
    help: "Requests through this router for a reservation of a transaction that has conflicted, by resulting state.",
    labels: ["state"],
  },
  kvorum_leases_granted_total: {
    type: "counter",
    help: "Leases and Consul sessions granted through this router.",
  },
  kvorum_leases_renewed_total: { type: "counter", help: "Renewals of leases through this router." },
  kvorum_leases_revoked_total: { type: "counter", help: "Live leases revoked through this router." },
  kvorum_leases_cleanup_requests: {
    type: "gauge",
    help: "Ended leases whose cleanup this node has not finished. A lease counts for up to a second, or while a shard of one of its keys is unavailable.",
  },

  kvorum_standby_lag_seconds: {
    type: "gauge",
    help: "Age of the source's state that the standby holds. 0 if the cluster follows no archive.",
  },

  kvorum_system_clock_error_seconds: {
    type: "gauge",
    help: "How far the system clock is ahead of the time that this process uses in its place. 0 while it is in use, and negative if it is behind.",
  },

  kvorum_token_table_age_seconds: {
    type: "gauge",
    help: "Time since placement's leader confirmed this process's stored tokens, or since the start if it has none. Later revocations may be unknown here.",
  },
  kvorum_token_table_loaded: { type: "gauge", help: "1 once this process accepts stored tokens." },
  kvorum_token_table_version: { type: "gauge", help: "Changes of stored tokens that this process knows." },
  kvorum_token_table_tokens: { type: "gauge", help: "Stored tokens, including expired ones." },

  kvorum_router_writes_total: { type: "counter", help: "Writes and transactions submitted to the router." },
  kvorum_router_reads_total: { type: "counter", help: "Single-key reads submitted to the router." },
  kvorum_router_scans_total: { type: "counter", help: "Scans and shard snapshots submitted to the router." },
  kvorum_router_admin_total: { type: "counter", help: "Admin requests submitted to the router." },
  kvorum_router_watches_total: { type: "counter", help: "Watches started." },
  kvorum_router_attempts_total: {
    type: "counter",
    help: "RPCs sent to shard replicas, including first attempts.",
  },
  kvorum_router_hedges_total: {
    type: "counter",
    help: "Reads sent to a second replica because the first did not respond in time.",
  },
  kvorum_router_scouts_total: {
    type: "counter",
    help: "Leader probes: writes sent to a replica that may not be the leader.",
  },
  kvorum_router_relayed_total: {
    type: "counter",
    help: "Requests forwarded for other routers that cannot reach the leader.",
  },
  kvorum_router_redirects_total: {
    type: "counter",
    help: "Attempts rejected because the replica was not the leader.",
  },
  kvorum_router_epoch_mismatches_total: {
    type: "counter",
    help: "Attempts rejected because the cached route of the shard was out of date.",
  },
  kvorum_router_deadlines_renewed_total: {
    type: "counter",
    help: "Writes proposed again with a new deadline because the shard's clock was ahead.",
  },
  kvorum_router_stale_fallbacks_total: {
    type: "counter",
    help: "Stale reads retried as linearizable because the replica lagged too far.",
  },
  kvorum_router_rate_limited_total: {
    type: "counter",
    help: "Requests that were rejected with rate_limited, for each token that has a rate.",
    labels: ["token"],
  },
  kvorum_share_window_requests: {
    type: "gauge",
    help: "The work that each heavy principal may have in flight, in small requests. 0 while none is limited.",
  },
  kvorum_share_held_total: {
    type: "counter",
    help: "Requests and chunks of scans that were held because their principal was above its share.",
  },
  kvorum_share_rejected_total: {
    type: "counter",
    help: "Requests and chunks of scans that failed with too_busy because they could be held no longer.",
  },
  kvorum_router_too_busy_total: { type: "counter", help: "Requests that failed with too_busy." },
  kvorum_router_unavailable_total: { type: "counter", help: "Requests that failed with unavailable." },
  kvorum_router_timeouts_total: { type: "counter", help: "Requests that failed with timeout." },
  kvorum_router_unknown_outcomes_total: {
    type: "counter",
    help: "Failed writes that may have been applied.",
  },
  kvorum_router_cross_shard_transactions_total: {
    type: "counter",
    help: "Transactions that this router ran by two-phase commit: over several shards, or with ranges.",
  },
  kvorum_router_transaction_conflicts_total: {
    type: "counter",
    help: "Tries of such transactions that were given up because of another transaction's locks.",
  },
  kvorum_router_contention_total: { type: "counter", help: "Requests that failed with contention." },
  kvorum_router_malformed_total: {
    type: "counter",
    help: "Responses and relayed requests that the router could not decode.",
  },
  kvorum_router_inflight_requests: { type: "gauge", help: "Requests in flight in the router." },
  kvorum_router_inflight_bytes: {
    type: "gauge",
    help: "Size of the keys and values of the requests in flight in the router.",
  },

  kvorum_routes_fetches_total: { type: "counter", help: "Requests for the complete route table." },
  kvorum_routes_fetch_failures_total: {
    type: "counter",
    help: "Requests for the complete route table that failed.",
  },
  kvorum_routes_tables_applied_total: {
    type: "counter",
    help: "Complete route tables applied to the route cache.",
  },
  kvorum_routes_deltas_applied_total: {
    type: "counter",
    help: "Incremental updates applied to the route cache.",
  },
  kvorum_routes_gaps_total: {
    type: "counter",
    help: "Incremental route updates that could not be applied because an earlier one was missed.",
  },
  kvorum_routes_malformed_total: {
    type: "counter",
    help: "Route tables and updates that could not be decoded.",
  },
  kvorum_routes_healed_total: {
    type: "counter",
    help: "Shard descriptors learned from the rejections of replicas.",
  },

  kvorum_transport_packets_sent_total: { type: "counter", help: "Packets published to NATS." },
  kvorum_transport_packets_received_total: { type: "counter", help: "Packets received from NATS." },
  kvorum_transport_bytes_sent_total: { type: "counter", help: "Size of the packets published to NATS." },
  kvorum_transport_bytes_received_total: { type: "counter", help: "Size of the packets received from NATS." },
  kvorum_transport_messages_sent_total: {
    type: "counter",
    help: "Messages sent to other processes. One packet can carry many messages.",
  },
  kvorum_transport_messages_received_total: {
    type: "counter",
    help: "Messages received from other processes.",
  },
  kvorum_transport_messages_local_total: {
    type: "counter",
    help: "Messages that this process sent to itself, bypassing NATS.",
  },
  kvorum_transport_heartbeats_sent_total: { type: "counter", help: "Node heartbeats sent." },
  kvorum_transport_heartbeats_received_total: { type: "counter", help: "Node heartbeats received." },
  kvorum_transport_acks_sent_total: {
    type: "counter",
    help: "Packets sent that carried only a flow-control acknowledgement or probe.",
  },
  kvorum_transport_fragments_sent_total: {
    type: "counter",
    help: "Fragments sent of packets that exceed the NATS payload limit.",
  },
  kvorum_transport_fragments_received_total: {
    type: "counter",
    help: "Fragments received of packets that exceed the NATS payload limit.",
  },
  kvorum_transport_packets_reassembled_total: {
    type: "counter",
    help: "Packets reassembled from fragments.",
  },
  kvorum_transport_window_stalls_total: {
    type: "counter",
    help: "Messages rejected because the send window to their destination was full.",
  },
  kvorum_transport_lost_on_disconnect_total: {
    type: "counter",
    help: "Queued messages discarded when the connection to NATS was lost.",
  },
  kvorum_transport_no_responders_received_total: {
    type: "counter",
    help: "Notices from NATS that the recipient of a packet is not connected.",
  },
  kvorum_transport_server: {
    type: "gauge",
    help: "1 for the NATS server that this process is connected to.",
    labels: ["server"],
  },
  kvorum_transport_server_info: {
    type: "gauge",
    help: "1 for the version of the NATS server that this process is connected to.",
    labels: ["version"],
  },
  kvorum_transport_server_changes_total: {
    type: "counter",
    help: "Changes to a NATS server that reaches more nodes (`reach`) or is preferred (`preference`).",
    labels: ["reason"],
  },
  kvorum_transport_dropped_total: {
    type: "counter",
    help: "Incoming packets and messages that were discarded, by reason.",
    labels: ["kind"],
  },

  kvorum_rpc_calls_total: { type: "counter", help: "RPCs started by this process." },
  kvorum_rpc_answered_total: { type: "counter", help: "RPCs of this process that received a response." },
  kvorum_rpc_failed_total: {
    type: "counter",
    help: "RPCs of this process that ended without a response, by reason.",
    labels: ["kind"],
  },
  kvorum_rpc_served_total: { type: "counter", help: "Incoming RPCs passed to a handler." },
  kvorum_rpc_unknown_responses_total: {
    type: "counter",
    help: "RPC responses that matched no pending request, usually because they came late.",
  },
  kvorum_rpc_responses_lost_total: { type: "counter", help: "RPC responses that could not be sent." },
  kvorum_rpc_unserved_requests_total: {
    type: "counter",
    help: "Incoming RPCs for which this process has no handler.",
  },
  kvorum_rpc_malformed_total: { type: "counter", help: "RPC messages that could not be decoded." },

  kvorum_process_exceptions_total: {
    type: "counter",
    help: "Unexpected exceptions that were logged without stopping the process, by the layer that caught them.",
    labels: ["layer"],
  },
  kvorum_process_cpu_seconds_total: { type: "counter", help: "User and system CPU time of the process." },
  kvorum_process_resident_memory_bytes: { type: "gauge", help: "Resident memory of the process." },
  kvorum_process_heap_used_bytes: { type: "gauge", help: "JavaScript heap in use." },
  kvorum_process_external_memory_bytes: {
    type: "gauge",
    help: "Memory outside the JavaScript heap, such as buffers.",
  },
  kvorum_process_nodejs_info: {
    type: "gauge",
    help: "1 for the version of Node that runs the process.",
    labels: ["version"],
  },
  kvorum_process_uptime_seconds: { type: "gauge", help: "Time since the process started." },
} as const;

/** Exported by nodes only. */
export const nodeMetrics = {
  kvorum_raft_turns_total: {
    type: "counter",
    help: "Iterations of the Raft loop, which all groups of a node share.",
  },
  kvorum_raft_synced_turns_total: {
    type: "counter",
    help: "Iterations of the Raft loop whose writes required a disk sync.",
  },
  kvorum_raft_entries_appended_total: {
    type: "counter",
    help: "Entries appended to the Raft logs of this node.",
  },
  kvorum_raft_entries_applied_total: {
    type: "counter",
    help: "Committed entries applied to the state machines of this node.",
  },
  kvorum_raft_commands_proposed_total: {
    type: "counter",
    help: "Commands proposed on this node. One log entry can carry many commands.",
  },
  kvorum_raft_elections_won_total: {
    type: "counter",
    help: "Times that a replica on this node became leader.",
  },
  kvorum_raft_groups_paced: {
    type: "gauge",
    help: "Groups led by this node whose writes are slowed, so that a lagging follower catches up.",
  },
  kvorum_raft_snapshots_failed_total: {
    type: "counter",
    help: "Raft snapshots sent by this node that were rejected, timed out, or outlasted the retained log.",
  },
  kvorum_raft_snapshots_installed_total: {
    type: "counter",
    help: "Raft snapshots received from a leader and installed.",
  },
  kvorum_raft_snapshot_bytes_sent_total: { type: "counter", help: "Size of the Raft snapshot data sent." },
  kvorum_raft_snapshot_bytes_received_total: {
    type: "counter",
    help: "Size of the Raft snapshot data received.",
  },
  kvorum_raft_messages_to_unknown_total: {
    type: "counter",
    help: "Raft messages for groups that have no replica on this node.",
  },
  kvorum_raft_messages_refused_total: { type: "counter", help: "Raft messages that failed validation." },
  kvorum_raft_groups: { type: "gauge", help: "Raft groups with a replica on this node." },
  kvorum_raft_groups_awake: { type: "gauge", help: "Raft groups on this node that are not quiesced." },

  kvorum_storage_syncs_total: { type: "counter", help: "Disk syncs completed." },
  kvorum_storage_background_reads_total: {
    type: "counter",
    help: "Keys and ranges that were not in memory, and were passed to reader threads.",
  },
  kvorum_storage_blocking_reads_total: {
    type: "counter",
    help: "Keys and ranges that the event loop read although they may not have been in memory.",
  },
  kvorum_storage_sync_p99_seconds: {
    type: "gauge",
    help: "99th percentile of the duration of recent disk syncs.",
  },
  kvorum_storage_free_bytes: { type: "gauge", help: "Free space on the disk of the data directory." },
  kvorum_storage_low_space_bytes: {
    type: "gauge",
    help: "The free space below which the disk has the condition low_space.",
  },
  kvorum_memory_budget_bytes: {
    type: "gauge",
    help: "The memory budget of the node: --memory, or its default.",
  },
  kvorum_memory_index_bytes: {
    type: "gauge",
    help: "Memory that grows with the data: the indexes and filters of open tables, the size samples, and 32 KiB for each replica.",
  },
  kvorum_memory_index_limit_bytes: {
    type: "gauge",
    help: "The value of kvorum_memory_index_bytes beyond which the node exceeds its memory budget.",
  },
  kvorum_cache_hits_total: {
    type: "counter",
    help: "Lookups that a cache served: of rows in the row cache, and of table blocks in the block cache.",
    labels: ["cache"],
  },
  kvorum_cache_misses_total: {
    type: "counter",
    help: "Lookups that a cache could not serve. A write looks up its key too.",
    labels: ["cache"],
  },
  kvorum_cache_used_bytes: { type: "gauge", help: "Memory that a cache occupies.", labels: ["cache"] },
  kvorum_cache_capacity_bytes: {
    type: "gauge",
    help: "Memory that a cache may occupy. It shrinks as the indexes of tables grow.",
    labels: ["cache"],
  },
  kvorum_storage_disk_bytes: {
    type: "gauge",
    help: "Size of the files in the data directory (tables, blobs, wal, journal, ballast or other), measured every 10 s.",
    labels: ["kind"],
  },
  kvorum_storage_reclaimable_bytes: {
    type: "gauge",
    help: "Estimated size of the deleted data that no compaction has freed yet, before compression.",
  },
  kvorum_storage_compactions_total: {
    type: "counter",
    help: "Key ranges compacted after deletes or on request. RocksDB's own compactions are not counted.",
  },
  kvorum_storage_debt_ratio: {
    type: "gauge",
    help: "How far flushes and compactions lag. Writes are slowed above 0, and the store accepts none at 1.",
  },
  kvorum_storage_pending_compaction_bytes: {
    type: "gauge",
    help: "Bytes that RocksDB's compactions have yet to rewrite, in the column family with the most.",
  },
  kvorum_storage_level0_files: {
    type: "gauge",
    help: "Tables in RocksDB's level 0, in the column family with the most.",
  },
  kvorum_storage_backlog_bytes: {
    type: "gauge",
    help: "Journal bytes that wait in memory because RocksDB accepted no writes.",
  },
  kvorum_storage_damaged: {
    type: "gauge",
    help: "1 while this node only routes requests, because a checksum of its store has failed.",
  },
  kvorum_storage_resets_total: {
    type: "counter",
    help: "Damaged stores that this node has replaced. The count survives restarts.",
  },
  kvorum_disk_ailment: {
    type: "gauge",
    help: "1 while the disk has this condition (slow_disk, low_space or no_space), otherwise 0.",
    labels: ["kind"],
  },
  kvorum_node_slow: {
    type: "gauge",
    help: "1 while the node gives up its leaders because it has responded much more slowly than its peers.",
  },
  kvorum_cpu_busy_ratio: {
    type: "gauge",
    help: "The busy share of the node's event loop or of its CPU quota, whichever is higher, over ten seconds.",
  },
  kvorum_lock_waits_total: {
    type: "counter",
    help: "Times that a write or a read waited for a transaction's lock on this node.",
  },
  kvorum_lock_wait_seconds_total: {
    type: "counter",
    help: "Total time of the waits for locks that have ended.",
  },
  kvorum_lock_conflicts_total: {
    type: "counter",
    help: "Writes and commit steps that gave up on a lock in shards that this node leads.",
  },
  kvorum_transactions_settled_total: {
    type: "counter",
    help: "Parts and commit records that this node completed because their router had not.",
  },
  kvorum_transaction_parts: {
    type: "gauge",
    help: "Parts of transactions that hold locks in shards that this node leads.",
  },
  kvorum_transaction_commit_records: {
    type: "gauge",
    help: "Committed transactions whose record is still kept in shards that this node leads.",
  },
  kvorum_expired_keys_total: {
    type: "counter",
    help: "Keys deleted at the end of their TTL from shards that this node leads.",
  },
  kvorum_idempotency_window_seconds: {
    type: "gauge",
    help: "How far back the records of callers' idempotency keys are complete: the minimum over the shards of this node.",
  },
  kvorum_idempotency_shortened_shards: {
    type: "gauge",
    help: "The shards led by this node in which that is less than idempotency_keep_ms.",
  },
  kvorum_shard_clock_ahead_seconds: {
    type: "gauge",
    help: "The largest lead over this node's time of the clock of a shard that it leads; 0 up to a minute.",
  },
  kvorum_history_bytes: {
    type: "gauge",
    help: "Estimated size of the versions that this node keeps as key history.",
  },
  kvorum_history_window_seconds: {
    type: "gauge",
    help: "How far back key history is complete: the minimum over the shards of this node that keep it, or 0.",
  },
  kvorum_history_limited_shards: {
    type: "gauge",
    help: "Shards of this node whose window is shorter than history_ms because of history_keep_bytes or the budget.",
  },
  kvorum_snapshots_open: { type: "gauge", help: "The most open snapshots in any shard on this node." },
  kvorum_snapshot_pause_seconds: {
    type: "histogram",
    help: "Time for which opening a snapshot paused the writes of a shard that this node leads.",
  },
  kvorum_snapshot_barriers_lapsed_total: {
    type: "counter",
    help: "Tries to open a snapshot that this node ended as a shard's leader, at the limit of the pause.",
  },
  kvorum_node_ready: { type: "gauge", help: "1 if /readyz reports this node as ready, otherwise 0." },
  kvorum_cluster_nodes: {
    type: "gauge",
    help: "Nodes that are up, suspect or down; draining ones also count as draining. Only placement's leader exports it.",
    labels: ["state"],
  },
  kvorum_cluster_shards: {
    type: "gauge",
    help: "Shards that are healthy, under_replicated or leaderless. Only placement's leader exports it.",
    labels: ["state"],
  },
  kvorum_cluster_can_lose_nodes: {
    type: "gauge",
    help: "Nodes that can fail while every group keeps its quorum. Only placement's leader exports it.",
  },
  kvorum_cluster_survives_loss: {
    type: "gauge",
    help: "1 if every group would keep its quorum after the loss of any one host or zone, otherwise 0. Absent unless the labels name at least two. Only placement's leader exports it.",
    labels: ["domain"],
  },
  kvorum_shards_led: { type: "gauge", help: "Shards that this node leads." },
  kvorum_tier_reads_total: {
    type: "counter",
    help: "Reads that this node served from memory (hot), or from its disk as a warm or cold node.",
    labels: ["tier"],
  },
  kvorum_node_cold: { type: "gauge", help: "1 if this node is in the cold tier, otherwise 0." },
  kvorum_tier_bytes: {
    type: "gauge",
    help: "The cluster's data in memory (hot), and its replicas on warm and on cold nodes. 0 except on the placement leader.",
    labels: ["tier"],
  },
  kvorum_tier_misplaced_replicas: {
    type: "gauge",
    help: "Replicas that are not on their shard's tier. 0 except on the placement leader.",
  },
  kvorum_keyspace_bytes: {
    type: "gauge",
    help: "Estimated size of one replica of a keyspace, without key history. Only placement's leader exports it.",
    labels: ["keyspace"],
  },
  kvorum_keyspace_history_bytes: {
    type: "gauge",
    help: "Estimated size of one replica of a keyspace's key history. Only placement's leader exports it.",
    labels: ["keyspace"],
  },
  kvorum_keyspace_history_window_seconds: {
    type: "gauge",
    help: "How far back all keys of a keyspace can be read. Only placement's leader exports it.",
    labels: ["keyspace"],
  },
  kvorum_keyspace_history_fit_ratio: {
    type: "gauge",
    help: "The share of a keyspace's history_ms that fits at the present rate of writes. Only placement's leader exports it.",
    labels: ["keyspace"],
  },
  kvorum_keyspace_max_bytes: {
    type: "gauge",
    help: "The size limit of a keyspace that has one. Only placement's leader exports it.",
    labels: ["keyspace"],
  },
  kvorum_closed: { type: "gauge", help: "1 while the cluster is closed to clients, otherwise 0." },
  kvorum_scrub_oldest_age_seconds: {
    type: "gauge",
    help: "The longest time that a shard has had no full check of its replicas. The metrics of scrubs are 0 except on placement's leader.",
  },
  kvorum_scrub_unchecked_shards: { type: "gauge", help: "Shards with a voter that no full check has read." },
  kvorum_scrub_overdue_shards: {
    type: "gauge",
    help: "Shards without a full check for twice scrub_interval_ms.",
  },
  kvorum_scrub_mismatched_shards: {
    type: "gauge",
    help: "Shards whose replicas differed, and have passed no full check since.",
  },
  kvorum_archive_ok: {
    type: "gauge",
    help: "1 if an archiver reports, and has checked that a recent state can be restored. Only placement's leader exports the metrics of archives.",
    labels: ["archive"],
  },
  kvorum_archive_contact_age_seconds: {
    type: "gauge",
    help: "Time since the archiver's last report.",
    labels: ["archive"],
  },
  kvorum_archive_check_age_seconds: {
    type: "gauge",
    help: "Time since the archiver last looked for every object that the latest state needs. Absent before its first check.",
    labels: ["archive"],
  },
  kvorum_archive_first_timestamp_seconds: {
    type: "gauge",
    help: "The first restorable time; 0 if there is none.",
    labels: ["archive"],
  },
  kvorum_archive_last_timestamp_seconds: {
    type: "gauge",
    help: "The last restorable time, as of the last report; 0 if there is none.",
    labels: ["archive"],
  },
  kvorum_archive_gaps: {
    type: "gauge",
    help: "Periods after the first restorable time that cannot be restored.",
    labels: ["archive"],
  },
  kvorum_archive_gap_seconds: {
    type: "gauge",
    help: "The length of all gaps.",
    labels: ["archive"],
  },
  kvorum_archive_loss_timestamp_seconds: {
    type: "gauge",
    help: "When the archiver last found an object missing; 0 if it has not.",
    labels: ["archive"],
  },
  kvorum_archive_partial: {
    type: "gauge",
    help: "1 if the archive holds only one keyspace.",
    labels: ["archive"],
  },
  kvorum_standby: {
    type: "gauge",
    help: "1 while the cluster is a standby and rejects writes, otherwise 0.",
  },
  kvorum_standby_loading: {
    type: "gauge",
    help: "1 while the standby loads its archive and cannot be promoted, otherwise 0.",
  },
  kvorum_standby_contact_age_seconds: {
    type: "gauge",
    help: "Time since the standby's replayer last looked for the end of its archive and reported it. 0 without such a report.",
  },
  kvorum_standby_archive_end_timestamp_seconds: {
    type: "gauge",
    help: "The end of the standby's archive, as its replayer last reported it. 0 without such a report.",
  },
  kvorum_placement_leader: { type: "gauge", help: "1 if this node leads the placement group, otherwise 0." },
  kvorum_placement_member: {
    type: "gauge",
    help: "1 if this node has a replica of the placement group, otherwise 0.",
  },
} as const;

export type MetricName = keyof typeof commonMetrics | keyof typeof nodeMetrics;

/**
 * Current values by metric name. A metric with one label has a value for each value of that label. A
 * histogram has a cumulative count for each upper bound, and its `sum`.
 */
export type MetricValues = { readonly [Name in MetricName]?: number | Readonly<Record<string, number>> };
