package member

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"dfs/cluster/identity"
	"dfs/cluster/roster"
	"dfs/cluster/statelog"
	"dfs/cluster/voters"
	"dfs/net/cluster"
	"dfs/net/peer"
)

// LeaderDuties is the leader's work on the members: votes, the ends of memberships, the format level and keys.
type LeaderDuties struct {
	ID         *identity.Identity
	Log        *slog.Logger
	State      *statelog.Client
	Roster     *roster.Roster
	Net        *peer.Net
	Holdings   DataLocator
	Verifier   CopyVerifier
	Levels     *roster.FormatLevelNegotiator
	Absences   *AbsenceTracker
	VoterGrace time.Duration // a voter that has been away for this time is replaced

	// Used only by RunRound and Follow.
	voterPlanner  voters.Planner
	noLeaderSince map[cluster.PeerID]time.Time // members that only others hear, and since when
	handedOverAt  time.Time                    // when this peer last handed over leadership

	mu             sync.Mutex
	leading        bool
	leadingSince   time.Time
	ackedIndexes   map[cluster.PeerID]uint64 // index up to which each mount has acknowledged changes in this term
	hasUnsent      map[cluster.PeerID]bool   // whether a leaving member still has changes to send
	leavingMembers map[cluster.PeerID]leavingMember
	readmissions   map[cluster.PeerID]*lostLogRejoinState
}

// NewTerm forgets all reports and requests. It is called when this peer becomes the leader or stops leading.
func (l *LeaderDuties) NewTerm(leading bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leading = leading
	l.leadingSince = time.Now()
	l.ackedIndexes = map[cluster.PeerID]uint64{}
	l.hasUnsent = map[cluster.PeerID]bool{}
	l.leavingMembers = nil
	l.readmissions = map[cluster.PeerID]*lostLogRejoinState{}
}

// RecordReport records up to which index a member has acknowledged changes, and whether it has changes to send.
func (l *LeaderDuties) RecordReport(from cluster.PeerID, acked uint64, unsent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ackedIndexes[from] = acked
	l.hasUnsent[from] = unsent
}

// ResetAbsences starts to measure the absence of each voter again.
func (l *LeaderDuties) ResetAbsences() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leadingSince = time.Now()
}

// Follow takes the place of RunRound while another peer leads. The next term then starts counting again.
func (l *LeaderDuties) Follow() {
	l.noLeaderSince = nil
	l.Levels.Since = time.Time{}
}

// RunRound does the short tasks once, and passes their errors to warn.
func (l *LeaderDuties) RunRound(ctx context.Context, warn func(what string, err error)) {
	warn("leadership is not handed over", l.handOver(ctx))
	warn("voters are not as they should be", l.setVoters(ctx))
	warn("a witness keeps the leadership", l.passLeadToStoringVoter(ctx))
	warn("members that leave cannot go yet", l.RemoveLeavers(ctx))
	warn("the format level is not raised", l.Levels.Raise(ctx, time.Now(), l.State.Propose))
	warn("keys that a removed peer may know are not replaced yet", renewKeys(ctx, l.ID, l.State))
}
