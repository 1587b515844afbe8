package node

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"dfs/cluster/job"
	"dfs/cluster/member"
	"dfs/cluster/stage"
	"dfs/cluster/voters"
	"dfs/fs/drive"
	"dfs/fs/drive/message"
	"dfs/fs/repair"
	"dfs/net/clock"
	"dfs/net/cluster"
)

// leaderDuties is the leader's work for all peers, with its memory while it leads.
type leaderDuties struct {
	log      *slog.Logger
	repairer *repair.Repairer
	jobs     *job.Runner

	belowFloor  func() bool // then only the members are looked after
	leading     *atomic.Bool
	leaseLapsed chan struct{} // capacity 1: the lease of some mount has certainly ended

	memberDuties *member.LeaderDuties
	mountDuties  *drive.LeaderDuties
}

func (n *Node) newLeaderDuties(repairer *repair.Repairer) *leaderDuties {
	l := &leaderDuties{
		log:         n.log,
		repairer:    repairer,
		belowFloor:  n.isBelowFloor,
		leading:     &n.leading,
		leaseLapsed: make(chan struct{}, 1),
	}
	l.jobs = &job.Runner{Serving: n.started.Load, Log: n.log, Index: func() uint64 {
		v := n.store.FullView(0)
		defer v.Close()
		return v.Index()
	}}
	l.memberDuties = &member.LeaderDuties{
		ID:         n.id,
		Log:        n.log,
		State:      n.store.Client,
		Roster:     n.roster,
		Net:        n.net,
		Holdings:   n.Membership.Holdings,
		Levels:     n.levels,
		Verifier:   n.upkeep,
		Absences:   n.absences,
		VoterGrace: cmp.Or(n.cfg.VoterGrace, voters.Grace),
	}
	l.mountDuties = &drive.LeaderDuties{
		Log:           n.log,
		Store:         n.store,
		Roster:        n.roster,
		SessionExpiry: cmp.Or(n.cfg.SessionExpiry, drive.SessionExpiry),
		Stretch:       n.net.ScaleTimeout,
	}
	l.onLeaderChange(0, false)
	return l
}

// run does the leader's short tasks while this peer leads, until ctx ends.
func (l *leaderDuties) run(ctx context.Context) error {
	tick := clock.NewAlignedTicker(ctx, stage.CheckInterval)
	defer tick.Stop()
	lastTick := time.Now()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.leaseLapsed: // others wait for the delegations of such a mount
			if l.leading.Load() && !l.belowFloor() {
				l.mountDuties.EndDelegations(ctx, l.repairer)
			}
		case <-l.memberDuties.Absences.Moving:
			l.moveVote(ctx)
		case <-tick.C:
			if time.Since(lastTick) > stage.StoppedAfter {
				l.memberDuties.ResetAbsences() // this process was stopped and heard no session
				l.mountDuties.ResetSilence()
			}
			lastTick = time.Now()
			if !l.leading.Load() {
				l.memberDuties.Follow()
				continue
			}
			l.runRound(ctx)

			// The round's own duration must not look like a stop of this process.
			lastTick = time.Now()
		}
	}
}

// onLeaseLapse is called when the lease of some mount has certainly ended.
func (l *leaderDuties) onLeaseLapse() { clock.Wake(l.leaseLapsed) }

// roundTimeout limits the short tasks.
const roundTimeout = 5 * time.Second

func (l *leaderDuties) moveVote(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.mountDuties.Stretch(roundTimeout))
	defer cancel()
	l.memberDuties.MoveVote(ctx)
}

// runRound does the short tasks once.
func (l *leaderDuties) runRound(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.mountDuties.Stretch(roundTimeout))
	defer cancel()
	warn := func(what string, err error) {
		if err != nil && ctx.Err() == nil {
			l.log.Warn(what, "err", err)
		}
	}
	l.memberDuties.RunRound(ctx, warn)
	if !l.belowFloor() {
		l.mountDuties.RunRound(ctx, l.repairer, warn)
	}
}

// onLeaderChange is called when this peer becomes the leader or stops leading.
func (l *leaderDuties) onLeaderChange(_ uint64, leading bool) {
	l.memberDuties.NewTerm(leading)
	l.mountDuties.NewTerm()
	l.leading.Store(leading)
	l.jobs.SetLeading(leading)
	if leading { // this may be the second half of a hand-over
		clock.Wake(l.memberDuties.Absences.Moving)
	}
}

// onReport processes a peer's report on the leader.
func (l *leaderDuties) onReport(from cluster.PeerID, b []byte) {
	note, err := message.DecodePeerReport(b)
	if err != nil {
		return // a peer that has not begun yet reports nothing
	}
	l.memberDuties.RecordReport(from, note.Acked, note.Owes)
	l.mountDuties.HandleReport(from, note)
}
