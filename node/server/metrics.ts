/**
 * Reads from a node's modules the values of the metrics in router/http/api/metrics.ts.
 * @module
 */
import { type ApiType, diskConditions, placementGroup } from "#proto";
import type { ConnectionLimit, MetricValues } from "#router/http";
import { type CacheUsage, lowSpaceThresholdBytes, pressureOf } from "#storage";
import type { ServerSelector } from "#transport";
import type { AssembledNode, AssembledRouter } from "../mod.ts";

export function connectionValues({ served, servedMax, rejected }: ConnectionLimit): MetricValues {
  return {
    kvorum_connections: served,
    kvorum_connections_limit: servedMax,
    kvorum_connections_rejected_total: rejected,
  };
}

export function transportValues(
  { mesh, rpc }: AssembledNode | AssembledRouter,
  selector?: ServerSelector,
): MetricValues {
  const isConnected = selector !== undefined && mesh.connected;
  return {
    kvorum_transport_server: isConnected ? { [selector.server]: 1 } : {},
    kvorum_transport_server_info: isConnected ? { [selector.serverVersion]: 1 } : {},
    kvorum_transport_server_changes_total: selector?.moves ?? {},
    kvorum_transport_packets_sent_total: mesh.stats.packetsSent,
    kvorum_transport_packets_received_total: mesh.stats.packetsReceived,
    kvorum_transport_bytes_sent_total: mesh.stats.bytesSent,
    kvorum_transport_bytes_received_total: mesh.stats.bytesReceived,
    kvorum_transport_messages_sent_total: mesh.stats.messagesSent,
    kvorum_transport_messages_received_total: mesh.stats.messagesReceived,
    kvorum_transport_messages_local_total: mesh.stats.messagesLocal,
    kvorum_transport_heartbeats_sent_total: mesh.stats.heartbeatsSent,
    kvorum_transport_heartbeats_received_total: mesh.stats.heartbeatsReceived,
    kvorum_transport_acks_sent_total: mesh.stats.acksSent,
    kvorum_transport_fragments_sent_total: mesh.stats.fragmentsSent,
    kvorum_transport_fragments_received_total: mesh.stats.fragmentsReceived,
    kvorum_transport_packets_reassembled_total: mesh.stats.packetsReassembled,
    kvorum_transport_window_stalls_total: mesh.stats.windowStalls,
    kvorum_transport_lost_on_disconnect_total: mesh.stats.lostOnDisconnect,
    kvorum_transport_no_responders_received_total: mesh.stats.noRespondersReceived,
    kvorum_transport_dropped_total: mesh.stats.dropped,
    kvorum_rpc_calls_total: rpc.stats.calls,
    kvorum_rpc_answered_total: rpc.stats.answered,
    kvorum_rpc_failed_total: rpc.stats.failed,
    kvorum_rpc_served_total: rpc.stats.served,
    kvorum_rpc_unknown_responses_total: rpc.stats.unknownResponses,
    kvorum_rpc_responses_lost_total: rpc.stats.responsesLost,
    kvorum_rpc_unserved_requests_total: rpc.stats.unservedRequests,
    kvorum_rpc_malformed_total: rpc.stats.malformed,
  };
}

type Keyspace = ApiType<"Keyspace">;

export function tokenValues({ services: { tokens } }: AssembledNode | AssembledRouter): MetricValues {
  return {
    kvorum_token_table_age_seconds: Math.round(tokens.ageMs) / 1000,
    kvorum_token_table_loaded: Number(tokens.table.version !== undefined),
    kvorum_token_table_version: tokens.table.version ?? 0,
    kvorum_token_table_tokens: tokens.table.tokens.length,
  };
}

function keyspaceValues(keyspaces: readonly Keyspace[]): MetricValues {
  const byName = (read: (keyspace: Keyspace) => number | undefined): Record<string, number> =>
    Object.fromEntries(
      keyspaces.flatMap((keyspace) => {
        const value = read(keyspace);
        return value === undefined ? [] : [[keyspace.name, value]];
      }),
    );
  return {
    kvorum_keyspace_bytes: byName(({ bytes = 0 }) => bytes),
    kvorum_keyspace_max_bytes: byName(({ max_bytes }) => max_bytes),
    kvorum_keyspace_history_bytes: byName(({ history_bytes }) => history_bytes),
    kvorum_keyspace_history_window_seconds: byName(({ history_window_ms: ms }) =>
      ms == null ? undefined : ms / 1000,
    ),
    kvorum_keyspace_history_fit_ratio: byName(
      ({ history_expected_ms: expectedMs, history_ms: keepMs = 0 }) =>
        expectedMs === undefined ? undefined : expectedMs / keepMs,
    ),
  };
}

export function nodeValues(node: AssembledNode, memoryBytes: number): MetricValues {
  const { host, shards, placement, services } = node;
  const { lockStats, historyStats } = shards;
  const { tiers, keyspaces } = placement;
  const followed = services.standby.gauges.contact?.archive;
  return {
    kvorum_raft_turns_total: host.stats.turns,
    kvorum_raft_synced_turns_total: host.stats.syncedTurns,
    kvorum_raft_entries_appended_total: host.stats.entriesAppended,
    kvorum_raft_entries_applied_total: host.stats.entriesApplied,
    kvorum_raft_commands_proposed_total: host.stats.commandsProposed,
    kvorum_raft_elections_won_total: host.stats.electionsWon,
    kvorum_raft_groups_paced: host.pacedGroups,
    kvorum_raft_snapshots_failed_total: host.stats.snapshotsFailed,
    kvorum_raft_snapshots_installed_total: host.stats.snapshotsInstalled,
    kvorum_raft_snapshot_bytes_sent_total: host.stats.snapshotBytesSent,
    kvorum_raft_snapshot_bytes_received_total: host.stats.snapshotBytesReceived,
    kvorum_raft_messages_to_unknown_total: host.stats.messagesToUnknown,
    kvorum_raft_messages_refused_total: host.stats.messagesRefused,
    kvorum_raft_groups: host.size.groups,
    kvorum_raft_groups_awake: host.size.awake,
    ...storageValues(node, memoryBytes),
    kvorum_disk_ailment: Object.fromEntries(
      diskConditions.map((kind) => [kind, host.ailment === kind ? 1 : 0]),
    ),
    kvorum_node_slow: host.slowness === undefined ? 0 : 1,
    kvorum_cpu_busy_ratio: node.cpu.busyShare,
    kvorum_expired_keys_total: shards.expiredKeys,
    kvorum_lock_waits_total: lockStats.waits,
    kvorum_lock_wait_seconds_total: lockStats.waitedMs / 1000,
    kvorum_lock_conflicts_total: lockStats.conflicts,
    kvorum_transactions_settled_total: lockStats.settled,
    kvorum_transaction_parts: lockStats.parts,
    kvorum_transaction_commit_records: lockStats.commitRecords,
    kvorum_idempotency_shortened_shards: shards.idempotencyReport.shortened,
    kvorum_idempotency_window_seconds: shards.idempotencyWindowMs / 1000,
    kvorum_shard_clock_ahead_seconds: shards.clocks.aheadMs / 1000,
    kvorum_history_bytes: historyStats.bytes,
    kvorum_history_window_seconds: historyStats.windowMs / 1000,
    kvorum_history_limited_shards: historyStats.limitedShards,
    kvorum_snapshots_open: shards.snapshotStats.open,
    kvorum_snapshot_pause_seconds: shards.snapshotStats.seconds,
    kvorum_snapshot_barriers_lapsed_total: shards.snapshotStats.lapsed,
    kvorum_shards_led: shards.ledShards().length,
    kvorum_tier_reads_total: shards.readCounts,
    kvorum_node_cold: placement.tier === "cold" ? 1 : 0,
    kvorum_tier_bytes: {
      hot: tiers?.hot.bytes ?? 0,
      warm: tiers?.warm.bytes ?? 0,
      cold: tiers?.cold.bytes ?? 0,
    },
    kvorum_tier_misplaced_replicas: tiers?.misplaced_replicas ?? 0,
    ...keyspaceValues(keyspaces),
    kvorum_closed: Number(services.standby.gauges.isClosed),
    ...scrubValues(placement.scrubs),
    ...archiveValues(placement.archives),
    kvorum_standby: Number(services.standby.gauges.isStandby),
    kvorum_standby_loading: Number(services.standby.gauges.isLoading),
    kvorum_standby_contact_age_seconds: (followed?.read_age_ms ?? 0) / 1000,
    kvorum_standby_archive_end_timestamp_seconds: (followed?.end ?? 0) / 1e6,
    kvorum_placement_leader: placement.leads ? 1 : 0,
    kvorum_placement_member: host.view(placementGroup) === undefined ? 0 : 1,
  };
}

function storageValues({ disk, engine }: AssembledNode, memoryBytes: number): MetricValues {
  const caches = Object.entries(engine.caches.usage());
  const pressure = pressureOf(engine);
  const indexes = engine.caches.indexMemory();
  const { garbageBytes, compactions } = engine.maintenance.reclamation();
  const byCache = (field: keyof CacheUsage): Record<string, number> =>
    Object.fromEntries(caches.map(([cache, usage]) => [cache, usage[field]]));
  const { freeBytes, totalBytes, marginBytes } = engine.diskSpace();
  return {
    kvorum_storage_syncs_total: engine.syncs,
    kvorum_storage_background_reads_total: engine.fetches.reads.background,
    kvorum_storage_blocking_reads_total: engine.fetches.reads.blocking,
    kvorum_storage_sync_p99_seconds: engine.syncP99Ms / 1000,
    kvorum_storage_free_bytes: freeBytes,
    kvorum_storage_low_space_bytes: lowSpaceThresholdBytes(totalBytes, marginBytes),
    kvorum_memory_budget_bytes: memoryBytes,
    kvorum_memory_index_bytes: indexes?.usedBytes ?? 0,
    kvorum_memory_index_limit_bytes: indexes?.limitBytes ?? 0,
    kvorum_cache_hits_total: byCache("hits"),
    kvorum_cache_misses_total: byCache("misses"),
    kvorum_cache_used_bytes: byCache("usedBytes"),
    kvorum_cache_capacity_bytes: byCache("capacityBytes"),
    kvorum_storage_disk_bytes: disk.usage,
    kvorum_storage_reclaimable_bytes: garbageBytes,
    kvorum_storage_compactions_total: compactions,
    kvorum_storage_debt_ratio: pressure.debtShare,
    kvorum_storage_pending_compaction_bytes: pressure.pendingBytes,
    kvorum_storage_level0_files: pressure.level0Files,
    kvorum_storage_backlog_bytes: pressure.backlogBytes,
  };
}

function scrubValues(summary: ApiType<"ScrubSummary"> | undefined): MetricValues {
  return {
    kvorum_scrub_oldest_age_seconds: (summary?.oldest_age_ms ?? 0) / 1000,
    kvorum_scrub_unchecked_shards: summary?.unchecked ?? 0,
    kvorum_scrub_overdue_shards: summary?.overdue ?? 0,
    kvorum_scrub_mismatched_shards: summary?.mismatch ?? 0,
  };
}

type Archive = ApiType<"Archive">;

function archiveValues(archives: readonly Archive[]): MetricValues {
  const each = (read: (archive: Archive) => number, some = archives): Record<string, number> =>
    Object.fromEntries(some.map((archive) => [archive.id, read(archive)]));
  const checked = archives.filter((archive) => archive.check_age_ms !== undefined);
  return {
    kvorum_archive_ok: each(({ state }) => Number(state === "ok")),
    kvorum_archive_contact_age_seconds: each((archive) => archive.contact_age_ms / 1000),
    kvorum_archive_check_age_seconds: each((archive) => (archive.check_age_ms ?? 0) / 1000, checked),
    kvorum_archive_first_timestamp_seconds: each(({ restorable }) => (restorable?.from ?? 0) / 1e6),
    kvorum_archive_last_timestamp_seconds: each(({ restorable }) => (restorable?.to ?? 0) / 1e6),
    kvorum_archive_gaps: each((archive) => archive.gap_count),
    kvorum_archive_gap_seconds: each((archive) => archive.gap_ms / 1000),
    kvorum_archive_loss_timestamp_seconds: each(({ loss }) => (loss?.time ?? 0) / 1e6),
    kvorum_archive_partial: each(({ keyspace }) => Number(keyspace !== undefined)),
  };
}
