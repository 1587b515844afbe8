package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster"
	"dfs/cluster/admin"
	"dfs/cluster/clock"
	"dfs/cluster/identity"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/voters"
	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/repair"
	"dfs/net/peer"
)

const (
	choreEvery    = 250 * time.Millisecond
	sessionExpiry = 10 * time.Minute // a session ends after this time of silence
	lockExpiry    = 30 * time.Second // a silent session that has locks, or waits for some, ends earlier
	waitedExpiry  = 5 * time.Second  // and still earlier if others wait for its locks and its mount has no lease
	raiseAgain    = 2 * time.Second
	raiseSeldom   = time.Minute
	reapWithin    = 30 * time.Second // time limit of one pass over orphans
	// Pause between attempts to give up replicas that a stopped block store had not synced.
	disownAgain = 5 * time.Second
	// Over long distances, commits are settled a quarter of the time. Changes of programs take longer meanwhile.
	settleShare = 3
	settleLater = 2 * time.Second
	// After a longer pause between two rounds, this process was stopped, or its machine was suspended.
	stopped = 3 * time.Second
)

// watchMounts checks whether another file system is mounted inside the drive.
func (d *mounted) watchMounts() {
	d.mu.Lock()
	s := d.server
	d.mu.Unlock()
	if s == nil || !s.CanExpire() {
		return
	}
	if changed := d.mounts.Changed(); !changed && d.checked == s {
		return
	}
	d.checked = s
	below, err := mount.Below(d.cfg.Mount)
	d.driver.CanExpire(err == nil && !below)
}

// leadership is the leader's work for all peers, with its memory while it leads.
type leadership struct {
	id       *identity.Identity
	log      *slog.Logger
	store    *store
	machine  *state.Machine
	reached  *reached
	roster   *roster
	net      *peer.Net
	group    *raft.Group
	keeper   *repair.Keeper
	holdings *holdings
	levels   *levels
	events   *events

	voterGrace, sessionExpiry time.Duration // see Config

	leading atomic.Bool
	raising atomic.Bool   // missing copies are being made
	stuck   atomic.Bool   // the last walk could make none of the missing copies
	lapsed  chan struct{} // capacity 1: the lease of some mount has certainly ended

	// Used only by run.
	voting        voters.Watch
	noLeaderSince map[cluster.PeerID]time.Time // members that only others hear, and since when
	handed        time.Time                    // when this peer last handed over leadership
	settling      time.Time                    // before that, commits are not settled again
	recopying     recopying

	mu             sync.Mutex
	peerReports    map[cluster.PeerID]repair.PeerReport // reports of the peers in this term
	hasUnsent      map[cluster.PeerID]bool              // reports whether a leaving member still has changes to send
	leavingMembers map[cluster.PeerID]leavingMember     // leaving members
	reportedAt     map[uint64]time.Time                 // time of each session's last report
	ledSince       time.Time
	readmits       map[cluster.PeerID]*readmission
}

// run does the leader's work while this peer leads, until ctx ends.
func (l *leadership) run(ctx context.Context) error {
	tick := clock.NewTicker(choreEvery)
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
				l.endDelegations(ctx)
			}
		case <-tick.C:
			if time.Since(looked) > stopped {
				l.hearAnew() // this process was stopped and heard no session
			}
			looked = time.Now()
			l.tellOfRepair()
			if !l.leading.Load() {
				l.noLeaderSince = nil // the next term starts counting again
				l.levels.since = time.Time{}
				continue
			}
			l.round(ctx)
			looked = time.Now()
			if !l.raising.Load() && time.Now().After(next) && l.store.safety().Repairable.Extents > 0 {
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

// round does the short tasks once.
func (l *leadership) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	warn := func(what string, err error) {
		if err != nil && ctx.Err() == nil {
			l.log.Warn(what, "err", err)
		}
	}
	warn("leadership is not handed over", l.handOver(ctx))
	warn("voters are not as they should be", l.setVoters(ctx))
	warn("members that leave cannot go yet", l.removeLeavers(ctx))
	warn("the format level is not raised", l.levels.raise(ctx, time.Now(), l.store.propose))
	warn("keys that a removed peer may know are not replaced yet", renewKeys(ctx, l.id, l.store))
	words := l.allReports()
	view := l.roster.view()
	var absent []cluster.PeerID
	for _, p := range view.Peers {
		if p.Seen == cluster.Dead {
			absent = append(absent, p.ID)
		}
	}
	if began := time.Now(); began.After(l.settling) {
		warn("commits are not settled", l.keeper.Settle(ctx, words, absent))
		l.settling = time.Now().Add(min(settleShare*time.Since(began), settleLater))
	}
	sessions, err := l.store.sessions()
	warn("cannot read the sessions", err)
	l.endDelegations(ctx)
	lockers, over, err := l.lockers()
	warn("locks cannot be read", err)
	warn("sessions are not ended", l.expire(ctx, sessions, lockers))
	warn("locks of ended sessions are not freed", l.keeper.EndLocks(ctx, over))
}

// hearAnew starts to measure each session's silence again.
func (l *leadership) hearAnew() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reportedAt, l.ledSince = map[uint64]time.Time{}, time.Now()
}

// lapse is called when the lease of some mount has certainly ended.
func (l *leadership) lapse() {
	select {
	case l.lapsed <- struct{}{}:
	default:
	}
}

// endDelegations ends the delegations of mounts without a lease.
func (l *leadership) endDelegations(ctx context.Context) {
	over, err := l.overDelegations()
	if err == nil {
		err = l.keeper.EndDelegations(ctx, over)
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, errFetching) {
		l.log.Warn("cannot end the delegations of lost mounts", "err", err)
	}
}

// overDelegations returns the sessions whose delegations must end: those of mounts without a lease, and ended sessions
// that had too many delegations for one entry.
func (l *leadership) overDelegations() ([]uint64, error) {
	r, at := l.machine.At(0) // both are read from one state, so a session that is missing in it has no valid delegation
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return nil, errFetching
	}
	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return nil, err
	}
	over := l.lost(sessions)
	holders, err := v.Holders()
	for _, id := range holders {
		if !slices.ContainsFunc(sessions, func(s state.Session) bool { return s.ID == id }) {
			over = append(over, id)
		}
	}
	return over, err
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
	if below := l.store.belowBytes(); below > 0 {
		l.log.Warn("the repair is stuck", "bytes", below)
		l.events.add("repair stuck", admin.Bytes(below)+" cannot be copied: the other peers are too few, full or away")
	}
}

// tellOfRepair records an event when a repair by this peer has ended.
func (l *leadership) tellOfRepair() {
	complete := func() bool { return !l.raising.Load() && l.store.safety().Repairable.Extents == 0 }
	if n := l.recopying.look(l.roster.view().Peers, complete); n > 0 {
		l.log.Info("the repair is done", "extents", n)
		l.events.add("repair done", fmt.Sprintf("%d extents were copied: all have their copies again", n))
	}
}

func sessionIDs(all []state.Session) []uint64 {
	ids := make([]uint64, len(all))
	for i, s := range all {
		ids[i] = s.ID
	}
	return ids
}

// lost returns the sessions whose leases have certainly ended, so that their mounts answer nothing any more.
func (l *leadership) lost(all []state.Session) (ids []uint64) {
	st := l.group.Status()
	if !st.HoldersKnown {
		return nil
	}
	for _, s := range all {
		if !slices.Contains(st.Holders, s.Peer) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// lockers returns the sessions that have locks or wait for some. It also returns those of them that have ended, and
// that had too many locks for one entry.
func (l *leadership) lockers() (all, over []uint64, err error) {
	r, at := l.machine.At(0) // both are read from one state, so a session that is missing in it never comes back
	v := meta.NewView(r, at)
	defer v.Close()
	if at == 0 {
		return nil, nil, nil // the state is being fetched
	}
	sessions, err := state.NewView(r).Sessions()
	if err != nil {
		return nil, nil, err
	}
	all, err = v.Lockers()
	for _, id := range all {
		if !slices.ContainsFunc(sessions, func(s state.Session) bool { return s.ID == id }) {
			over = append(over, id)
		}
	}
	return all, over, err
}

// expire ends sessions that have been silent for long: earlier if they have or await locks, and earliest if others wait
// for their locks.
func (l *leadership) expire(ctx context.Context, all []state.Session, lockers []uint64) error {
	over := l.lost(all)
	for _, s := range all {
		patience := l.sessionExpiry
		if slices.Contains(lockers, s.ID) {
			patience = min(patience, lockExpiry)
		}
		silent := time.Since(l.lastReport(s.ID))
		ends := silent >= patience
		if !ends && silent >= waitedExpiry && slices.Contains(over, s.ID) {
			var err error
			if ends, err = l.waitedFor(s.ID, over); err != nil {
				return err
			}
		}
		if !ends {
			continue
		}
		if _, err := l.store.propose(ctx, state.EndSession{Session: s.ID}); err != nil {
			return err
		}
	}
	return nil
}

// waitedFor reports whether a live session waits for a lock of this one.
func (l *leadership) waitedFor(session uint64, over []uint64) (bool, error) {
	v := l.store.image(0)
	defer v.Close()
	waiters, err := v.WaitersFor(session)
	return slices.ContainsFunc(waiters, func(w uint64) bool { return !slices.Contains(over, w) }), err
}

// lastReport returns the time of a session's last report. For a session that never reported, it is the time at which
// this peer became the leader.
func (l *leadership) lastReport(session uint64) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, ok := l.reportedAt[session]; ok {
		return at
	}
	return l.ledSince
}
