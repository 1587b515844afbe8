package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/events"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/fs/drive"
	"dfs/fs/drive/message"
	"dfs/fs/repair"
)

const (
	raiseAgain  = 2 * time.Second
	raiseSeldom = time.Minute
	reapWithin  = 30 * time.Second // time limit of one pass over orphans
	// Pause between attempts to give up replicas that a stopped block store had not synced.
	disownAgain = 5 * time.Second
)

// leadership is the leader's work for all peers, with its memory while it leads.
type leadership struct {
	log    *slog.Logger
	store  *drive.Store
	roster *roster.Roster
	keeper *repair.Keeper
	events *events.List

	leading atomic.Bool
	raising atomic.Bool   // missing copies are being made
	stuck   atomic.Bool   // the last walk could make none of the missing copies
	lapsed  chan struct{} // capacity 1: the lease of some mount has certainly ended

	members *member.Leader
	mounts  *drive.Leader

	recopying recopying // used only by run
}

// run does the leader's work while this peer leads, until ctx ends.
func (l *leadership) run(ctx context.Context) error {
	tick := clock.NewTicker(stage.CheckEvery)
	defer tick.Stop()
	raised := make(chan int, 1)
	var next time.Time
	var pause time.Duration
	looked := time.Now()
	for {
		select {
		case <-ctx.Done():
			if l.raising.Load() {
				<-raised
			}
			return nil
		case n := <-raised:
			if l.recopying.walked(n) {
				l.tellStuck()
			}
			l.raising.Store(false)
			next = time.Now().Add(pause)
		case <-l.lapsed: // others wait for the delegations of such a mount
			if l.leading.Load() {
				l.mounts.EndDelegations(ctx, l.keeper)
			}
		case <-tick.C:
			if time.Since(looked) > stage.StoppedAfter {
				l.members.HearAnew() // this process was stopped and heard no session
				l.mounts.HearAnew()
			}
			looked = time.Now()
			l.tellOfRepair()
			if !l.leading.Load() {
				l.members.Follow()
				continue
			}
			l.round(ctx)
			looked = time.Now()
			if !l.raising.Load() && time.Now().After(next) && l.store.Safety().Repairable.Extents > 0 {
				l.raising.Store(true)
				go func() { // owned by this loop, which waits for raised before it ends
					began := time.Now()
					n := l.raise(ctx)
					l.stuck.Store(n == 0)
					if pause = raiseAgain; n == 0 { // the walk over all extents found nothing to do
						pause = min(max(9*time.Since(began), raiseAgain), raiseSeldom)
					}
					raised <- n
				}()
			}
		}
	}
}

// lapse is called when the lease of some mount has certainly ended.
func (l *leadership) lapse() {
	select {
	case l.lapsed <- struct{}{}:
	default:
	}
}

// raise makes missing copies, and returns the number of extents.
func (l *leadership) raise(ctx context.Context) (raised int) {
	began := time.Now()
	raised, left, err := l.keeper.Raise(ctx)
	if raised > 0 || err != nil && ctx.Err() == nil {
		l.log.Info("made missing copies", "extents", raised, "left", left,
			"took", time.Since(began).Round(time.Millisecond),
			"err", err)
	}
	return raised
}

// tellStuck records an event for a repair that cannot go on.
func (l *leadership) tellStuck() {
	if below := l.store.BelowBytes(); below > 0 {
		l.log.Warn("the repair is stuck", "bytes", below)
		l.events.Add("repair stuck", admin.Bytes(below)+" cannot be copied: the other peers are too few, full or away")
	}
}

// tellOfRepair records an event when a repair by this peer has ended.
func (l *leadership) tellOfRepair() {
	complete := func() bool { return !l.raising.Load() && l.store.Safety().Repairable.Extents == 0 }
	if n := l.recopying.look(l.roster.View().Peers, complete); n > 0 {
		l.log.Info("the repair is done", "extents", n)
		l.events.Add("repair done", fmt.Sprintf("%d extents were copied: all have their copies again", n))
	}
}

func sessionIDs(all []state.Session) []uint64 {
	ids := make([]uint64, len(all))
	for i, s := range all {
		ids[i] = s.ID
	}
	return ids
}

// round does the short tasks once.
func (l *leadership) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	warn := func(what string, err error) {
		if err != nil && ctx.Err() == nil {
			l.log.Warn(what, "err", err)
		}
	}
	l.members.Round(ctx, warn)
	l.mounts.Round(ctx, l.keeper, warn)
}

// leads is called when this peer becomes the leader or stops leading.
func (l *leadership) leads(_ uint64, leading bool) {
	l.members.NewTerm(leading)
	l.mounts.NewTerm()
	l.leading.Store(leading)
}

// reported processes a peer's report on the leader.
func (l *leadership) reported(from cluster.PeerID, b []byte) {
	note, err := message.DecodeNote(b)
	if err != nil {
		return // a peer that has not begun yet reports nothing
	}
	l.members.Reported(from, note.Acked, note.Owes)
	l.mounts.Reported(from, note)
}
