package datadir

import (
	"context"
	"log/slog"

	"dfs/blockstore/disk"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/stall"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// NoAnswer is the problem of a peer whose disk stalls.
const NoAnswer = "disk does not answer"

// DiskStallMonitor watches the disks of this peer's log and blocks, and knows the verdicts of the other peers. Package
// stall makes the decisions.
type DiskStallMonitor struct {
	*stall.DiskMonitor
	Entries, Blocks *disk.HangDetectingDir
	roster          *roster.Roster
	log             *slog.Logger
}

var _ raft.DiskStallReporter = (*DiskStallMonitor)(nil)

// Stalled implements raft.DiskStallReporter.
func (s *DiskStallMonitor) Stalled(id cluster.PeerID) bool {
	if id == s.roster.Self {
		return s.Verdict() == stall.Stalled
	}
	return s.roster.Stalled(id)
}

// Run watches until ctx ends.
func (s *DiskStallMonitor) Run(ctx context.Context) error {
	for _, d := range []*disk.HangDetectingDir{s.Entries, s.Blocks} {
		if err := d.OpenProbe(); err != nil {
			s.log.Warn("cannot watch whether a disk answers", "dir", string(d.Dir), "err", err)
		}
		defer d.CloseProbe()
	}
	return s.DiskMonitor.Run(ctx)
}

// WatchDisks creates the watch of the disks, which begins with its run.
func (d *Dir) WatchDisks(members *roster.Roster, levels level.FormatLevelSource, net *peer.Net) {
	s := &DiskStallMonitor{
		Entries: &disk.HangDetectingDir{Dir: disk.Dir(d.PartPath("log"))},
		Blocks:  &disk.HangDetectingDir{Dir: disk.Dir(d.PartPath("blocks"))},
		roster:  members,
		log:     d.log,
	}
	s.DiskMonitor = stall.New(stall.Options{
		Log:    s.Entries,
		Blocks: s.Blocks,
		View:   members.View,
		Levels: levels,
		Net:    net,
		Delay:  net.Delay,
	})
	d.Stalls = s
}
