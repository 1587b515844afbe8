package member

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"dfs/cluster/absence"
	"dfs/cluster/admin"
	"dfs/cluster/events"
	"dfs/cluster/raft"
	"dfs/cluster/roster"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/cluster/suspend"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
)

const AbsenceTimeout = 5 * time.Second // limit for what one check has to log

// AbsenceTracker records in the log who is away. As the leader this peer reports the others, and every peer reports
// itself when it ends and when it is back. Package absence makes the decisions.
type AbsenceTracker struct {
	Self    cluster.PeerID
	Log     *slog.Logger
	State   *statelog.Client
	Roster  *roster.Roster
	Group   *raft.Group
	Net     *peer.Net
	Grace   absence.GraceTimes
	Started *atomic.Bool // set when this peer serves
	Leading *atomic.Bool
	Events  *events.RecentRing
	Moving  chan struct{} // capacity 1: asks for a call of LeaderDuties.MoveVote

	// RepairProblem says why the copies of an absent member cannot all be replaced, or returns "".
	RepairProblem func(cluster.PeerID) string

	Ending      sync.WaitGroup // waits for Leave
	asleepUntil atomic.Int64   // by clock.Boot: until then this peer does not note that it is back
	leftIndex   atomic.Uint64  // see voters.LeaderView.Left
	notices     absence.Notices
}

var _ suspend.SleepWakeListener = (*AbsenceTracker)(nil)

// Sleep implements suspend.SleepWakeListener: a suspended machine comes back like one that was stopped.
func (a *AbsenceTracker) Sleep(ctx context.Context) {
	a.asleepUntil.Store(int64(clock.Boot() + suspend.SleepTimeout))
	ctx, cancel := context.WithTimeout(ctx, AbsenceTimeout)
	defer cancel()
	a.announceDeparture(ctx, state.Asleep)
}

// Wake implements suspend.SleepWakeListener.
func (a *AbsenceTracker) Wake() {
	a.leftIndex.Store(0)
	a.asleepUntil.Store(0)
}

// Run checks for absent members until ctx ends.
func (a *AbsenceTracker) Run(ctx context.Context) error {
	var tracker absence.Tracker
	var detector joinLeaveDetector
	tick := clock.NewAlignedTicker(ctx, stage.CheckInterval)
	defer tick.Stop()

	for lastCheck := time.Now(); ; lastCheck = time.Now() {
		if !clock.Await(ctx, tick.C) {
			return nil
		}
		if time.Since(lastCheck) > stage.StoppedAfter || !a.Leading.Load() {
			tracker.Reset() // this process was stopped and heard nobody, so the next term counts anew
			detector = joinLeaveDetector{}
		}

		absences, err := a.Recorded()
		if err != nil {
			continue // the state is being fetched
		}

		var facts []state.ClusterFactOp

		// The log says that this peer is away, but it serves and is not about to be suspended.
		if ownAbsence := absences[a.Self]; ownAbsence.Since != 0 && a.Started.Load() &&
			clock.Boot() > time.Duration(a.asleepUntil.Load()) {
			facts = append(facts, absence.AbsenceFact(a.Self, time.Time{}, false))
		}
		var reasons []state.ClusterFactOp
		if !a.notices.IsEmpty() {
			reasons = a.notices.Check(clock.Boot(), a.otherMembers(absences), !a.Group.Status().Leader.IsZero())
		}
		if a.Leading.Load() {
			facts = append(facts, reasons...)
			facts = append(facts, tracker.Check(time.Now(), a.otherMembers(absences), a.Grace)...)
			for _, n := range detector.detectChanges(a.Roster.View().Peers, absences) {
				a.Events.Add(n.kind, n.text)
			}
		}

		a.propose(ctx, facts)
	}
}

func (a *AbsenceTracker) propose(ctx context.Context, facts []state.ClusterFactOp) {
	ctx, cancel := context.WithTimeout(ctx, AbsenceTimeout)
	defer cancel()
	for _, f := range facts {
		if _, err := a.State.Propose(ctx, f); err != nil {
			if ctx.Err() == nil {
				a.Log.Warn("cannot record the absence of a member", "err", err)
			}
			return
		}

		if m, ok := f.(state.SetMember); ok {
			members := a.Roster.View()
			member := members.Find(m.ID)
			if member == nil || member.Optional() {
				continue
			}
			outlook := cmp.Or(a.RepairProblem(m.ID), "its data is re-replicated")
			a.Log.Warn("a member has been offline for a long time: "+outlook, "peer", m.ID.Short(), "name", member.Name)
			a.Events.Add("peer away", member.Name+" has been offline for a long time: "+outlook)
		}
	}
}

// Recorded returns the absences that the log records.
func (a *AbsenceTracker) Recorded() (absences map[cluster.PeerID]state.MemberDowntime, err error) {
	err = a.State.ReadFacts(func(v state.View) (err error) {
		absences, err = v.Absences()
		return err
	})
	return absences, err
}

// otherMembers returns the other members in the form that package absence needs.
func (a *AbsenceTracker) otherMembers(
	absences map[cluster.PeerID]state.MemberDowntime,
) (members []absence.PeerReachability) {
	match := a.Group.Status().Match
	for _, p := range a.Roster.View().Peers {
		if p.ID != a.Self {
			// A peer that answers Raft is present, even if gossip does not hear it.
			present := p.Seen != cluster.Dead || match[p.ID].Recent
			members = append(members, absence.PeerReachability{
				ID:    p.ID,
				State: p.State,
				There: present,
				Known: absences[p.ID],
			})
		}
	}
	return members
}

// Leave tells the others that a person stops this peer, and hands over the only vote. Meanwhile the peer flushes dirty
// bytes.
func (a *AbsenceTracker) Leave() {
	a.Ending.Go(func() {
		timeout := statelog.EndTimeout
		if a.mayMoveVote() {
			timeout = handOverTimeout
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		a.announceDeparture(ctx, state.Stopped)
	})
}

func (a *AbsenceTracker) recordPlannedAbsence(ctx context.Context, reason state.AwayReason) (ok bool) {
	f := absence.DepartureFact(a.Self, time.Now(), reason)
	if _, err := a.State.Propose(ctx, f); err != nil {
		a.Log.Info("cannot tell the others that this peer was stopped", "err", err)
		return false
	}
	return true
}

// setMaintenance keeps the copies of a member as they are for the given duration, even if the member is away. 0 ends
// that.
func (a *AbsenceTracker) setMaintenance(ctx context.Context, p cluster.Peer, duration time.Duration) error {
	next := state.MemberDowntime{Peer: p.ID}
	if duration > 0 {
		next.Until = time.Now().Add(duration).UnixNano()
	}
	_, err := a.State.Propose(ctx, state.SetMemberDowntime{Mask: state.SetUntil, MemberDowntime: next})
	return err
}

// Describe adds to each peer what is known of its absence.
func (a *AbsenceTracker) Describe(peers []admin.PeerStatus) {
	absences, err := a.Recorded()
	if err != nil {
		return
	}
	view := a.Roster.View()
	for i := range peers {
		id, err := cluster.ParsePeerID(peers[i].ID)
		if err != nil {
			continue
		}

		downtime := absences[id]
		peers[i].AwayReason = a.awayReason(view.Find(id), downtime)
		if m, _ := a.Roster.Member(id); m.Awaited() && id != a.Self &&
			(downtime.Since != 0 || m.State == cluster.Dead) {
			peers[i].RepairProblem = a.RepairProblem(id)
			peers[i].RepairDone = peers[i].RepairDone && peers[i].RepairProblem == ""
		}

		if downtime.Since != 0 && !peers[i].NoStore && id != a.Self { // no repair waits for a peer that stores nothing
			since := time.Unix(0, downtime.Since).UTC()
			repairAt := a.Grace.RepairTime(downtime).UTC()
			if m, _ := a.Roster.Member(id); m.State == cluster.Dead && repairAt.After(time.Now()) {
				repairAt = time.Now().UTC() // maintenance was announced too late, or the leader's grace time is shorter
			}
			peers[i].AwaySince = &since
			peers[i].RepairAt = &repairAt
		}

		if downtime.Until > time.Now().UnixNano() {
			until := time.Unix(0, downtime.Until).UTC()
			peers[i].MaintenanceUntil = &until
		}
	}
}
