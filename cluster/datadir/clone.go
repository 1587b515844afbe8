package datadir

import (
	"context"

	"dfs/net/fault"
	"dfs/net/peer"
)

// RefuseClone returns an error if this peer still runs where it ran when the data directory was last used. Then the
// directory is a copy, and must not vote or take over the session of the original. A clone that cannot reach the
// original is noticed later, see drive.Mount.RenewSessionIfEnded.
func (d *Dir) RefuseClone(ctx context.Context, net *peer.Net) error {
	for _, m := range d.ReadPeers() {
		if m.ID != net.ID() {
			continue
		}
		if twinAddr := net.FindTwin(ctx, m.Addrs()); twinAddr != "" {
			return fault.Advise(fault.New("start", fault.Refused,
				"%s at %s has the same identity: this machine was cloned, or its data directory copied", m.Name,
				twinAddr),
				"to add this machine: %s; to move the peer here: dfsd stop there, then start it here",
				d.RejoinAdvice())
		}
	}
	return nil
}
