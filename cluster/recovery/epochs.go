package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/kv"
	"dfs/cluster/admin"
	"dfs/cluster/datadir"
	"dfs/cluster/events"
	"dfs/cluster/identity"
	"dfs/cluster/member"
	"dfs/cluster/state"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// ErrRestart ends a daemon that must be restarted at once, because the next start has work to do before it opens its
// log.
var ErrRestart = fault.New("daemon", fault.Closed, "it must be restarted")

// Dependencies are the parts and settings of a peer that EpochManager uses.
type Dependencies struct {
	LocalPeer
	State   *statelog.Client
	Members *member.Membership
	OwnLog  *LogRepairer
	Unsent  func(*admin.Rejoin) // adds the changes of the mount that were never logged

	Name       string        // of this peer, until the state names it
	VoterGrace time.Duration // advice comes after this time, if it is shorter than usual; 0: the default
}

// EpochManager is this peer's part in recoveries from a lost majority. It says when a recovery would help, makes the
// next start carry one out, and knows which members belong to another epoch.
type EpochManager struct {
	Dependencies
	Histories *SplitBrainGuard
	removal   removalState

	recoveryRecord   atomic.Pointer[recoveryRecord] // nil unless the epoch has begun on this peer
	recoveryRecordMu clock.Mutex                    // orders its changes
	unappliedRoles   unappliedRoleChanges
	laterEpochSeen   chan struct{} // wakes Follow while a member belongs to a later epoch
	holdAnnounced    atomic.Bool   // an event has said that this peer is held back

	mu sync.Mutex
	// Names of the peers that refused this one before it served; it serves nothing until it rejoins.
	refusedBy []peer.OtherEpochPeer

	reportedProblems map[cluster.PeerID]string // last message about each member of another epoch
	awaitedSurvivors pendingSurvivors

	outage           majorityOutage
	majorityLongAway bool // most voters have been away for long
}

// OpenEpochs reads this peer's history. Call it before the log and the transport run.
func OpenEpochs(deps Dependencies) (_ *EpochManager, err error) {
	e := &EpochManager{Dependencies: deps, laterEpochSeen: make(chan struct{}, 1)}
	e.Histories, err = openSplitBrainGuard(e)
	if err != nil {
		return nil, err
	}
	e.loadRecoveryRecord()
	e.removal.load(e.Data.Path)
	return e, nil
}

// FinishRequest carries out the request that a person gave to the last daemon. No part of this peer is open yet.
func FinishRequest(
	data *datadir.Dir, parts map[byte]state.SubStateMachine, eventList *events.RecentRing, log *slog.Logger,
) error {
	open := func(id *identity.Identity) (kv.Store, error) { return data.OpenState(id) }
	survivor := OfflineSurvivorPeer{
		Data:  data.Path,
		Lock:  data.Lock,
		Parts: parts,
		Log:   log,
		State: open,
		Begun: func() error { return errors.Join(data.FinishRecovery(), clearDivergence(data)) },
		Dropped: func(why error) {
			eventList.Add("recovery dropped", fault.Text(why)+"; if it is still needed, ask again: "+adviceRecover)
		},
	}

	if _, err := survivor.Finish(); err != nil {
		return err
	}

	rejoiner := Rejoiner{
		Data: data.Path,
		Lock: data.Lock,
		Log:  log,
		Lost: func(why error) error { return errors.Join(data.MarkRejoin(why), clearDivergence(data)) },
	}
	done, err := rejoiner.Finish()
	if done {
		eventList.Add("rejoined",
			"this machine rejoins the drive; once you miss no file, delete "+data.PartPath(asideDir)+
				" to free its space")
	}
	return err
}

// restartAfter stores a request by calling store, and ends this daemon. The supervisor starts the next one, which
// carries out the request. Nothing is stored if this daemon cannot end yet.
func (e *EpochManager) restartAfter(store func() error) error {
	if !e.Exit.CanQuit() {
		return fault.New("recover", fault.Busy, "this peer is only just starting")
	}
	if err := store(); err != nil {
		return err
	}
	e.Exit.Quit(ErrRestart)
	return nil
}

// Recover implements admin.RecoveryHandler.
func (e *EpochManager) Recover(ctx context.Context, yes bool) (report admin.Recovery, err error) {
	members := e.Roster.View()
	self, others := e.survey(ctx, members)
	report = admin.Recovery{Peer: self.name, Epoch: e.ID.Epoch.String(), Index: self.tail.Last}
	report.Unreachable = []string{}
	report.Survivors = []admin.Survivor{}
	if !self.tail.Written.IsZero() {
		report.Written = &self.tail.Written
	}
	report.LateSync = e.syncsLate()

	survivorIDs := []cluster.PeerID{self.id}
	lostIDs := []cluster.PeerID{}
	var givenUp []cluster.PeerID
	for _, other := range others {
		if !other.responded && (other.voter || self.logLost) { // only the log says who votes
			givenUp = append(givenUp, other.id)
		}
		if other.responded {
			report.Survivors = append(report.Survivors, admin.Survivor{Peer: other.name, Index: other.tail.Last})
			survivorIDs = append(survivorIDs, other.id)
		} else {
			report.Unreachable = append(report.Unreachable, other.name)
			lostIDs = append(lostIDs, other.id)
		}
	}

	report.Rival = e.RecoveredWithout()
	report.Different = e.Histories.sortedNames(e.Histories.differentPeers())
	report.Restored = e.Histories.restoredPeer()
	if err := e.addLoss(&report, lostIDs, survivorIDs); err != nil {
		return report, err
	}

	report.Refused, report.Next = whyNotRecover(self, others)
	if by := e.adminOfLaterEpoch(ctx); by != "" {
		report.Refused = "the drive was recovered already, and goes on with " + by
		report.Next = cmp.Or(e.Advice(), adviceRejoin)
	} else if best := newestSurvivor(self, others); report.Next == adviceRecoverOn(best) {
		report.Newest = best.name
	}

	if report.Refused != "" || !yes {
		return report, nil
	}

	err = e.restartAfter(func() error {
		e.Log.Warn("restarting the cluster from this peer", "without", strings.Join(report.Unreachable, ", "))
		return StoreRequest(e.Data.Path, givenUp...)
	})
	report.Begun = err == nil
	return report, err
}

// adminOfLaterEpoch returns the name of an admin that answers from a later epoch, or "". Other members cannot prevent a
// recovery, because any peer could invent an epoch.
func (e *EpochManager) adminOfLaterEpoch(ctx context.Context) string {
	if len(e.laterEpochMembers()) == 0 {
		return ""
	}
	start := time.Now()
	e.callOtherEpochs(ctx, start)
	for _, a := range e.laterEpochMembers() {
		if !a.Heard.Before(start) && e.knowsAsAdmin(a.Peer) {
			return e.nameOf(a.Peer)
		}
	}
	return ""
}

// addLoss adds to report the data that would have no copy if only the peers in survivorIDs survived.
func (e *EpochManager) addLoss(report *admin.Recovery, lostIDs, survivorIDs []cluster.PeerID) error {
	lost, files, err := e.Members.Holdings.LostWithout(lostIDs, survivorIDs, member.LossPathsMax)
	if errors.Is(err, statelog.ErrFetching) {
		report.Unread = true
		return nil
	}
	report.LostExtents = lost.Extents
	report.LostBytes = int64(lost.Blocks) * blockstore.Size
	report.Files = files
	if err == nil {
		report.FarState, err = e.Members.Holdings.FarOffer(survivorIDs)
	}
	return err
}

// surveyedMember is a member in the search for the best survivor.
type surveyedMember struct {
	id        cluster.PeerID
	name      string
	voter     bool
	responded bool
	tooOld    bool // it answers, but its version does not support surveys
	logSummary
}

// whyNotRecover returns why the cluster must not be recovered from self, and what to do instead; "" if it may be.
func whyNotRecover(self surveyedMember, others []surveyedMember) (reason, advice string) {
	majority := answeringMajority(append([]surveyedMember{self}, others...))
	if self.leader != "" && majority == nil { // a leader steps down only after an election timeout
		return self.leader + " is still the leader, although no majority of the voters answers",
			"try again in a few seconds"
	}
	if self.leader != "" {
		advice = "dfsctl status"
		for _, o := range others {
			if !o.responded {
				advice = fmt.Sprintf("bring %s back; or, if it is lost for good: dfsctl peer remove %s", o.name, o.name)
			}
		}
		return "nothing to recover: a majority of the voters answers, and " + self.leader + " is the leader", advice
	}
	if self.stateMissing {
		return "no state here: the others have not sent it yet", "dfsctl cluster recover, on another peer that is left"
	}

	for _, candidate := range append([]surveyedMember{self}, others...) {
		switch {
		case candidate.responded && candidate.leader != "":
			return fmt.Sprintf("%s answers and has a leader (%s): the cluster works, and this peer does not reach it",
				candidate.name, candidate.leader), "dfsctl status, on " + candidate.name
		case candidate.responded && candidate.tooOld:
			return fmt.Sprintf("%s answers, and its dfs is too old to say whether it has a leader", candidate.name),
				"update dfs there; or end it, then try again"
		}
	}

	switch best := newestSurvivor(self, others); {
	case majority != nil:
		return "a majority of the voters answers (" + strings.Join(majority, ", ") + "), and will agree on a leader",
			"dfsctl wait ready"
	case best.id != self.id:
		return best.name + " has newer changes", adviceRecoverOn(best)
	}
	return "", ""
}

// answeringMajority returns the names of the voters that answer and can vote, or nil if they are no majority.
func answeringMajority(members []surveyedMember) (names []string) {
	voters := 0
	for _, m := range members {
		if !m.voter {
			continue
		}
		voters++
		if m.responded && !m.logLost && !m.heldBack {
			names = append(names, m.name)
		}
	}
	if len(names) <= voters/2 {
		return nil
	}
	return names
}

// newestSurvivor returns the survivor with the newest changes. Among equals it prefers self.
func newestSurvivor(self surveyedMember, others []surveyedMember) surveyedMember {
	best := self
	for _, o := range others {
		if o.responded && !o.stateMissing && o.newerThan(best.logSummary) {
			best = o
		}
	}
	return best
}

func adviceRecoverOn(m surveyedMember) string { return adviceRecover + ", on " + m.name }

// otherEpochMembers returns the members of other epochs that were heard lately.
func (e *EpochManager) otherEpochMembers() []peer.OtherEpochPeer {
	return slices.DeleteFunc(e.Net.OtherEpochPeers(), func(a peer.OtherEpochPeer) bool {
		_, ok := e.Roster.Member(a.Peer)
		return !ok
	})
}

// OtherEpochProblems describes the problem of each member of another epoch or history, and the next step. A peer that
// is held back or read-only already has a message.
func (e *EpochManager) OtherEpochProblems() map[cluster.PeerID]string {
	ownEpoch := e.ID.Epoch
	problems := map[cluster.PeerID]string{}
	if e.HeldBack() != "" || e.RemovedErr() != nil {
		return nil
	}

	for _, id := range e.Histories.differentPeers() {
		problems[id] = fmt.Sprintf("%s is refused: it has a different history; `%s` there", e.nameOf(id), adviceRejoin)
	}
	for _, other := range e.otherEpochMembers() {
		name := e.nameOf(other.Peer)
		switch {
		case other.Older:
			problems[other.Peer] = fmt.Sprintf("%s is refused: its dfs is too old for a recovered cluster; "+
				"update it, then `%s` there", name, adviceRejoin)
		case other.Epoch.Number < ownEpoch.Number:
			problems[other.Peer] = name + notRejoinedText
		case hasRemoved(other):
			problems[other.Peer] = fmt.Sprintf("there are two drives: %s has removed this peer; %s", name,
				e.adviceRemoved())
		default:
			problems[other.Peer] = fmt.Sprintf("there are two drives: %s has a recovered one; "+
				"`%s` on the machine whose drive is to go", name, adviceRejoin)
		}
	}
	return problems
}

// reportOtherEpochs logs changes among the members of other epochs.
func (e *EpochManager) reportOtherEpochs() {
	problems := e.OtherEpochProblems()

	e.mu.Lock()
	e.awaitedSurvivors = e.awaitedSurvivors.filterGracePeriod(problems, time.Now())
	old := e.reportedProblems
	e.reportedProblems = problems
	e.mu.Unlock()

	for id, text := range problems {
		if old[id] != text {
			e.Log.Warn("a member belongs to another epoch or history", "peer", id.Short(), "what", text)
			e.Events.Add("other epoch", text, "peer", id)
		}
	}
}

// nameOf returns the name of a member for people.
func (e *EpochManager) nameOf(id cluster.PeerID) string {
	return e.Roster.NameOf(id)
}
