# What to look at and when to be alerted, for instances of etcd. `instance` is the instance's ID, `member` the member's name.
#
# Every alert compares one expression with one number, at its end: without that it always has data, which a test holds
# against a live cluster.
groups:
  - name: etcd-figures
    rules:
      - record: etcd:members:count
        expr: count by (instance) (up{job="etcd"})
      - record: etcd:members_up:ratio
        expr: sum by (instance) (up{job="etcd"}) / count by (instance) (up{job="etcd"})
      - record: etcd:quota_used:ratio
        expr: etcd_mvcc_db_total_size_in_bytes{job="etcd"} / etcd_server_quota_backend_bytes{job="etcd"}
      - record: etcd:reclaimable:bytes
        expr: etcd_mvcc_db_total_size_in_bytes{job="etcd"} - etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd"}
      - record: etcd:reclaimable:ratio
        expr: 1 - etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd"} / etcd_mvcc_db_total_size_in_bytes{job="etcd"}
      - record: etcd:wal_fsync_seconds:p99
        expr: >-
          histogram_quantile(0.99,
          sum by (instance, member, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd"}[5m])))
      - record: etcd:backend_commit_seconds:p99
        expr: >-
          histogram_quantile(0.99,
          sum by (instance, member, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job="etcd"}[5m])))
      - record: etcd:peer_round_trip_seconds:p99
        expr: >-
          histogram_quantile(0.99,
          sum by (instance, member, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job="etcd"}[5m])))
      - record: etcd:leader_changes:increase1h
        expr: max by (instance) (increase(etcd_server_leader_changes_seen_total{job="etcd"}[1h]))
      - record: etcd:proposals_failed:rate5m
        expr: sum by (instance) (rate(etcd_server_proposals_failed_total{job="etcd"}[5m]))
      - record: etcd:slow_applies:rate5m
        expr: sum by (instance, member) (rate(etcd_server_slow_apply_total{job="etcd"}[5m]))

  - name: etcd-alerts
    rules:
      - alert: EtcdMemberDown
        expr: up{job="etcd"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.instance }} is down or cannot be scraped."
          description: "cetcd restarts a crashed member automatically. If the alert persists, run `cetcd status {{ $labels.instance }}` to see the cause."
          runbook: "docs/runbooks.md#etcdmemberdown"
      - alert: EtcdQuorumLost
        expr: etcd:members_up:ratio <= 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "At least half of the members of {{ $labels.instance }} are down or cannot be scraped."
          description: "Without quorum, all writes fail. Bring back the failed machines or disks. If they are gone for good, `cetcd recover {{ $labels.instance }}` shows what a recovery would keep, without changing anything."
          runbook: "docs/runbooks.md#etcdquorumlost"
      - alert: EtcdNoLeader
        expr: etcd_server_has_leader{job="etcd"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.instance }} has no leader."
          description: "The member cannot serve clients. Check the other members with `cetcd members {{ $labels.instance }}`, and check the network between them."
          runbook: "docs/runbooks.md#etcdnoleader"
      - alert: EtcdLeaderFlaps
        expr: etcd:leader_changes:increase1h > 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.instance }} changed {{ $value | humanize }} times in the last hour."
          description: "Look for slow disks, CPU overload or network problems. Planned changes, such as upgrades and restarts, also move the leader."
          runbook: "docs/runbooks.md#etcdleaderflaps"
      - alert: EtcdQuotaAt65
        expr: etcd:quota_used:ratio >= 0.65
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its database quota."
          description: "Delete keys that you no longer need, and check that automatic compaction is enabled. `cetcd top {{ $labels.instance }} --keys` shows who writes the most."
          runbook: "docs/runbooks.md#etcdquotaat65"
      - alert: EtcdQuotaAt75
        expr: etcd:quota_used:ratio >= 0.75
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its database quota."
          description: "Delete keys that you no longer need, and check that automatic compaction is enabled. To raise the quota, run `cetcd settings {{ $labels.instance }} --disk-size GB`. `cetcd top {{ $labels.instance }} --keys` shows who writes the most."
          runbook: "docs/runbooks.md#etcdquotaat75"
      - alert: EtcdQuotaAt85
        expr: etcd:quota_used:ratio >= 0.85
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its database quota."
          description: "Writes fail when the quota is reached. Delete keys now, or raise the quota with `cetcd settings {{ $labels.instance }} --disk-size GB`. A quota above 8 GiB also needs `--option quota-backend-bytes=BYTES`. `cetcd top {{ $labels.instance }} --keys` shows who writes the most."
          runbook: "docs/runbooks.md#etcdquotaat85"
      - alert: EtcdSlowFsync
        expr: etcd:wal_fsync_seconds:p99 > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 WAL fsync latency of {{ $labels.member }} is {{ $value | humanizeDuration }}."
          description: "etcd recommends less than 10 ms. Use a faster disk, or move other workloads off this disk. `cetcd slow {{ $labels.instance }}` shows the slow requests and their clients."
          runbook: "docs/runbooks.md#etcdslowfsync"
      - alert: EtcdSlowCommit
        expr: etcd:backend_commit_seconds:p99 > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 backend commit latency of {{ $labels.member }} is {{ $value | humanizeDuration }}."
          description: "etcd recommends less than 25 ms. Use a faster disk, or move other workloads off this disk. `cetcd slow {{ $labels.instance }}` shows the slow requests and their clients."
          runbook: "docs/runbooks.md#etcdslowcommit"
      - alert: EtcdPeersFar
        expr: etcd:peer_round_trip_seconds:p99 > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 round-trip time from {{ $labels.member }} to its peers is {{ $value | humanizeDuration }}."
          description: "Look for network congestion or packet loss between the members, and for CPU overload."
          runbook: "docs/runbooks.md#etcdpeersfar"
      - alert: EtcdFragmented
        expr: etcd:reclaimable:bytes * (etcd:reclaimable:ratio >= bool 0.45) > 100000000
        for: 26h
        labels: { severity: info }
        annotations:
          summary: "The database of {{ $labels.member }} has {{ $value | humanize1024 }}B of unused space."
          description: "The member was not defragmented in the last maintenance window (`maintenance.window`). cetcd does this only while the instance is healthy. Run `cetcd defrag {{ $labels.instance }}` to do it now."
          runbook: "docs/runbooks.md#etcdfragmented"
