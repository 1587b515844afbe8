package driveadmin

import (
	"slices"
	"strings"
	"syscall"

	"dfs/blockstore"
	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/fs/mount"
	"dfs/net/cluster"
	"dfs/net/latency"
)

// Metrics implements admin.ManagedPeer.
func (r *ClusterStatusReporter) Metrics() []admin.Metric {
	logStatus := r.Store.Group.Status()
	usage := r.Store.Usage()
	storeUsage := r.Upkeep.Blocks.Usage()
	out := []admin.Metric{
		{Name: "dfs_raft_term", Help: "Term of the log.", Value: float64(logStatus.Term)},
		{Name: "dfs_raft_applied_index", Help: "Newest log index applied here.", Value: float64(logStatus.Applied)},
		{
			Name:  "dfs_raft_commit_index",
			Help:  "Newest log index known to be committed.",
			Value: float64(logStatus.Commit),
		},
		{Name: "dfs_raft_first_index", Help: "Oldest log index kept here.", Value: float64(logStatus.First)},
		{
			Name:  "dfs_raft_released_index",
			Help:  "Log index up to which every mount has acknowledged changes.",
			Value: float64(logStatus.Released.Prefix),
		},
		{Name: "dfs_inodes", Help: "Inodes of the drive.", Value: float64(usage.Inodes)},
		{
			Name:  "dfs_file_bytes",
			Help:  "Bytes of file data, copies not counted.",
			Value: float64(usage.Blocks) * blockstore.Size,
		},
		{Name: "dfs_extents", Help: "Extents of the drive.", Value: float64(usage.Extents)},
		{
			Name:  "dfs_below_target_bytes",
			Help:  "Another name for dfs_bytes_below_target; prefer that one.",
			Value: float64(r.Store.UnderReplicatedBytes()),
		},
		{
			Name:    "dfs_defragmented_bytes_total",
			Help:    "Bytes this peer has rewritten as fewer, larger extents.",
			Counter: true,
			Value:   float64(r.Rewrites.DefragmentedBytes()),
		},
		{
			Name:  "dfs_store_live_bytes",
			Help:  "Bytes of live blocks in this peer's store.",
			Value: float64(storeUsage.Live),
		},
		{Name: "dfs_store_disk_bytes", Help: "Bytes the store's files take.", Value: float64(storeUsage.Disk)},
	}

	out = append(out, scrubService{r.Upkeep}.replicaMetrics()...)
	out = append(out, r.diskMetrics()...)
	out = append(out, history.TrashMetrics(r.Store)...)
	out = append(out, quotaMetrics(r.Store)...)
	out = append(out, r.Pinner.metrics()...)
	out = append(out, r.Plane.Metrics()...)
	out = append(out, history.SnapshotMetrics(r.Snapshotter.SnapshotStatus())...)
	out = append(out, mountMetrics(r.Mounted.RequestStats())...)

	if r.Mounted.FS != nil {
		delegations := r.Mounted.Delegations.Status()
		out = append(out,
			admin.Metric{
				Name:  "dfs_dirty_bytes",
				Help:  "Bytes written here and not yet placed.",
				Value: float64(r.Mounted.FS.DirtyBytes()),
			},
			admin.Metric{
				Name:  "dfs_delegated_inodes",
				Help:  "Inodes this mount has to itself.",
				Value: float64(delegations.Held),
			},
			admin.Metric{
				Name:  "dfs_delegated_queue",
				Help:  "Changes made in them that are not in the log yet.",
				Value: float64(delegations.Queue),
			},
			admin.Metric{
				Name:  "dfs_journal_bytes",
				Help:  "Size of the journal of those.",
				Value: float64(r.Mounted.Journal.Size()),
			})
	}

	for _, p := range r.Roster.View().Peers {
		s := r.Pool.Stats(p.ID)
		label := peerLabels(p.ID, p.Name)
		out = append(out,
			admin.Metric{
				Name:   "dfs_peer_put_seconds",
				Help:   "EWMA of an acknowledged block write, disk included.",
				Labels: label,
				Value:  s.Put.Seconds(),
			},
			admin.Metric{
				Name:   "dfs_peer_rtt_seconds",
				Help:   "Smoothed round-trip time.",
				Labels: label,
				Value:  r.Net.RTT(p.ID).Seconds(),
			})
	}

	return slices.Concat(out, linkMetrics(r.Net, r.Roster), relayMetrics(r.Net, r.Roster))
}

// peerLabels returns the labels of a series that has the name of a peer in "peer".
func peerLabels(id cluster.PeerID, name string) []admin.MetricLabel {
	return admin.PeerLabels(id.String(), name, admin.MetricLabel{Name: "peer", Value: name})
}

// mountMetrics returns the metrics of the requests that programs have made.
func mountMetrics(stats mount.Stats) []admin.Metric {
	out := []admin.Metric{
		{
			Name:    "dfs_mount_read_bytes_total",
			Help:    "Bytes that programs have read from this mount, kernel caches not counted.",
			Counter: true,
			Value:   float64(stats.Read),
		},
		{
			Name:    "dfs_mount_written_bytes_total",
			Help:    "Bytes that programs have written to this mount.",
			Counter: true,
			Value:   float64(stats.Wrote),
		},
	}
	for i, errno := range mount.FailureErrnos {
		out = append(out, admin.Metric{
			Name:    "dfs_mount_errors_total",
			Help:    "Requests of programs that failed because of the drive, not by their own fault.",
			Counter: true,
			Labels:  []admin.MetricLabel{{Name: "error", Value: errorName(errno)}},
			Value:   float64(stats.Failed[i]),
		})
	}
	for _, k := range stats.Kinds {
		out = append(out, admin.Metric{
			Name:   "dfs_mount_request_seconds",
			Help:   "Time until a request of the kernel was answered.",
			Labels: []admin.MetricLabel{{Name: "request", Value: k.Name}},
			Times:  histogram(k.Stats),
		})
	}
	return out
}

// histogram returns stats in the form of the metrics, where each class includes the faster ones.
func histogram(stats latency.Stats) *admin.DurationHistogram {
	hist := &admin.DurationHistogram{Sum: stats.Spent.Seconds(), Upto: map[float64]uint64{}}
	for i, n := range stats.Slots {
		hist.Count += n
		if i < len(latency.BucketBounds) {
			hist.Upto[latency.BucketBounds[i].Seconds()] = hist.Count
		}
	}
	return hist
}

// errorName returns the name of an error as programs know it.
func errorName(errno syscall.Errno) string {
	names := map[syscall.Errno]string{
		syscall.EIO:    "EIO",
		syscall.ENOSPC: "ENOSPC",
		syscall.EROFS:  "EROFS",
		syscall.ESTALE: "ESTALE",
	}
	if name, ok := names[errno]; ok {
		return name
	}
	return strings.ToUpper(errno.Error())
}
