package node

import (
	"dfs/cluster/job"
	"dfs/cmd/dfsd/driveadmin/history"
	"dfs/fs/drive"
	"dfs/fs/history/snapshot"
	"dfs/fs/history/trash"
)

// openSnapshots creates the parts that take and describe snapshots.
func (n *Node) openSnapshots() {
	flusher := &drive.ClusterFlusher{Self: n.id.ID(), Net: n.net, Store: n.store, Roster: n.roster, Mounted: n.mounted}
	n.SnapshotService = &history.SnapshotService{
		Store:   n.store,
		Roster:  n.roster,
		Flushes: flusher,
		IDs:     n.cfg.IDs,
		Counter: &snapshot.SizeCounter{View: n.store.NewestFullView, Changes: &n.store.History},
		Taker: &snapshot.Taker{
			Mounts:  flusher,
			View:    n.store.NewestFullView,
			Apply:   n.store.Apply,
			Members: n.roster.Storing,
			Sync:    n.pool.Sync,
			Stretch: n.net.ScaleTimeout,
		},
	}
}

func (n *Node) snapshotJobs() []job.Job {
	s := &snapshot.Scheduler{
		Taker:   n.SnapshotService.Taker,
		Members: n.roster.View,
		Event:   n.events.Add,
		Now:     n.cfg.Machine.Now,
	}
	alarm := &trash.SpaceAlarm{
		View:    n.store.NewestFullView,
		Members: n.roster.View,
		Cramped: n.store.Cramped.Load,
		Size:    &n.store.TrashSize,
		Event:   n.events.Add,
	}
	return []job.Job{s.Job(), n.SnapshotService.Counter.Job(), alarm.Job(),
		n.store.TrashSize.Job(n.store.NewestFullView, n.store.Safety)}
}

func (n *Node) expectedPeers(unflushedPeers []string) []string {
	return snapshot.ExpectedPeers(n.roster.View(), unflushedPeers)
}
