package drive

import (
	"context"
	"slices"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	restartWithin = 10 * time.Second // of another peer's daemon, after a reload or a crash
	restartPoll   = 100 * time.Millisecond
)

// acrossRestarts runs a request for blocks, and repeats it while it fails and one of its holders may be restarting.
// Without holders, the request is a write that any storing peer may take.
func (d *Mount) acrossRestarts(ctx context.Context, holders []cluster.PeerID, request func() error) error {
	err := request()
	if err == nil {
		return nil
	}
	limit := min(restartWithin, d.Config.patience())
	wasAbsent := true // unknown for the first request
	for end := clock.Boot() + limit; err != nil && clock.Boot() < end; err = request() {
		v, kind := d.Pool.View(), fault.KindOf(err)
		// A write that finds no peer to ask fails with NoSpace.
		absent := !slices.ContainsFunc(v.Peers, func(p cluster.Peer) bool { return p.Counts() && p.Available() })
		unanswered := kind == fault.Unreachable || kind == fault.Timeout ||
			kind == fault.NoSpace && (absent || wasAbsent)
		restarts := func(p cluster.Peer) bool {
			needed := holders == nil && p.Counts() || slices.Contains(holders, p.ID)
			return needed && worthAwaiting(v, p) && d.Net.Broke(p.ID, limit)
		}
		if !unanswered || !slices.ContainsFunc(v.Peers, restarts) || d.Ending.Load() || d.outOfPatience() ||
			!clock.Sleep(ctx, restartPoll) {
			break
		}
		wasAbsent = absent
	}
	return err
}

// worthAwaiting reports whether p is not known to be dead, or is the only voter, for which all calls wait anyway.
func worthAwaiting(v cluster.View, p cluster.Peer) bool {
	return p.Seen != cluster.Dead ||
		!slices.ContainsFunc(v.Peers, func(q cluster.Peer) bool { return q.Voter && q.ID != p.ID })
}
