# Alerts for Prometheus: name this file below rule_files. Each says what to type first.
groups:
  - name: dfs
    rules:
      - alert: DfsDaemonIsDown
        expr: up == 0 and on (job, instance) last_over_time(dfs_ready[7d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "dfsd on {{ $labels.instance }} does not answer"
          description: "dfsd status there says whether it runs; its log says why it ended."
      - alert: DfsDriveDoesNotServe
        expr: dfs_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not serve the drive"
          description: "dfsctl status there says why."
      - alert: DfsDegraded
        expr: dfs_healthy == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} has not been healthy for half an hour"
          description: "dfsctl status says what is missing, and what one more failure would cost."
      - alert: DfsDamagedFiles
        expr: sum by (instance) (dfs_damaged_replicas) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Some blocks of files have no good copy"
          description: "dfsctl fsck names the files. They heal when a peer with good copies comes back."
      - alert: DfsCopiesMissing
        expr: dfs_extents_below_target > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Files have had too few copies for six hours"
          description: "dfsctl repair status says what holds the repair up."
      - alert: DfsAlmostFull
        expr: min by (instance) (1 - dfs_peer_stored_bytes / dfs_peer_capacity_bytes) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A peer of the cluster is 90 % full"
          description: "dfsctl peer list shows which. Add a machine or a disk, or delete files."
      - alert: DfsErrors
        expr: sum by (instance, error) (rate(dfs_mount_errors_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Programs on {{ $labels.instance }} get {{ $labels.error }} from the drive"
          description: "dfsctl status there, and the log of dfsd, say why."
      - alert: DfsLinkBreaks
        expr: sum by (instance, peer) (increase(dfs_link_reconnects_total[15m])) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.instance }} to {{ $labels.peer }} breaks again and again"
          description: "dfsctl peer info shows the way it takes. The logs of dfsd on both machines say why."
      - alert: DfsScrubIsLate
        expr: dfs_scrub_last_end_timestamp_seconds > 0 and time() - dfs_scrub_last_end_timestamp_seconds > 60 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not verified its copies for two months"
          description: "dfsctl scrub status says how far it is."
      - alert: DfsBackupInTrouble
        expr: dfs_backups_in_trouble > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A backup of the cluster of {{ $labels.instance }} has failed, or is overdue"
          description: "dfsctl backup list says which, and why."
      - alert: DfsCertificateEnds
        expr: dfs_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within two weeks"
          description: "Peers renew them by themselves while the cluster has a leader: dfsctl status."
