package node

import (
	"context"
	"slices"

	"dfs/cluster/level"
	"dfs/cluster/member"
	"dfs/cluster/recovery"
	"dfs/cluster/stage"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/fault"
)

// Below level.Floor, a peer does only what the log and the membership need: it votes, answers other peers, and as the
// leader moves votes, removes members and raises the level. Everything else begins behind one of the two waits in this
// file, and may take the floor for granted.

func (n *Node) isBelowFloor() bool { return n.store.Machine.Level() < level.Floor }

// FloorErr implements admin.ManagedPeer. Commands can ask for a change before this peer serves.
func (n *Node) FloorErr() error {
	if !n.isBelowFloor() {
		return nil
	}
	err := fault.New("change", fault.Unsupported, "this peer waits until all running peers are updated")
	return fault.Advise(err, "dfsctl status")
}

// checkOwnProposal is FloorErr for changes of files and tasks. Only the creation of a cluster with Config.BeginOld
// needs one below the floor.
func (n *Node) checkOwnProposal(body []byte) error {
	isCreating := n.ca != nil && !n.awaitsFloor.Load()
	if isCreating || (len(body) > 0 && body[0] == state.TagFacts) {
		return nil
	}
	return n.FloorErr()
}

// startAtFloor calls startWork as soon as this peer's state has reached the floor. It does not wait for the session,
// because some jobs work before this peer serves.
func (n *Node) startAtFloor(ctx context.Context, startWork func()) {
	for n.isBelowFloor() {
		if !clock.Sleep(ctx, stage.CheckInterval) {
			return
		}
	}
	startWork()
}

// startWork starts jobs and upkeep in s.
func (n *Node) startWork(s *stage.GoroutineGroup) {
	s.Run("jobs", n.runJobs)
	s.Run("busiest leads", func(ctx context.Context) error {
		next := &member.LeaderEligibility{Roster: n.roster, Absences: n.absences, Net: n.net, Pool: n.pool}
		return n.store.Group.FollowBusiest(ctx, next.MayLead)
	})
	s.Run("audit", n.AdminAuditLogger.Run)
	s.Run("events for all", n.eventBroadcaster.Run)
	s.Run("absences", n.absences.Run)
	s.Run("suspensions", n.watchSleep)
	n.upkeep.Start(s, n.mounted)
}

// awaitFloor holds up the start until the cluster has reached the floor. The session must be open, so that the state is
// current.
func (n *Node) awaitFloor(ctx context.Context) error {
	if !n.isBelowFloor() {
		return nil
	}

	n.log.Warn("waiting until all running peers are updated", "format_level", n.store.Machine.Level())
	n.awaitsFloor.Store(true)
	defer n.awaitsFloor.Store(false)

	for n.isBelowFloor() {
		n.Membership.DialAll()       // a peer without a vote calls nobody by itself
		n.upkeep.SurveyReadOnly(ctx) // the removal of a member waits for the survey
		if !clock.Sleep(ctx, stage.CheckInterval) {
			return ctx.Err()
		}
		if n.hasSessionExpired() {
			return recovery.ErrRestart // only a peer that has started renews its session
		}
	}
	return nil
}

// hasSessionExpired reports whether this peer is still a member, and the state no longer has its session.
func (n *Node) hasSessionExpired() bool {
	sessions, err := n.store.Sessions()
	isOwn := func(s state.Session) bool { return s.ID == n.session.ID.Load() }
	if err != nil || slices.ContainsFunc(sessions, isOwn) {
		return false
	}
	_, isMember, _ := n.Membership.LookupMember(n.id.ID())
	return isMember
}
