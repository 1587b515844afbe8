package drive

import (
	"context"
	"slices"
	"time"

	"dfs/fs/coherence"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
)

const (
	restartTimeout   = 10 * time.Second // of another peer's daemon, after a reload or a crash
	reconnectTimeout = 4 * time.Second  // of links and gossip, after the lease is back
	restartPoll      = 100 * time.Millisecond
	waitPoll         = time.Second // with --when-cut-off wait, an outage may last for days
)

// retryAcrossOutages runs a request for blocks, and repeats it while it fails and one of its holders may be restarting,
// or this peer's network is gone and operations still wait. Without holders, it is a write that any storing peer may
// take.
func (d *Mount) retryAcrossOutages(ctx context.Context, holders []cluster.PeerID, request func() error) error {
	err := request()
	if err == nil {
		return nil
	}

	limit := min(restartTimeout, d.Config.cutOffTimeout())
	wasAbsent := true // unknown for the first request
	for began := clock.Boot(); err != nil; err = request() {
		members := d.Pool.View()
		kind := fault.KindOf(err)
		// A write that finds no peer to ask fails with NoSpace.
		allAbsent := !slices.ContainsFunc(members.Peers, func(p cluster.Peer) bool {
			return p.Counts() && p.Available()
		})
		unanswered := kind == fault.Unreachable || kind == fault.Timeout ||
			(kind == fault.NoSpace && (allAbsent || wasAbsent))
		isRestarting := func(p cluster.Peer) bool {
			needed := (holders == nil && p.Counts()) || slices.Contains(holders, p.ID)
			return needed && worthAwaiting(members, p) && d.Net.BrokeWithin(p.ID, limit)
		}

		pause := restartPoll

		// The time limits below count only from the return of a leader.
		if d.waitsForLeader() {
			began = clock.Boot()
			pause = waitPoll
		}

		waited := clock.Boot() - began
		transient := (waited < limit && slices.ContainsFunc(members.Peers, isRestarting)) ||
			(waited < d.Driver.LeaseTimeout()+reconnectTimeout && d.wasRecentlyOffline())
		if !unanswered || !transient || d.Ending.Load() || d.cutOffElapsed() || !clock.Sleep(ctx, pause) {
			stores := func(p cluster.Peer) bool { return p.Counts() }
			if kind == fault.NoSpace && allAbsent && slices.ContainsFunc(members.Peers, stores) {
				return fault.New("write", fault.Unreachable, "all peers that store data are offline")
			}
			break
		}
		wasAbsent = allAbsent
	}
	return err
}

// waitsForLeader reports whether operations wait without limit, and no leader answers. It ignores the lease, whose
// return may need a page that the request keeps locked.
func (d *Mount) waitsForLeader() bool {
	leader := d.Store.Group.Status().Leader
	return WhenCutOff(d.Config.WhenCutOff) == coherence.Wait && (leader.IsZero() || d.Net.IsSilent(leader))
}

// wasRecentlyOffline reports whether this mount is without its cluster, or was so a moment ago.
func (d *Mount) wasRecentlyOffline() bool {
	if !d.Driver.Serves() || d.Net.IsSilent(d.Store.Group.Status().Leader) {
		d.noteOffline()
	}
	return clock.Boot() < time.Duration(d.reconnectDeadline.Load())
}

func (d *Mount) noteOffline() { d.reconnectDeadline.Store(int64(clock.Boot() + reconnectTimeout)) }

// worthAwaiting reports whether p is not known to be dead, or is the only voter, for which all calls wait anyway.
func worthAwaiting(v cluster.View, p cluster.Peer) bool {
	return p.Seen != cluster.Dead ||
		!slices.ContainsFunc(v.Peers, func(q cluster.Peer) bool { return q.Voter && q.ID != p.ID })
}
