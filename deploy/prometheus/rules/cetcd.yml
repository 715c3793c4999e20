# When to be alerted about what cetcd itself does: backups, certificates, its own health. `instance` is an instance's ID, and
# `cetcd` where a figure is of the service as a whole.
groups:
  - name: cetcd-figures
    rules:
      - record: cetcd:backup_overdue:seconds
        expr: time() - cetcd_backup_due_timestamp_seconds
      - record: cetcd:backup_unproved:seconds
        expr: cetcd_backup_newest_good_timestamp_seconds - cetcd_backup_newest_proved_timestamp_seconds
      - record: cetcd:certificate_left:seconds
        expr: cetcd_controller_certificate_end_timestamp_seconds - time()
      - record: cetcd:actions_failed:increase15m
        expr: >-
          sum(increase(cetcd_controller_actions_total[15m]))
          - sum(increase(cetcd_controller_actions_total{outcome="success"}[15m]))
      - record: cetcd:requests:rate5m
        expr: sum by (action) (rate(cetcd_api_requests_total[5m]))

      # Against what is little: a tenth, or 10 GiB where that is less, and 256 MiB on the smallest.
      - record: cetcd:disk_left:ratio
        expr: cetcd_disk_free_bytes / clamp(cetcd_disk_size_bytes / 10, 268435456, 10737418240)
      - record: cetcd:endpoint_connections:ratio
        expr: cetcd_endpoint_connections / cetcd_endpoint_connections_limit

  - name: cetcd-alerts
    rules:
      - alert: CetcdDown
        expr: up{job="cetcd"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The service cetcd does not answer."
          description: "Clusters go on without it, but nothing restarts, backs up or changes them. Start `cetcd serve` again."
          runbook: "docs/runbooks.md#cetcddown"
      - alert: CetcdStoreNotWritable
        expr: cetcd_store_writable == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The service cannot store changes."
          description: "Members that end are started again, but nothing can be changed, backed up or replaced. `/readyz` is not 200, and the log of `cetcd serve` names the file and the reason: a full or read-only disk, another process that holds the lock, or a file that was deleted."
          runbook: "docs/runbooks.md#cetcdstorenotwritable"
      - alert: CetcdBackupOverdue
        expr: cetcd:backup_overdue:seconds > 3600
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "A backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue."
          description: "`cetcd snapshot list {{ $labels.instance }}` shows the failures: the storage has to be reachable and have space, and a member has to serve."
          runbook: "docs/runbooks.md#cetcdbackupoverdue"
      - alert: CetcdBackupUnproved
        expr: cetcd:backup_unproved:seconds > 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "No backup of {{ $labels.instance }} of the last day passed a restore test."
          description: "A restore test is overdue. The service's log says why it could not be tried."
          runbook: "docs/runbooks.md#cetcdbackupunproved"
      - alert: CetcdBackupDoesNotRestore
        expr: increase(cetcd_backup_restore_tests_total{outcome="failure"}[1d]) > 0
        labels: { severity: critical }
        annotations:
          summary: "A backup did not restore."
          description: "`cetcd get` of each instance tells which under BackupsProved. Do not upgrade or shrink that cluster."
          runbook: "docs/runbooks.md#cetcdbackupdoesnotrestore"
      - alert: CetcdBackupsFail
        expr: increase(cetcd_backup_snapshots_total{outcome="failure"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "Backups failed {{ $value | humanize }} times in an hour."
          description: "The storage has to be reachable and have space."
          runbook: "docs/runbooks.md#cetcdbackupsfail"
      - alert: CetcdCertificateEnds
        expr: cetcd:certificate_left:seconds < 604800
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: "A certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}."
          description: "Certificates are renewed at two thirds of their life. `cetcd get {{ $labels.instance }}` says why this one was not."
          runbook: "docs/runbooks.md#cetcdcertificateends"
      - alert: CetcdActionsFail
        expr: cetcd:actions_failed:increase15m > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "What the service does to clusters fails again and again."
          description: "`cetcd get` of each instance tells why under Reconciled."
          runbook: "docs/runbooks.md#cetcdactionsfail"
      - alert: CetcdPanicked
        expr: increase(cetcd_api_handler_panics_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A request made the service fail by a fault of its own."
          description: "Its log has the request's ID. Report it."
          runbook: "docs/runbooks.md#cetcdpanicked"
      - alert: CetcdDiskNearlyFull
        expr: cetcd:disk_left:ratio < 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The file system of {{ $labels.path }} is nearly full."
          description: "Members end when they cannot write. `du -xh --max-depth=3 {{ $labels.path }} | sort -h | tail` shows what takes the space."
          runbook: "docs/runbooks.md#cetcddisknearlyfull"
      - alert: CetcdEndpointFull
        expr: cetcd:endpoint_connections:ratio > 0.9
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The endpoint of {{ $labels.instance }} has {{ $value | humanizePercentage }} of the connections that it may have."
          description: "New clients are refused soon. Let clients share connections, or raise `limits.connections_per_instance`."
          runbook: "docs/runbooks.md#cetcdendpointfull"
      - alert: CetcdEndpointRefuses
        expr: increase(cetcd_endpoint_connections_denied_total{reason="too_many"}[5m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The endpoint of {{ $labels.instance }} refuses connections: there are too many."
          description: "`cetcd get {{ $labels.instance }}` says more under ConnectionsLeft."
          runbook: "docs/runbooks.md#cetcdendpointrefuses"
