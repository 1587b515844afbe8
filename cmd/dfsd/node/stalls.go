package node

import (
	"context"
	"log/slog"

	"dfs/blockstore/disk"
	"dfs/cluster"
	"dfs/cluster/raft"
	"dfs/cluster/stall"
	"dfs/net/peer"
)

// noAnswer is the problem of a peer whose disk stalls.
const noAnswer = "disk does not answer"

// stalls watches the disks of this peer's log and blocks, and knows the verdicts of the other peers. Package stall
// makes the decisions.
type stalls struct {
	*stall.Watch
	entries, blocks *disk.Watched
	roster          *roster
	levels          *levels
	log             *slog.Logger
}

var _ raft.Stalls = (*stalls)(nil)

// Stalled implements raft.Stalls.
func (s *stalls) Stalled(id cluster.PeerID) bool {
	if id == s.roster.self {
		return s.Verdict() == stall.Stalled
	}
	return s.roster.stalled(id)
}

// Level implements level.Source. The state is opened after the watch was made.
func (s *stalls) Level() uint32 { return s.levels.now.Level() }

// run watches until ctx ends.
func (s *stalls) run(ctx context.Context) error {
	for _, d := range []*disk.Watched{s.entries, s.blocks} {
		if err := d.OpenProbe(); err != nil {
			s.log.Warn("cannot watch whether a disk answers", "dir", string(d.Dir), "err", err)
		}
		defer d.CloseProbe()
	}
	return s.Run(ctx)
}

// watchDisks creates the watch of the disks, which begins with its run.
func (d *directory) watchDisks(members *roster, formats *levels, net *peer.Net) {
	s := &stalls{
		entries: &disk.Watched{Dir: disk.Dir(d.at("log"))},
		blocks:  &disk.Watched{Dir: disk.Dir(d.at("blocks"))},
		roster:  members, levels: formats, log: d.log,
	}
	s.Watch = stall.New(stall.Options{Log: s.entries, Blocks: s.blocks, View: members.view, Levels: s,
		Net: net})
	d.stalls = s
}
