# Alerts for Prometheus: name this file below rule_files. Each says what to type first, in backquotes.
groups:
  - name: dfs
    rules:
      - alert: DfsDaemonIsDown
        expr: up == 0 and on (job, instance) last_over_time(dfs_ready[7d])
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The daemon on {{ $labels.instance }} does not answer"
          description: "`dfsctl status` there says whether it runs. If not, its log and `dfsd doctor` say why."
      - alert: DfsDriveDoesNotServe
        expr: dfs_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not serve the drive"
          description: "`dfsctl status` there says why."
      - alert: DfsDegraded
        expr: dfs_healthy == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.instance }} has not been healthy for half an hour"
          description: "`dfsctl status` says what is missing, and what one more failure would cost."
      - alert: DfsDataIsUnreadable
        expr: dfs_unreadable_bytes > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanize }}B of data are on no peer that {{ $labels.instance }} can reach"
          description: "`dfsctl status` there shows which peers or disks must come back."
      - alert: DfsDiskIsDown
        expr: dfs_disk_up == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk {{ $labels.disk }} of {{ $labels.instance }} is missing or has failed"
          description: "`dfsctl disk list` shows its state, and `dfsd doctor` there gives the next step."
      - alert: DfsDamagedFiles
        expr: sum by (instance) (dfs_damaged_replicas) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Some blocks of files have no good copy"
          description: "`dfsctl fsck` names the files. They heal when a peer with good copies comes back."
      - alert: DfsCopiesMissing
        expr: dfs_extents_below_target > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Files have had too few copies for six hours"
          description: "`dfsctl repair status` says what holds the repair up."
      - alert: DfsOffSitePeerFallsBehind
        expr: min_over_time(dfs_peer_behind_bytes[1d]) > 0 and delta(dfs_peer_behind_bytes[1d]) > 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The off-site peer {{ $labels.peer_name }} has been falling behind for days"
          description: "`dfsctl peer info PEER` shows its backlog. Check that it is online and has space and bandwidth."
      - alert: DfsWritesPileUp
        expr: delta(dfs_pending_bytes[15m]) > 0 and resets(dfs_pending_bytes[15m]) == 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Data that was written on {{ $labels.instance }} keeps waiting to be stored"
          description: "`dfsctl status` there shows how much is waiting, and whether peers are full or offline."
      - alert: DfsAlmostFull
        expr: min by (instance) (1 - dfs_peer_stored_bytes / dfs_peer_capacity_bytes) < 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A peer of the cluster is 90 % full"
          description: "`dfsctl peer list` shows which. Add a machine or a disk, or delete files."
      # Every peer reports every quota, so these two rules merge the peers of a job. Give each cluster its own job.
      - alert: DfsQuotaNearlyFull
        expr: >-
          max by (job, inode) (
          dfs_quota_used_bytes / dfs_quota_limit_bytes >= 0.9 or dfs_quota_used_files / dfs_quota_limit_files >= 0.9)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The directory with inode {{ $labels.inode }} uses {{ $value | humanizePercentage }} of its quota"
          description: "`dfsctl quota list` shows the directory, and `dfsctl du DIR --by-owner` who fills it."
      # A write that does not fit is refused whole, so the use can stop up to 1 MiB short of the limit.
      - alert: DfsQuotaFull
        expr: >-
          max by (job, inode) (
          (dfs_quota_used_bytes / dfs_quota_limit_bytes > 0.99 and dfs_quota_limit_bytes - dfs_quota_used_bytes < 2^20)
          or dfs_quota_used_files / dfs_quota_limit_files >= 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The quota of the directory with inode {{ $labels.inode }} is full, so writes fail there"
          description: "`dfsctl quota list` shows the directory. Delete files, or raise the limit: `dfsctl quota set`."
      - alert: DfsErrors
        expr: sum by (instance, error) (rate(dfs_mount_errors_total[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Programs on {{ $labels.instance }} get {{ $labels.error }} from the drive"
          description: "`dfsctl status` there, and the daemon's log, say why."
      - alert: DfsLinkBreaks
        expr: sum by (instance, peer) (increase(dfs_link_reconnects_total[15m])) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The link from {{ $labels.instance }} to {{ $labels.peer }} breaks again and again"
          description: "`dfsctl peer info PEER` shows the way it takes. The daemons' logs on both machines say why."
      - alert: DfsScrubIsLate
        expr: dfs_scrub_last_end_timestamp_seconds > 0 and time() - dfs_scrub_last_end_timestamp_seconds > 60 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not verified its copies for two months"
          description: "`dfsctl scrub status` says how far it is."
      - alert: DfsBackupInTrouble
        expr: dfs_backups_in_trouble > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A backup of the cluster of {{ $labels.instance }} has failed, or is overdue"
          description: "`dfsctl backup list` says which, and why."
      - alert: DfsCertificateEnds
        expr: dfs_certificate_end_timestamp_seconds - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends within two weeks"
          description: "Peers renew them by themselves while the cluster has a leader: `dfsctl status`."
