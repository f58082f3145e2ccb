# Prometheus alert rules for Kvorum. The name of the scrape job must contain "kvorum".
# The runbook is docs/guides/monitoring.md, and the tests are in alerts.test.yml.
groups:
  - name: kvorum-availability
    rules:
      - alert: KvorumDown
        expr: absent(up{job=~".*kvorum.*"} == 1 unless on (job, instance) kvorum_backup_active)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No Kvorum node can be scraped."
          runbook: docs/guides/monitoring.md#kvorumdown
      - alert: KvorumNoQuorum
        expr: max by (job, namespace) (kvorum_placement_leader{job=~".*kvorum.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Placement has no leader."
          runbook: docs/guides/monitoring.md#kvorumnoquorum
      - alert: KvorumShardsLeaderless
        expr: max by (job, namespace) (kvorum_cluster_shards{job=~".*kvorum.*", state="leaderless"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Some shards have no leader, so their keys are unavailable."
          runbook: docs/guides/monitoring.md#kvorumshardsleaderless
      - alert: KvorumNodeUnreachable
        expr: up{job=~".*kvorum.*"} == 0
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
          runbook: docs/guides/monitoring.md#kvorumnodeunreachable
      - alert: KvorumNodeMissing
        expr: sum by (job, namespace) (kvorum_cluster_nodes{job=~".*kvorum.*", state=~"suspect|down"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has missed a node for ten minutes."
          runbook: docs/guides/monitoring.md#kvorumnodemissing
      - alert: KvorumNodeNotReady
        expr: kvorum_node_ready{job=~".*kvorum.*"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs but is not ready."
          runbook: docs/guides/monitoring.md#kvorumnodenotready
      - alert: KvorumNodeRestarting
        expr: resets(kvorum_process_uptime_seconds{job=~".*kvorum.*"}[30m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted three times in 30 minutes."
          runbook: docs/guides/monitoring.md#kvorumnoderestarting
  - name: kvorum-replication
    rules:
      - alert: KvorumShardsUnderReplicated
        expr: max by (job, namespace) (kvorum_cluster_shards{job=~".*kvorum.*", state="under_replicated"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Some shards have lacked a replica for 15 minutes."
          runbook: docs/guides/monitoring.md#kvorumshardsunderreplicated
      - alert: KvorumNoFaultTolerance
        expr: max by (job, namespace) (kvorum_cluster_can_lose_nodes{job=~".*kvorum.*"}) == 0
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "The failure of one more node would make data unavailable."
          runbook: docs/guides/monitoring.md#kvorumnofaulttolerance
      - alert: KvorumDependsOnOneDomain
        expr: >-
          max by (job, namespace, domain) (kvorum_cluster_survives_loss{job=~".*kvorum.*"}) == 0
          unless on (job, namespace) kvorum_cluster_can_lose_nodes{job=~".*kvorum.*"} == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The loss of one {{ $labels.domain }} would cost a shard or placement its quorum."
          runbook: docs/guides/monitoring.md#kvorumdependsononedomain
      - alert: KvorumNodeLeftDrained
        expr: max by (job, namespace) (kvorum_cluster_nodes{job=~".*kvorum.*", state="draining"}) > 0
        for: 2h
        labels: { severity: warning }
        annotations:
          summary: "A node has been drained for two hours."
          runbook: docs/guides/monitoring.md#kvorumnodeleftdrained
      - alert: KvorumFrequentElections
        expr: increase(kvorum_raft_elections_won_total{job=~".*kvorum.*"}[15m]) > 3 * kvorum_raft_groups{job=~".*kvorum.*"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Leaders on {{ $labels.instance }} keep changing."
          runbook: docs/guides/monitoring.md#kvorumfrequentelections
      - alert: KvorumReplicasInWrongTier
        expr: max by (job, namespace) (kvorum_tier_misplaced_replicas{job=~".*kvorum.*"}) > 0
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "Some replicas have been outside their tier for six hours."
          runbook: docs/guides/monitoring.md#kvorumreplicasinwrongtier
      - alert: KvorumReplicasDiffer
        expr: max by (job, namespace) (kvorum_scrub_mismatched_shards{job=~".*kvorum.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A scrub has found replicas of a shard that differ.
          runbook: docs/guides/monitoring.md#kvorumreplicasdiffer
      - alert: KvorumScrubOverdue
        expr: max by (job, namespace) (kvorum_scrub_overdue_shards{job=~".*kvorum.*"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: Some shards have had no full check for twice the scrub interval.
          runbook: docs/guides/monitoring.md#kvorumscruboverdue
      - alert: KvorumShardClockAhead
        expr: max by (job, namespace) (kvorum_shard_clock_ahead_seconds{job=~".*kvorum.*"}) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A shard's clock is ahead: reads, undos and restores at a wall-clock time miss its later writes."
          runbook: docs/guides/monitoring.md#kvorumshardclockahead
      - alert: KvorumSystemClockWrong
        expr: abs(kvorum_system_clock_error_seconds{job=~".*kvorum.*"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} ignores its system clock, which most nodes do not confirm."
          runbook: docs/guides/monitoring.md#kvorumsystemclockwrong
      - alert: KvorumTokensStale
        expr: kvorum_token_table_age_seconds{job=~".*kvorum.*"} > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} may not know of changes to stored tokens."
          runbook: docs/guides/monitoring.md#kvorumtokensstale
      - alert: KvorumStandbyLagging
        expr: max by (job, namespace) (kvorum_standby_lag_seconds{job=~".*kvorum.*"}) > 60
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The standby is more than a minute behind its source."
          runbook: docs/guides/monitoring.md#kvorumstandbylagging
      - alert: KvorumStandbyLoading
        expr: max by (job, namespace) (kvorum_standby_loading{job=~".*kvorum.*"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The standby is loading, and cannot be promoted."
          runbook: docs/guides/monitoring.md#kvorumstandbyloading
      - alert: KvorumClosed
        expr: max by (job, namespace) (kvorum_closed{job=~".*kvorum.*"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The cluster is closed, and serves no client."
          runbook: docs/guides/monitoring.md#kvorumclosed
      - alert: KvorumKeyspaceNearlyFull
        expr: |
          max by (job, namespace, keyspace) (
            kvorum_keyspace_bytes{job=~".*kvorum.*"} / kvorum_keyspace_max_bytes{job=~".*kvorum.*"}) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The keyspace {{ $labels.keyspace }} has over 90 % of its size limit."
          runbook: docs/guides/monitoring.md#kvorumkeyspacenearlyfull
      # The rate is that of a few minutes, so a bulk load or a mass deletion leaves it before the alert fires.
      - alert: KvorumHistoryWillNotFit
        expr: min by (job, namespace, keyspace) (kvorum_keyspace_history_fit_ratio{job=~".*kvorum.*"}) < 1
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "At this rate of writes, the key history of {{ $labels.keyspace }} will not fit."
          runbook: docs/guides/monitoring.md#kvorumhistorywillnotfit
  - name: kvorum-requests
    rules:
      - alert: KvorumRequestsFailing
        expr: |
          (rate(kvorum_router_unavailable_total{job=~".*kvorum.*"}[5m])
            + rate(kvorum_router_timeouts_total{job=~".*kvorum.*"}[5m]))
          > 0.01 * (rate(kvorum_router_reads_total{job=~".*kvorum.*"}[5m])
            + rate(kvorum_router_writes_total{job=~".*kvorum.*"}[5m])
            + rate(kvorum_router_scans_total{job=~".*kvorum.*"}[5m])
            + rate(kvorum_router_admin_total{job=~".*kvorum.*"}[5m]))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Over 1 % of the requests through {{ $labels.instance }} time out or find no replica."
          runbook: docs/guides/monitoring.md#kvorumrequestsfailing
      - alert: KvorumOverloaded
        expr: rate(kvorum_router_too_busy_total{job=~".*kvorum.*"}[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects requests as too busy."
          runbook: docs/guides/monitoring.md#kvorumoverloaded
      - alert: KvorumSlowRequests
        expr: histogram_quantile(0.99, rate(kvorum_http_request_duration_seconds_bucket{job=~".*kvorum.*", resource="key"}[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Over 1 % of the key requests to {{ $labels.instance }} take more than 500 ms."
          runbook: docs/guides/monitoring.md#kvorumslowrequests
      - alert: KvorumConnectionsRejected
        expr: increase(kvorum_connections_rejected_total{job=~".*kvorum.*"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has too many connections, and rejects new ones."
          runbook: docs/guides/monitoring.md#kvorumconnectionsrejected
      - alert: KvorumUnexpectedExceptions
        expr: increase(kvorum_process_exceptions_total{job=~".*kvorum.*"}[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has caught an unexpected exception in its {{ $labels.layer }} layer."
          runbook: docs/guides/monitoring.md#kvorumunexpectedexceptions
  - name: kvorum-storage
    rules:
      - alert: KvorumStoreDamaged
        expr: kvorum_storage_damaged{job=~".*kvorum.*"} == 1 or increase(kvorum_storage_resets_total{job=~".*kvorum.*"}[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A checksum has failed on the disk of {{ $labels.instance }}."
          runbook: docs/guides/monitoring.md#kvorumstoredamaged
      - alert: KvorumDiskFull
        expr: kvorum_disk_ailment{job=~".*kvorum.*", kind="no_space"} == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full."
          runbook: docs/guides/monitoring.md#kvorumdiskfull
      - alert: KvorumDiskLow
        expr: kvorum_disk_ailment{job=~".*kvorum.*", kind="low_space"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          runbook: docs/guides/monitoring.md#kvorumdisklow
      - alert: KvorumDiskFilling
        expr: |
          predict_linear(kvorum_storage_free_bytes{job=~".*kvorum.*"}[6h], 86400)
          < (kvorum_storage_low_space_bytes{job=~".*kvorum.*"} or 0 * kvorum_storage_free_bytes{job=~".*kvorum.*"})
          and kvorum_process_uptime_seconds{job=~".*kvorum.*"} > 3600
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day."
          runbook: docs/guides/monitoring.md#kvorumdiskfilling
      - alert: KvorumSpaceNotReclaimed
        expr: kvorum_storage_reclaimable_bytes{job=~".*kvorum.*"} > kvorum_storage_free_bytes{job=~".*kvorum.*"}
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds more deleted data than it has free space."
          runbook: docs/guides/monitoring.md#kvorumspacenotreclaimed
      - alert: KvorumSlowDisk
        expr: kvorum_disk_ailment{job=~".*kvorum.*", kind="slow_disk"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} writes much more slowly than the others."
          runbook: docs/guides/monitoring.md#kvorumslowdisk
      - alert: KvorumSlowNode
        expr: kvorum_node_slow{job=~".*kvorum.*"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} responds much more slowly than the other nodes."
          runbook: docs/guides/monitoring.md#kvorumslownode
      - alert: KvorumWritesThrottled
        expr: avg_over_time(kvorum_storage_debt_ratio{job=~".*kvorum.*"}[5m]) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Compactions on {{ $labels.instance }} cannot keep up, so writes are slowed."
          runbook: docs/guides/monitoring.md#kvorumwritesthrottled
      - alert: KvorumCacheTooSmall
        expr: |
          rate(kvorum_cache_misses_total{job=~".*kvorum.*", cache="block"}[15m]) > 1000
          and rate(kvorum_cache_misses_total{job=~".*kvorum.*", cache="block"}[15m]) > rate(kvorum_cache_hits_total{job=~".*kvorum.*", cache="block"}[15m])
        for: 1h
        labels: { severity: info }
        annotations:
          summary: "Most block reads of {{ $labels.instance }} miss its cache."
          runbook: docs/guides/monitoring.md#kvorumcachetoosmall
      - alert: KvorumIndexesOutgrowMemory
        expr: |
          kvorum_memory_index_bytes{job=~".*kvorum.*"} > 0.8 * kvorum_memory_index_limit_bytes{job=~".*kvorum.*"}
          or (
            kvorum_memory_index_bytes{job=~".*kvorum.*"} > 0.4 * kvorum_memory_index_limit_bytes{job=~".*kvorum.*"}
            and predict_linear(kvorum_memory_index_bytes{job=~".*kvorum.*"}[1h], 6 * 3600) > kvorum_memory_index_limit_bytes{job=~".*kvorum.*"}
            and kvorum_process_uptime_seconds{job=~".*kvorum.*"} > 3600
          )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The indexes of {{ $labels.instance }} are about to exceed its memory budget."
          runbook: docs/guides/monitoring.md#kvorumindexesoutgrowmemory
  - name: kvorum-certificates
    rules:
      - alert: KvorumCertificateExpiring
        expr: kvorum_certificate_expiry_timestamp_seconds{job=~".*kvorum.*"} - time() < 30 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.file }} of {{ $labels.instance }} expires within 30 days."
          runbook: docs/guides/monitoring.md#kvorumcertificateexpiring
  - name: kvorum-backup
    rules:
      - alert: KvorumBackupLagging
        expr: kvorum_backup_lag_seconds{job=~".*kvorum.*"} > 120
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The archive of {{ $labels.instance }} lacks the writes of more than two minutes."
          runbook: docs/guides/monitoring.md#kvorumbackuplagging
      - alert: KvorumBackupMissing
        expr: |
          count by (job, namespace) (last_over_time(kvorum_backup_active{job=~".*kvorum.*"}[7d]))
          unless count by (job, namespace) (kvorum_backup_active{job=~".*kvorum.*"})
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "The continuous backup cannot be scraped."
          runbook: docs/guides/monitoring.md#kvorumbackupmissing
      - alert: KvorumBackupLacksTokens
        expr: kvorum_backup_lacks_tokens{job=~".*kvorum.*"} == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The archive of {{ $labels.instance }} lacks the stored tokens."
          runbook: docs/guides/monitoring.md#kvorumbackuplackstokens
      - alert: KvorumArchiverSilent
        expr: max by (job, namespace, archive) (kvorum_archive_contact_age_seconds{job=~".*kvorum.*"}) > 60
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The archiver of {{ $labels.archive }} has stopped reporting."
          runbook: docs/guides/monitoring.md#kvorumarchiversilent
      - alert: KvorumArchiveNotRestorable
        expr: |
          max by (job, namespace, archive) (kvorum_archive_ok{job=~".*kvorum.*"}) == 0
          and max by (job, namespace, archive) (kvorum_archive_contact_age_seconds{job=~".*kvorum.*"}) <= 60
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The archive {{ $labels.archive }} has no recent state that is checked and restorable."
          runbook: docs/guides/monitoring.md#kvorumarchivenotrestorable
      - alert: KvorumArchiveDamaged
        expr: |
          time() - (max by (job, namespace, archive) (kvorum_archive_loss_timestamp_seconds{job=~".*kvorum.*"}) > 0)
          < 86400
        labels: { severity: warning }
        annotations:
          summary: "The archive {{ $labels.archive }} has lost an object within the last day."
          runbook: docs/guides/monitoring.md#kvorumarchivedamaged
      - alert: KvorumArchiveGap
        expr: |
          max by (job, namespace, archive) (kvorum_archive_gap_seconds{job=~".*kvorum.*"})
          - max by (job, namespace, archive) (kvorum_archive_gap_seconds{job=~".*kvorum.*"} offset 1h) > 60
        labels: { severity: warning }
        annotations:
          summary: "The gaps of archive {{ $labels.archive }} have grown by over a minute within an hour."
          runbook: docs/guides/monitoring.md#kvorumarchivegap
      - alert: KvorumReplayerSilent
        expr: |
          max by (job, namespace) (kvorum_standby_contact_age_seconds{job=~".*kvorum.*"}) > 60
          unless max by (job, namespace) (kvorum_standby_loading{job=~".*kvorum.*"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The standby does not know where its archive ends."
          runbook: docs/guides/monitoring.md#kvorumreplayersilent
