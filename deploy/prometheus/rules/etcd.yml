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
          summary: "Member {{ $labels.member }} of {{ $labels.instance }} is not read."
          description: "A dead member is restarted by itself. Where this lasts, `cetcd get {{ $labels.instance }}` says why."
          runbook: "docs/runbooks.md#etcdmemberdown"
      - alert: EtcdQuorumLost
        expr: etcd:members_up:ratio <= 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Not more than half of the members of {{ $labels.instance }} are read: nothing can be written."
          description: "Bring their machines or disks back, or ask RecoverEtcdInstance with DryRun what going on would keep."
          runbook: "docs/runbooks.md#etcdquorumlost"
      - alert: EtcdNoLeader
        expr: etcd_server_has_leader{job="etcd"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Member {{ $labels.member }} of {{ $labels.instance }} knows no leader."
          description: "It serves no client. Look at the network between the members and at the others' state."
          runbook: "docs/runbooks.md#etcdnoleader"
      - alert: EtcdLeaderFlaps
        expr: etcd:leader_changes:increase1h > 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.instance }} changed {{ $value | humanize }} times in an hour."
          description: "Elections follow from slow disks, a busy processor or a broken network. A change that was asked for moves the leader too."
          runbook: "docs/runbooks.md#etcdleaderflaps"
      - alert: EtcdQuotaAt65
        expr: etcd:quota_used:ratio >= 0.65
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its backend quota."
          description: "Delete keys and let automatic compaction run."
          runbook: "docs/runbooks.md#etcdquotaat65"
      - alert: EtcdQuotaAt75
        expr: etcd:quota_used:ratio >= 0.75
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its backend quota."
          description: "Delete keys and let automatic compaction run; a larger DiskSize means a larger quota."
          runbook: "docs/runbooks.md#etcdquotaat75"
      - alert: EtcdQuotaAt85
        expr: etcd:quota_used:ratio >= 0.85
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.member }} has used {{ $value | humanizePercentage }} of its backend quota."
          description: "At the whole of it nothing can be written. Delete keys now."
          runbook: "docs/runbooks.md#etcdquotaat85"
      - alert: EtcdSlowFsync
        expr: etcd:wal_fsync_seconds:p99 > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} takes {{ $value | humanizeDuration }} to write its log to the disk."
          description: "etcd wants 10 ms at the 99th percentile. Give it a faster disk, or move what else writes to it."
          runbook: "docs/runbooks.md#etcdslowfsync"
      - alert: EtcdSlowCommit
        expr: etcd:backend_commit_seconds:p99 > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} takes {{ $value | humanizeDuration }} to commit its database."
          description: "etcd wants 25 ms at the 99th percentile. Give it a faster disk, or move what else writes to it."
          runbook: "docs/runbooks.md#etcdslowcommit"
      - alert: EtcdPeersFar
        expr: etcd:peer_round_trip_seconds:p99 > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} reaches its peers in {{ $value | humanizeDuration }}."
          description: "Look for a busy or broken network, or a busy processor, between the members."
          runbook: "docs/runbooks.md#etcdpeersfar"
      - alert: EtcdFragmented
        expr: etcd:reclaimable:bytes * (etcd:reclaimable:ratio >= bool 0.45) > 100000000
        for: 26h
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.member }} holds {{ $value | humanize1024 }}B of free pages."
          description: "Members are defragmented in the maintenance window (`maintenance.window`), while all is well; it passed without that."
          runbook: "docs/runbooks.md#etcdfragmented"
