# Alert rules for Prometheus 2 and 3. docs/monitoring.md says how to load them, and what to do about each.
#
# They find the nodes by the job's name, `ferrolite`. With several clusters give each a label `cluster` in the scrape configuration.
groups:
  - name: ferrolite
    rules:
      - alert: FerroliteNodeDown
        expr: up{job="ferrolite"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} does not answer"
          description: "The cluster goes on while a majority of its voters runs. See whether the process runs and what it logged last; it catches up by itself."

      - alert: FerroliteNoLeader
        expr: max by (job, cluster) (ferrolite_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node hears of a leader: nothing can be written"
          description: "Start the nodes that do not run. If a majority of the voters runs, see in their logs why they do not hear each other."

      - alert: FerroliteNodeWithoutLeader
        expr: ferrolite_has_leader == 0 and on (job, cluster) max by (job, cluster) (ferrolite_has_leader) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} hears of no leader, and others do"
          description: "See whether it and the leader reach each other, in both directions, and what its log says of messages that are refused."

      - alert: FerroliteLeaderChanges
        expr: max by (job, cluster) (increase(ferrolite_leader_changes_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The leader changed {{ $value | printf \"%.0f\" }} times in 15 minutes"
          description: "A leader that is not heard in time is replaced. Look at the sync times of the log and the round trips between nodes."

      - alert: FerroliteNodeBehind
        expr: ferrolite_proposals_committed - ferrolite_proposals_applied > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has been {{ $value | humanize }} entries behind for ten minutes"
          description: "Its disk is too slow for what is written, or busy with something else."

      - alert: FerroliteReplicaBehind
        expr: ferrolite_replica_lag_entries > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} has been {{ $value | humanize }} entries behind the leader for ten minutes"
          description: "If the distance shrinks it only needs time. If it grows, that node's disk or the network to it is too slow; if the node is gone for good, remove it."

      - alert: FerroliteDiskFull
        expr: ferrolite_disk_free_bytes < ferrolite_disk_reserve_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B left"
          description: "The node takes no more writes when less than --min-free-mib is left; as leader it hands over to one that has room. Make room, or delete rows: DELETE, DROP and VACUUM go on."

      - alert: FerroliteDiskFillsUp
        expr: predict_linear(ferrolite_disk_free_bytes[6h], 24 * 3600) < 0 and ferrolite_disk_free_bytes >= ferrolite_disk_reserve_bytes
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full within a day, as it has gone for six hours"
          description: "{{ $value | humanize1024 }}B would be left then. Make room, or find out what grows: the dashboard shows each database and the log."

      - alert: FerroliteSlowLogSync
        expr: histogram_quantile(0.99, rate(ferrolite_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred syncs of the log takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Writes wait for the faster half of the nodes, and a leader as slow as this loses its place. See what else uses that disk; below 10 ms is good."

      - alert: FerroliteSlowNetwork
        expr: ferrolite_peer_round_trip_seconds > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The way from {{ $labels.instance }} to node {{ $labels.to }} and back takes {{ $value | humanizeDuration }}"
          description: "Every write makes that way to a majority. Look at the network between the two, and at the load of both machines."

      - alert: FerroliteStatementsFail
        expr: |
          sum by (job, cluster) (rate(ferrolite_statements_total{outcome!="ok"}[5m]))
            / sum by (job, cluster) (rate(ferrolite_statements_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all statements fail"
          description: "Clients know why: their messages are explained in the operations manual. The status page shows who keeps the writer's turn."

      - alert: FerroliteDamagedPages
        expr: ferrolite_damaged_pages_total - ferrolite_repaired_pages_total > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} damaged pages on {{ $labels.instance }} are not mended"
          description: "No other node had them to mend it with. Look after the disk, and restore the database from a backup."

      - alert: FerroliteDiskRots
        expr: increase(ferrolite_damaged_pages_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found pages that have changed on its disk"
          description: "They are fetched from other nodes. The disk is likely to fail: replace it."

      - alert: FerroliteCertificateExpires
        expr: ferrolite_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} is valid for {{ $value | humanizeDuration }}"
          description: "Renew it with `ferrolite certificate --renew`. Without it clients and other nodes refuse to connect."

      - alert: FerroliteBackupOld
        # A node that is started anew has forgotten its last one.
        expr: time() - max by (job, cluster) (max_over_time(ferrolite_backup_last_success_timestamp_seconds[7d])) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The last backup is {{ $value | humanizeDuration }} old"
          description: "Nobody has got a whole copy of a database since. Look at the job that makes the backups; set the bound to a little more than the time between them."

      - alert: FerroliteBackupBehind
        expr: ferrolite_backup_behind_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backup lacks the last {{ $value | humanizeDuration }}"
          description: "`ferrolite status` says why. Writes go on, and the backup catches up by itself once its bucket takes them."

      - alert: FerroliteBackupForked
        expr: delta(ferrolite_backup_histories[1h]) > 0 and ferrolite_backup_histories > 1
        labels: {severity: warning}
        annotations:
          summary: "The backup has several histories of this cluster"
          description: "The cluster was cloned or restored from a disk image. `ferrolite restore --list` shows the histories; give a clone its own backup location."

      - alert: FerroliteWebhookBehind
        expr: ferrolite_webhook_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Webhook delivery is {{ $value | humanizeDuration }} behind"
          description: "`ferrolite status` shows the error. Delivery resumes by itself once the receiver accepts requests."

      - alert: FerroliteWebhookGap
        expr: increase(ferrolite_webhook_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Webhook delivery has skipped changes"
          description: "`ferrolite status` shows which. Resynchronize the receiver from an export."

      - alert: FerroliteFewDescriptors
        expr: process_open_fds{job="ferrolite"} / process_max_fds > 0.75
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: "Clients are turned away soon. Close connections that are not used, or raise `ulimit -n` (`LimitNOFILE=` of systemd)."

      - alert: FerroliteVersionsDiffer
        expr: count by (job, cluster) (count by (job, cluster, version) (ferrolite_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Nodes have run different versions for a day"
          description: "Upgrades go one node at a time. Finish this one."
