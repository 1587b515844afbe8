package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/datadir"
	"dfs/cluster/identity"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/cluster/voters"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	divergedFile    = "diverged.json"
	compareInterval = 250 * time.Millisecond // while some peer is ahead or different
	markTimeout     = 2 * time.Second
)

var errDifferent = fault.New("link", fault.Refused, "the two peers have different histories")

// divergenceRecord is the content of divergedFile. It keeps a peer stopped while the other side is off.
type divergenceRecord struct {
	Schema int              `json:"schema"`
	Peers  []cluster.PeerID `json:"peers"` // with a different history
	Voters []cluster.PeerID `json:"voters"`
	Spare  bool             `json:"spare,omitempty"`
}

// SplitBrainGuard keeps apart the peers of one epoch that have committed different entries. That happens when a
// majority of the voters, usually the only one, starts from a backup. Such peers refuse each other's connections. A
// peer also stops unless it can belong to a majority: it restarts, and does not open its log until a person has chosen
// one side.
type SplitBrainGuard struct {
	epochs       *EpochManager
	history      ownHistory
	stopped      bool             // since the start
	votersAtStop []cluster.PeerID // at the time of the stop
	hadSpare     bool             // likewise: the cluster had one
	wake         chan struct{}

	mu          sync.Mutex
	peerResults map[cluster.PeerID]peerDivergenceResult
}

// peerDivergenceResult is the last greeting of a peer, and the result.
type peerDivergenceResult struct {
	logHistoryHandshake
	relation   historyRelation
	receivedAt time.Time
}

var _ peer.CompatibilityChecker = (*SplitBrainGuard)(nil)

// openSplitBrainGuard returns the history guard of epochs, which greets each new connection.
func openSplitBrainGuard(epochs *EpochManager) (*SplitBrainGuard, error) {
	h := &SplitBrainGuard{
		epochs:      epochs,
		history:     ownHistory{machine: epochs.State.Machine, entryIDAt: epochs.State.Group.EntryIDAt},
		wake:        make(chan struct{}, 1),
		peerResults: map[cluster.PeerID]peerDivergenceResult{},
	}

	unapplied := func(visit func(uint64, []raft.Proposal)) error {
		return epochs.State.Group.ForEachUnapplied(func(index uint64, ps []raft.Proposal) {
			epochs.unappliedRoles.add(index, ps)
			visit(index, ps)
		})
	}
	if err := h.history.addUnapplied(unapplied); err != nil {
		return nil, epochs.Data.AdviseUnreadable("log", err)
	}

	text, err := os.ReadFile(epochs.Data.PartPath(divergedFile))
	h.stopped = err == nil
	if h.stopped {
		var record divergenceRecord
		if json.Unmarshal(text, &record) != nil { // then every member must agree
			record.Peers = epochs.Roster.IDs()
		}
		for _, id := range record.Peers {
			h.peerResults[id] = peerDivergenceResult{relation: historyDiffers}
		}
		delete(h.peerResults, epochs.ID.ID())
		h.votersAtStop = record.Voters
		h.hadSpare = record.Spare
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, oserr.Wrap("data directory", err)
	}

	epochs.Net.OnGreeting(h)
	epochs.State.Machine.Subscribe(&downgradeGuard{epochs: epochs})
	return h, nil
}

// clearDivergence lets the next start open its log.
func clearDivergence(data *datadir.Dir) error {
	return oserr.Wrap("data directory", disk.RemoveSynced(data.PartPath(divergedFile)))
}

// Greeting implements peer.CompatibilityChecker.
func (s *SplitBrainGuard) Greeting() []byte { return s.encodeGreeting(logHistoryHandshake{}) }

// encodeGreeting completes and encodes g. If the state cannot be read, it returns nothing, which the other side
// refuses.
func (s *SplitBrainGuard) encodeGreeting(g logHistoryHandshake) []byte {
	var err error
	g.tip, err = s.history.tip()
	if err != nil {
		return nil
	}
	st := s.epochs.State.Group.Status()
	g.lastEntry = s.history.entryIDAt(st.Last)
	g.hasLeader = !st.Leader.IsZero()
	return wire.AppendFields(nil, g.fields)
}

// Greeted implements peer.CompatibilityChecker.
func (s *SplitBrainGuard) Greeted(from cluster.PeerID, b []byte) (answer []byte, err error) {
	comparison := peerDivergenceResult{receivedAt: time.Now()}
	if err := wire.ReadKnownFields(b, comparison.fields); err != nil {
		return nil, err
	}

	comparison.relation, err = s.history.compare(comparison.logHistoryHandshake)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	// Often only one side has the proof. So only an answer, for which both have compared, ends a difference.
	if comparison.isReply || s.peerResults[from].relation != historyDiffers {
		s.peerResults[from] = comparison
	}
	s.mu.Unlock()

	if comparison.relation != historyContained {
		clock.Wake(s.wake)
	}
	if comparison.relation == historyDiffers {
		err = errDifferent
	}
	if !comparison.isReply {
		answer = s.encodeGreeting(logHistoryHandshake{isReply: true, historyDiffers: err != nil})
	}
	return answer, err
}

// Ahead implements raft.Options.Ahead.
func (s *SplitBrainGuard) Ahead(id cluster.PeerID) bool {
	s.mu.Lock()
	c := s.peerResults[id]
	s.mu.Unlock()
	return c.relation == historyDiffers || (c.relation == historyAhead && !s.history.logHasEnd(c.tip))
}

// peersWith returns the members whose histories have one relation to this peer's.
func (s *SplitBrainGuard) peersWith(relation historyRelation) map[cluster.PeerID]peerDivergenceResult {
	s.mu.Lock()
	matching := maps.Clone(s.peerResults)
	s.mu.Unlock()
	maps.DeleteFunc(matching, func(id cluster.PeerID, c peerDivergenceResult) bool {
		return c.relation != relation || (!s.stopped && !s.epochs.Roster.IsMember(id))
	})
	return matching
}

func (s *SplitBrainGuard) differentPeers() []cluster.PeerID {
	return slices.Collect(maps.Keys(s.peersWith(historyDiffers)))
}

// Run compares again with the peers that are ahead or different, and stops or releases this peer.
func (s *SplitBrainGuard) Run(ctx context.Context) error {
	rangeBegun := false
	var toleratedAdmins divergedMinorityAdmins
	for {
		peersAhead := s.recheckPeersAhead()
		divergedPeers := s.differentPeers()
		for _, id := range slices.Concat(peersAhead, divergedPeers) {
			s.epochs.Net.Greet(id)
		}

		status := s.epochs.State.Group.Status()
		switch {
		case s.stopped && len(s.filterAdmins(divergedPeers)) == 0:
			s.epochs.Log.Info("the other peers have this peer's history again")
			return s.epochs.restartAfter(func() error { return clearDivergence(s.epochs.Data) })
		case !s.stopped && status.Applied >= status.Commit &&
			toleratedAdmins.mustStop(status.Voters, s.filterAdmins(divergedPeers)):
			return s.epochs.restartAfter(func() error { return s.recordDivergence(divergedPeers, status.Voters) })
		}

		rangeBegun = status.Leading && slices.ContainsFunc(peersAhead, s.Ahead) &&
			(rangeBegun || s.beginHistoryRange(ctx))
		if len(peersAhead)+len(divergedPeers) == 0 {
			clock.Await(ctx, s.wake)
		} else {
			clock.Sleep(ctx, compareInterval)
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// recheckPeersAhead judges the peers that were ahead, because this one may have caught up. It returns those that still
// are.
func (s *SplitBrainGuard) recheckPeersAhead() (stillAhead []cluster.PeerID) {
	for id, old := range s.peersWith(historyAhead) {
		c := old
		c.relation, _ = s.history.compare(c.logHistoryHandshake)
		if c.relation == historyAhead { // also after an error
			stillAhead = append(stillAhead, id)
		}
		s.mu.Lock()

		// A new greeting may have replaced the old one while the mutex was free.
		if s.peerResults[id] == old {
			s.peerResults[id] = c
		}
		s.mu.Unlock()
	}
	return stillAhead
}

// beginHistoryRange begins a new history range, and changes nothing else. A leader that was set back while it ran only
// seems to be behind. The history range gives the others their proof. A leader that was merely deposed cannot commit
// it.
func (s *SplitBrainGuard) beginHistoryRange(ctx context.Context) bool {
	if s.epochs.State.Machine.Level() < level.Homes { // the guard runs below the floor, and must not raise the level
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	_, err := s.epochs.State.Propose(ctx, state.RaiseFormatLevel{Level: level.Homes})
	return err == nil
}

func (s *SplitBrainGuard) filterAdmins(ids []cluster.PeerID) []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id cluster.PeerID) bool {
		m, ok := s.epochs.Roster.Member(id)
		return (ok && m.Role != cluster.Admin) || (!ok && !s.stopped) // a stopped peer has not replayed its log
	})
}

// mustStop reports whether a peer with these voters stops because some admins have a different history. Of three or
// more voters, those that agree go on if they are a majority.
func mustStop(voters, admins []cluster.PeerID) bool {
	if len(voters) == 0 || len(admins) == 0 {
		return false
	}
	differs := func(id cluster.PeerID) bool { return slices.Contains(admins, id) }
	agreeingVoters := slices.DeleteFunc(slices.Clone(voters), differs)
	return len(voters) < 3 || 2*len(agreeingVoters) <= len(voters)
}

// divergedMinorityAdmins lists the admins with a different history that a majority has gone on without.
type divergedMinorityAdmins []cluster.PeerID

// mustStop judges each difference once. The majority may later change its voters, as it does while an admin rejoins.
func (a *divergedMinorityAdmins) mustStop(voters, admins []cluster.PeerID) bool {
	isNew := func(id cluster.PeerID) bool { return !slices.Contains(*a, id) }
	if slices.ContainsFunc(admins, isNew) && mustStop(voters, admins) {
		return true
	}
	if len(voters) > 0 {
		*a = admins
	}
	return false
}

func (s *SplitBrainGuard) recordDivergence(divergedPeers, voterIDs []cluster.PeerID) error {
	s.epochs.Log.Error("stopping: other peers have a different history", "peers",
		strings.Join(s.sortedNames(divergedPeers), ", "))
	text, err := json.Marshal(divergenceRecord{
		Schema: 1,
		Peers:  s.filterAdmins(divergedPeers),
		Voters: voterIDs,
		Spare:  voters.HasSpare(s.epochs.Roster.View().Peers),
	})
	if err != nil {
		return err
	}
	return disk.Replace(s.epochs.Data.Path, divergedFile, append(text, '\n'))
}

func (s *SplitBrainGuard) sortedNames(ids []cluster.PeerID) (names []string) {
	for _, id := range ids {
		names = append(names, s.epochs.nameOf(id))
	}
	slices.Sort(names)
	return names
}

// Stopped reports whether this daemon does not open its log because of a different history.
func (s *SplitBrainGuard) Stopped() bool { return s.stopped }

// restoredPeer returns the name of the peer that was set back, or "" if that is unknown. Only a majority can begin a
// second history, so it is the only voter. But if the vote moves with each stop, both sides may have it.
func (s *SplitBrainGuard) restoredPeer() string {
	if len(s.votersAtStop) != 1 || s.hadSpare {
		return ""
	}
	return s.epochs.nameOf(s.votersAtStop[0])
}

// GossipKey returns the key of this daemon's gossip. A stopped peer gets a key of its own, so that the others do not
// count on it or its copies.
func (s *SplitBrainGuard) GossipKey() []byte {
	epoch := s.epochs.ID.Epoch
	if s.stopped {
		epoch = epoch.Next(0, 0, time.Time{})
	}
	return identity.GossipKey(s.epochs.ID.Secret, epoch)
}

// Confirmed reports whether no storing peer can have a different history unnoticed. Until then an extent that the state
// does not name may belong to files that were written after this peer's backup. A state below level.Homes has no
// history ranges to compare.
func (s *SplitBrainGuard) Confirmed() bool {
	if s.epochs.State.Machine.Level() < level.Homes || len(s.epochs.State.Group.Status().Voters) >= 3 {
		return true
	}
	agreeingPeers := s.peersWith(historyContained)
	return !slices.ContainsFunc(s.epochs.Roster.View().Peers, func(p cluster.Peer) bool {
		_, ok := agreeingPeers[p.ID]
		return !ok && !p.NoStore && p.ID != s.epochs.ID.ID()
	})
}

// servingRivals returns the names of the admins that have just reported a different history and a leader.
func (s *SplitBrainGuard) servingRivals() []string {
	divergedPeers := s.peersWith(historyDiffers)
	maps.DeleteFunc(divergedPeers, func(_ cluster.PeerID, c peerDivergenceResult) bool {
		return !c.hasLeader || time.Since(c.receivedAt) > surveyTimeout
	})
	return s.sortedNames(s.filterAdmins(slices.Collect(maps.Keys(divergedPeers))))
}

// describeProblem explains why a different history keeps this peer from serving, and returns the command that helps.
// Both are "" if there is no such problem.
func (s *SplitBrainGuard) describeProblem() (why, advice string) {
	divergedAdmins := s.filterAdmins(s.differentPeers())
	if len(divergedAdmins) == 0 {
		return "", ""
	}
	if st := s.epochs.State.Group.Status(); !s.stopped && !s.epochs.OwnLog.Lost.Load() &&
		// It goes on, or is about to stop.
		(!st.Leader.IsZero() || len(st.Voters) < 3 || mustStop(st.Voters, divergedAdmins)) {
		return "", ""
	}

	why = fmt.Sprintf("this peer and %s have different histories, as after the restore of %s from a backup",
		strings.Join(s.sortedNames(divergedAdmins), ", "), cmp.Or(s.restoredPeer(), "a machine"))
	if len(s.servingRivals()) > 0 {
		return why + ": the others go on, and `" + adviceRejoin + "` puts this peer's history aside", adviceRejoin
	}
	why += ": both are kept; "
	if !s.stopped {
		why += "start the other voters, or "
	}
	return why + "run `" + adviceRecover + "` on the machine whose files are to stay, then `" + adviceRejoin +
		"` on the others", adviceRecover
}
