# promtool test rules deploy/monitoring/alerts.test.yml
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - series: up{job="kvorum", instance="a"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: KvorumDown, eval_time: 10m }
      - alertname: KvorumDown
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No Kvorum node can be scraped.
              runbook: docs/guides/monitoring.md#kvorumdown

  - interval: 1m
    input_series:
      - series: kvorum_placement_leader{job="kvorum", instance="a"}
        values: 1x10 0x20
      - series: kvorum_placement_leader{job="kvorum", instance="b"}
        values: 0x30
    alert_rule_test:
      - { alertname: KvorumNoQuorum, eval_time: 10m }
      - alertname: KvorumNoQuorum
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: Placement has no leader.
              runbook: docs/guides/monitoring.md#kvorumnoquorum

  - interval: 1m
    input_series:
      - series: kvorum_cluster_shards{job="kvorum", instance="a", state="leaderless"}
        values: 0x10 2x20
      - series: kvorum_cluster_shards{job="kvorum", instance="a", state="healthy"}
        values: 16x30
    alert_rule_test:
      - { alertname: KvorumShardsLeaderless, eval_time: 10m }
      - alertname: KvorumShardsLeaderless
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: Some shards have no leader, so their keys are unavailable.
              runbook: docs/guides/monitoring.md#kvorumshardsleaderless

  - interval: 1m
    input_series:
      - series: up{job="kvorum", instance="a"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: KvorumNodeUnreachable, eval_time: 12m }
      - alertname: KvorumNodeUnreachable
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a cannot be scraped.
              runbook: docs/guides/monitoring.md#kvorumnodeunreachable

  - interval: 1m
    input_series:
      - series: kvorum_cluster_nodes{job="kvorum", instance="a", state="suspect"}
        values: 0x10 1x4 0x20
      - series: kvorum_cluster_nodes{job="kvorum", instance="a", state="down"}
        values: 0x15 1x20
    alert_rule_test:
      - { alertname: KvorumNodeMissing, eval_time: 19m }
      - alertname: KvorumNodeMissing
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The cluster has missed a node for ten minutes.
              runbook: docs/guides/monitoring.md#kvorumnodemissing

  - interval: 1m
    input_series:
      - series: kvorum_node_ready{job="kvorum", instance="a"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: KvorumNodeNotReady, eval_time: 14m }
      - alertname: KvorumNodeNotReady
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a runs but is not ready.
              runbook: docs/guides/monitoring.md#kvorumnodenotready

  - interval: 1m
    input_series:
      - series: kvorum_process_uptime_seconds{job="kvorum", instance="a"}
        values: 100 160 5 65 5 65 5 65
    alert_rule_test:
      - { alertname: KvorumNodeRestarting, eval_time: 5m }
      - alertname: KvorumNodeRestarting
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a has restarted three times in 30 minutes.
              runbook: docs/guides/monitoring.md#kvorumnoderestarting

  - interval: 1m
    input_series:
      - series: kvorum_cluster_shards{job="kvorum", instance="a", state="under_replicated"}
        values: 0x10 4x30
    alert_rule_test:
      - { alertname: KvorumShardsUnderReplicated, eval_time: 24m }
      - alertname: KvorumShardsUnderReplicated
        eval_time: 27m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: Some shards have lacked a replica for 15 minutes.
              runbook: docs/guides/monitoring.md#kvorumshardsunderreplicated

  - interval: 1m
    input_series:
      - series: kvorum_cluster_can_lose_nodes{job="kvorum", instance="a"}
        values: 1x10 0x40
    alert_rule_test:
      - { alertname: KvorumNoFaultTolerance, eval_time: 39m }
      - alertname: KvorumNoFaultTolerance
        eval_time: 42m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: The failure of one more node would make data unavailable.
              runbook: docs/guides/monitoring.md#kvorumnofaulttolerance

  - interval: 1m
    input_series:
      - series: kvorum_cluster_survives_loss{job="kvorum", instance="a", domain="zone"}
        values: 1x10 0x50
      - series: kvorum_cluster_survives_loss{job="kvorum", instance="a", domain="host"}
        values: 1x60
      - series: kvorum_cluster_can_lose_nodes{job="kvorum", instance="a"}
        values: 1x50 0x10
    alert_rule_test:
      - { alertname: KvorumDependsOnOneDomain, eval_time: 39m }
      - alertname: KvorumDependsOnOneDomain
        eval_time: 42m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, domain: zone }
            exp_annotations:
              summary: The loss of one zone would cost a shard or placement its quorum.
              runbook: docs/guides/monitoring.md#kvorumdependsononedomain
      - { alertname: KvorumDependsOnOneDomain, eval_time: 55m }

  - interval: 1m
    input_series:
      - series: kvorum_cluster_nodes{job="kvorum", instance="a", state="draining"}
        values: 0x10 1x130
    alert_rule_test:
      - { alertname: KvorumNodeLeftDrained, eval_time: 2h }
      - alertname: KvorumNodeLeftDrained
        eval_time: 135m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: A node has been drained for two hours.
              runbook: docs/guides/monitoring.md#kvorumnodeleftdrained

  - interval: 1m
    input_series:
      - series: kvorum_raft_elections_won_total{job="kvorum", instance="a"}
        values: 0+1x20 40+20x30
      - series: kvorum_raft_groups{job="kvorum", instance="a"}
        values: 17x50
    alert_rule_test:
      - { alertname: KvorumFrequentElections, eval_time: 20m }
      - alertname: KvorumFrequentElections
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: Leaders on a keep changing.
              runbook: docs/guides/monitoring.md#kvorumfrequentelections

  - interval: 1m
    input_series:
      - series: kvorum_tier_misplaced_replicas{job="kvorum", instance="a"}
        values: 0x10 3x380
    alert_rule_test:
      - { alertname: KvorumReplicasInWrongTier, eval_time: 6h }
      - alertname: KvorumReplicasInWrongTier
        eval_time: 380m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: Some replicas have been outside their tier for six hours.
              runbook: docs/guides/monitoring.md#kvorumreplicasinwrongtier

  - interval: 1m
    input_series:
      - series: kvorum_scrub_mismatched_shards{job="kvorum", instance="a"}
        values: 0 1x80
    alert_rule_test:
      - { alertname: KvorumReplicasDiffer, eval_time: 0m }
      - alertname: KvorumReplicasDiffer
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: A scrub has found replicas of a shard that differ.
              runbook: docs/guides/monitoring.md#kvorumreplicasdiffer

  - interval: 1m
    input_series:
      - series: kvorum_scrub_overdue_shards{job="kvorum", instance="a"}
        values: 0 1x80
    alert_rule_test:
      - { alertname: KvorumScrubOverdue, eval_time: 30m }
      - alertname: KvorumScrubOverdue
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: Some shards have had no full check for twice the scrub interval.
              runbook: docs/guides/monitoring.md#kvorumscruboverdue

  - interval: 1m
    input_series:
      - series: kvorum_shard_clock_ahead_seconds{job="kvorum", instance="a"}
        values: 0x10 28800-60x20
      - series: kvorum_system_clock_error_seconds{job="kvorum", instance="a"}
        values: 0x10 -3600x10 0x10
    alert_rule_test:
      - { alertname: KvorumShardClockAhead, eval_time: 10m }
      - alertname: KvorumShardClockAhead
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: "A shard's clock is ahead: reads, undos and restores at a wall-clock time miss its later writes."
              runbook: docs/guides/monitoring.md#kvorumshardclockahead
      - alertname: KvorumSystemClockWrong
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a ignores its system clock, which most nodes do not confirm.
              runbook: docs/guides/monitoring.md#kvorumsystemclockwrong
      - { alertname: KvorumSystemClockWrong, eval_time: 30m }

  - interval: 1m
    input_series:
      - series: kvorum_token_table_age_seconds{job="kvorum", instance="a"}
        values: 1x10 61+60x10
    alert_rule_test:
      - { alertname: KvorumTokensStale, eval_time: 10m }
      - alertname: KvorumTokensStale
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a may not know of changes to stored tokens.
              runbook: docs/guides/monitoring.md#kvorumtokensstale

  - interval: 1m
    input_series:
      - series: kvorum_standby_lag_seconds{job="kvorum", instance="a"}
        values: 1x10 61+60x30
      - series: kvorum_standby_loading{job="kvorum", instance="a"}
        values: 0x10 1x30
    alert_rule_test:
      - { alertname: KvorumStandbyLagging, eval_time: 10m }
      - alertname: KvorumStandbyLagging
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The standby is more than a minute behind its source.
              runbook: docs/guides/monitoring.md#kvorumstandbylagging
      - { alertname: KvorumStandbyLoading, eval_time: 20m }
      - alertname: KvorumStandbyLoading
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The standby is loading, and cannot be promoted.
              runbook: docs/guides/monitoring.md#kvorumstandbyloading

  - interval: 1m
    input_series:
      - series: kvorum_closed{job="kvorum", instance="a"}
        values: 1x10 0x10
    alert_rule_test:
      - alertname: KvorumClosed
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum }
            exp_annotations:
              summary: The cluster is closed, and serves no client.
              runbook: docs/guides/monitoring.md#kvorumclosed
      - { alertname: KvorumClosed, eval_time: 12m }

  - interval: 1m
    input_series:
      - series: kvorum_keyspace_bytes{job="kvorum", instance="a", keyspace="users"}
        values: 800x10 950x10
      - series: kvorum_keyspace_max_bytes{job="kvorum", instance="a", keyspace="users"}
        values: 1000x21
      - series: kvorum_keyspace_bytes{job="kvorum", instance="a", keyspace="default"}
        values: 5000x21
    alert_rule_test:
      - { alertname: KvorumKeyspaceNearlyFull, eval_time: 14m }
      - alertname: KvorumKeyspaceNearlyFull
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, keyspace: users }
            exp_annotations:
              summary: The keyspace users has over 90 % of its size limit.
              runbook: docs/guides/monitoring.md#kvorumkeyspacenearlyfull

  - interval: 1m
    input_series:
      - series: kvorum_keyspace_history_fit_ratio{job="kvorum", instance="a", keyspace="sessions"}
        values: 1x5 0.2x40
      - series: kvorum_keyspace_history_fit_ratio{job="kvorum", instance="a", keyspace="loaded"}
        values: 1x5 0.2x20 1x20
    alert_rule_test:
      - { alertname: KvorumHistoryWillNotFit, eval_time: 30m }
      - alertname: KvorumHistoryWillNotFit
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, keyspace: sessions }
            exp_annotations:
              summary: At this rate of writes, the key history of sessions will not fit.
              runbook: docs/guides/monitoring.md#kvorumhistorywillnotfit

  - interval: 1m
    input_series:
      - series: kvorum_router_unavailable_total{job="kvorum", instance="a"}
        values: 0+1x40
      - series: kvorum_router_timeouts_total{job="kvorum", instance="a"}
        values: 0x15 100+100x25
      - series: kvorum_router_reads_total{job="kvorum", instance="a"}
        values: 0+500x40
      - series: kvorum_router_writes_total{job="kvorum", instance="a"}
        values: 0+500x40
      - series: kvorum_router_scans_total{job="kvorum", instance="a"}
        values: 0x40
      - series: kvorum_router_admin_total{job="kvorum", instance="a"}
        values: 0x40
    alert_rule_test:
      - { alertname: KvorumRequestsFailing, eval_time: 15m }
      - alertname: KvorumRequestsFailing
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: a }
            exp_annotations:
              summary: Over 1 % of the requests through a time out or find no replica.
              runbook: docs/guides/monitoring.md#kvorumrequestsfailing

  - interval: 1m
    input_series:
      - series: kvorum_router_too_busy_total{job="kvorum", instance="a"}
        values: 0+6x15 690+600x25
    alert_rule_test:
      - { alertname: KvorumOverloaded, eval_time: 15m }
      - alertname: KvorumOverloaded
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a rejects requests as too busy.
              runbook: docs/guides/monitoring.md#kvorumoverloaded

  - interval: 1m
    input_series:
      - series: kvorum_http_request_duration_seconds_bucket{job="kvorum", instance="a", resource="key", le="0.5"}
        values: 0+100x15 1590+90x25
      - series: kvorum_http_request_duration_seconds_bucket{job="kvorum", instance="a", resource="key", le="1"}
        values: 0+100x41
      - series: kvorum_http_request_duration_seconds_bucket{job="kvorum", instance="a", resource="key", le="+Inf"}
        values: 0+100x41
    alert_rule_test:
      - { alertname: KvorumSlowRequests, eval_time: 15m }
      - alertname: KvorumSlowRequests
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a, resource: key }
            exp_annotations:
              summary: Over 1 % of the key requests to a take more than 500 ms.
              runbook: docs/guides/monitoring.md#kvorumslowrequests

  - interval: 1m
    input_series:
      - series: kvorum_connections_rejected_total{job="kvorum", instance="a"}
        values: 5x20 6x5
    alert_rule_test:
      - { alertname: KvorumConnectionsRejected, eval_time: 15m }
      - alertname: KvorumConnectionsRejected
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a has too many connections, and rejects new ones.
              runbook: docs/guides/monitoring.md#kvorumconnectionsrejected

  - interval: 1m
    input_series:
      - series: kvorum_process_exceptions_total{job="kvorum", instance="a", layer="rpc"}
        values: 5x20 6x5
    alert_rule_test:
      - { alertname: KvorumUnexpectedExceptions, eval_time: 15m }
      - alertname: KvorumUnexpectedExceptions
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a, layer: rpc }
            exp_annotations:
              summary: a has caught an unexpected exception in its rpc layer.
              runbook: docs/guides/monitoring.md#kvorumunexpectedexceptions

  - interval: 1m
    input_series:
      - series: kvorum_storage_resets_total{job="kvorum", instance="a"}
        values: 0x10 1x80
    alert_rule_test:
      - { alertname: KvorumStoreDamaged, eval_time: 80m }
      - alertname: KvorumStoreDamaged
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: A checksum has failed on the disk of a.
              runbook: docs/guides/monitoring.md#kvorumstoredamaged

  - interval: 1m
    input_series:
      - series: kvorum_disk_ailment{job="kvorum", instance="a", kind="no_space"}
        values: 0x10 1x20
    alert_rule_test:
      - { alertname: KvorumDiskFull, eval_time: 10m }
      - alertname: KvorumDiskFull
        eval_time: 13m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, instance: a, kind: no_space }
            exp_annotations:
              summary: The disk of a is full.
              runbook: docs/guides/monitoring.md#kvorumdiskfull

  - interval: 1m
    input_series:
      - series: kvorum_disk_ailment{job="kvorum", instance="a", kind="low_space"}
        values: 0x10 1x20
    alert_rule_test:
      - { alertname: KvorumDiskLow, eval_time: 14m }
      - alertname: KvorumDiskLow
        eval_time: 17m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a, kind: low_space }
            exp_annotations:
              summary: The disk of a is nearly full.
              runbook: docs/guides/monitoring.md#kvorumdisklow

  - interval: 1m
    input_series:
      - series: kvorum_storage_free_bytes{job="kvorum", instance="a"}
        values: 100000x120 99800-200x300
      - series: kvorum_process_uptime_seconds{job="kvorum", instance="a"}
        values: 0+60x421
    alert_rule_test:
      - { alertname: KvorumDiskFilling, eval_time: 2h }
      - alertname: KvorumDiskFilling
        eval_time: 6h
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: The disk of a will be full within a day.
              runbook: docs/guides/monitoring.md#kvorumdiskfilling

  - interval: 1m
    input_series:
      - series: kvorum_storage_free_bytes{job="kvorum", instance="a"}
        values: 100000-10x200
      - series: kvorum_storage_low_space_bytes{job="kvorum", instance="a"}
        values: 90000x200
      - series: kvorum_process_uptime_seconds{job="kvorum", instance="a"}
        values: 0+60x200
    alert_rule_test:
      - alertname: KvorumDiskFilling
        eval_time: 3h
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: The disk of a will be full within a day.
              runbook: docs/guides/monitoring.md#kvorumdiskfilling

  - interval: 1m
    input_series:
      - series: kvorum_storage_reclaimable_bytes{job="kvorum", instance="a"}
        values: 10x10 900x80
      - series: kvorum_storage_free_bytes{job="kvorum", instance="a"}
        values: 500x91
    alert_rule_test:
      - { alertname: KvorumSpaceNotReclaimed, eval_time: 1h }
      - alertname: KvorumSpaceNotReclaimed
        eval_time: 75m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a holds more deleted data than it has free space.
              runbook: docs/guides/monitoring.md#kvorumspacenotreclaimed

  - interval: 1m
    input_series:
      - series: kvorum_disk_ailment{job="kvorum", instance="a", kind="slow_disk"}
        values: 0x10 1x20
    alert_rule_test:
      - { alertname: KvorumSlowDisk, eval_time: 19m }
      - alertname: KvorumSlowDisk
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a, kind: slow_disk }
            exp_annotations:
              summary: The disk of a writes much more slowly than the others.
              runbook: docs/guides/monitoring.md#kvorumslowdisk

  - interval: 1m
    input_series:
      - series: kvorum_node_slow{job="kvorum", instance="a"}
        values: 0x10 1x20
    alert_rule_test:
      - { alertname: KvorumSlowNode, eval_time: 19m }
      - alertname: KvorumSlowNode
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: a responds much more slowly than the other nodes.
              runbook: docs/guides/monitoring.md#kvorumslownode

  - interval: 1m
    input_series:
      - series: kvorum_storage_debt_ratio{job="kvorum", instance="a"}
        values: 0.1x20 0.6x20
    alert_rule_test:
      - { alertname: KvorumWritesThrottled, eval_time: 25m }
      - alertname: KvorumWritesThrottled
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: Compactions on a cannot keep up, so writes are slowed.
              runbook: docs/guides/monitoring.md#kvorumwritesthrottled

  - interval: 1m
    input_series:
      - series: kvorum_cache_misses_total{job="kvorum", instance="a", cache="block"}
        values: 0+120000x200
      - series: kvorum_cache_hits_total{job="kvorum", instance="a", cache="block"}
        values: 0+240000x90 21600000x110
    alert_rule_test:
      - { alertname: KvorumCacheTooSmall, eval_time: 90m }
      - alertname: KvorumCacheTooSmall
        eval_time: 3h
        exp_alerts:
          - exp_labels: { severity: info, job: kvorum, instance: a, cache: block }
            exp_annotations:
              summary: Most block reads of a miss its cache.
              runbook: docs/guides/monitoring.md#kvorumcachetoosmall

  - interval: 1m
    input_series:
      - series: kvorum_memory_index_bytes{job="kvorum", instance="a"}
        values: 790x70 810x30
      - series: kvorum_memory_index_limit_bytes{job="kvorum", instance="a"}
        values: 1000x100
      - series: kvorum_memory_index_bytes{job="kvorum", instance="b"}
        values: 0+5x100
      - series: kvorum_memory_index_limit_bytes{job="kvorum", instance="b"}
        values: 1000x100
      - series: kvorum_process_uptime_seconds{job="kvorum", instance="b"}
        values: 0+60x100
    alert_rule_test:
      - { alertname: KvorumIndexesOutgrowMemory, eval_time: 70m }
      - alertname: KvorumIndexesOutgrowMemory
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a }
            exp_annotations:
              summary: The indexes of a are about to exceed its memory budget.
              runbook: docs/guides/monitoring.md#kvorumindexesoutgrowmemory
          - exp_labels: { severity: warning, job: kvorum, instance: b }
            exp_annotations:
              summary: The indexes of b are about to exceed its memory budget.
              runbook: docs/guides/monitoring.md#kvorumindexesoutgrowmemory

  - interval: 1m
    input_series:
      # 30 days and an hour after the test's start.
      - series: kvorum_certificate_expiry_timestamp_seconds{job="kvorum", instance="a", file="tls_cert"}
        values: 2595600x90
    alert_rule_test:
      - { alertname: KvorumCertificateExpiring, eval_time: 60m }
      - alertname: KvorumCertificateExpiring
        eval_time: 80m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, instance: a, file: tls_cert }
            exp_annotations:
              summary: The tls_cert of a expires within 30 days.
              runbook: docs/guides/monitoring.md#kvorumcertificateexpiring

  - interval: 1m
    input_series:
      - series: kvorum_backup_lag_seconds{job="kvorum-backup", instance="a"}
        values: 0x10 60+60x20
    alert_rule_test:
      - { alertname: KvorumBackupLagging, eval_time: 12m }
      - alertname: KvorumBackupLagging
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum-backup, instance: a }
            exp_annotations:
              summary: The archive of a lacks the writes of more than two minutes.
              runbook: docs/guides/monitoring.md#kvorumbackuplagging

  - interval: 1m
    input_series:
      - series: kvorum_backup_active{job="kvorum-backup", instance="a"}
        values: 1x10 stale
      - series: up{job="kvorum-backup", instance="a"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: KvorumBackupMissing, eval_time: 10m }
      - alertname: KvorumBackupMissing
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum-backup }
            exp_annotations:
              summary: The continuous backup cannot be scraped.
              runbook: docs/guides/monitoring.md#kvorumbackupmissing
      # A follower does not count as a node.
      - alertname: KvorumDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: No Kvorum node can be scraped.
              runbook: docs/guides/monitoring.md#kvorumdown

  - interval: 1m
    input_series:
      - series: kvorum_backup_lacks_tokens{job="kvorum-backup", instance="a"}
        values: 0x4 1x20
    alert_rule_test:
      - { alertname: KvorumBackupLacksTokens, eval_time: 10m }
      - alertname: KvorumBackupLacksTokens
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum-backup, instance: a }
            exp_annotations:
              summary: The archive of a lacks the stored tokens.
              runbook: docs/guides/monitoring.md#kvorumbackuplackstokens

  - interval: 1m
    input_series:
      - series: kvorum_archive_contact_age_seconds{job="kvorum", instance="a", archive="x"}
        values: 5x10 65 125 stale
      - series: kvorum_archive_contact_age_seconds{job="kvorum", instance="b", archive="x"}
        values: _x13 185+60x10
    alert_rule_test:
      - { alertname: KvorumArchiverSilent, eval_time: 12m }
      - alertname: KvorumArchiverSilent
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, archive: x }
            exp_annotations:
              summary: The archiver of x has stopped reporting.
              runbook: docs/guides/monitoring.md#kvorumarchiversilent

  - interval: 1m
    input_series:
      - series: kvorum_archive_ok{job="kvorum", instance="a", archive="x"}
        values: 1x10 0 0 1x10 0x20
      - series: kvorum_archive_contact_age_seconds{job="kvorum", instance="a", archive="x"}
        values: 5x50
      - series: kvorum_archive_ok{job="kvorum", instance="a", archive="silent"}
        values: 0x50
      - series: kvorum_archive_contact_age_seconds{job="kvorum", instance="a", archive="silent"}
        values: 600+60x50
    alert_rule_test:
      - { alertname: KvorumArchiveNotRestorable, eval_time: 18m }
      - alertname: KvorumArchiveNotRestorable
        eval_time: 31m
        exp_alerts:
          - exp_labels: { severity: critical, job: kvorum, archive: x }
            exp_annotations:
              summary: The archive x has no recent state that is checked and restorable.
              runbook: docs/guides/monitoring.md#kvorumarchivenotrestorable

  - interval: 1m
    input_series:
      - series: kvorum_archive_loss_timestamp_seconds{job="kvorum", instance="a", archive="x"}
        values: 0x10 630x1500
    alert_rule_test:
      - { alertname: KvorumArchiveDamaged, eval_time: 10m }
      - { alertname: KvorumArchiveDamaged, eval_time: 25h }
      - alertname: KvorumArchiveDamaged
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, archive: x }
            exp_annotations:
              summary: The archive x has lost an object within the last day.
              runbook: docs/guides/monitoring.md#kvorumarchivedamaged

  - interval: 1m
    input_series:
      - series: kvorum_archive_gap_seconds{job="kvorum", instance="a", archive="x"}
        values: 0x70 2x20 300x100
    alert_rule_test:
      - { alertname: KvorumArchiveGap, eval_time: 80m }
      - { alertname: KvorumArchiveGap, eval_time: 170m }
      - alertname: KvorumArchiveGap
        eval_time: 100m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum, archive: x }
            exp_annotations:
              summary: The gaps of archive x have grown by over a minute within an hour.
              runbook: docs/guides/monitoring.md#kvorumarchivegap

  - interval: 1m
    input_series:
      - series: kvorum_standby_contact_age_seconds{job="kvorum", instance="a"}
        values: 0+60x30
      - series: kvorum_standby_loading{job="kvorum", instance="a"}
        values: 1x10 0x20
    alert_rule_test:
      - { alertname: KvorumReplayerSilent, eval_time: 10m }
      - alertname: KvorumReplayerSilent
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: kvorum }
            exp_annotations:
              summary: The standby does not know where its archive ends.
              runbook: docs/guides/monitoring.md#kvorumreplayersilent
