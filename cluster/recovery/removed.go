package recovery

import (
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"dfs/cluster/datadir"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/peer"
)

// electionGrace is the time for which a removed peer without a leader still counts on its other voters.
const electionGrace = 15 * time.Second

var errRemoved = fault.New("change", fault.ReadOnly,
	"this machine was removed from the drive, and is read-only; dfsctl status says how to go on")

// removalState is this peer's knowledge that a recovered drive has removed it.
type removalState struct {
	enforcedNotice atomic.Pointer[datadir.PeerEvictionNotice] // the notice, while it makes this peer read-only

	mu               clock.Mutex
	notice           *datadir.PeerEvictionNotice
	lastVoterContact time.Time // when this peer last served with another voter
}

func (r *removalState) load(data string) {
	r.notice = datadir.RemovalOf(data)
	r.enforcedNotice.Store(r.notice)
}

// RemovedErr returns fault.ReadOnly if programs must not change anything, because this peer was removed.
func (e *EpochManager) RemovedErr() error {
	if e.removal.enforcedNotice.Load() == nil {
		return nil
	}
	return errRemoved
}

// RemovalText tells people why RemovedErr refuses changes, or returns "".
func (e *EpochManager) RemovalText() string {
	e.watchRemoval() // Watch runs only once this peer has served
	if r := e.removal.enforcedNotice.Load(); r != nil {
		return e.describeRemoval(r)
	}
	return ""
}

// CannotRejoin reports whether the recovered drive no longer has this peer as a member.
func (e *EpochManager) CannotRejoin() bool {
	return e.RemovedErr() != nil || slices.ContainsFunc(e.laterEpochMembers(), hasRemoved)
}

func (e *EpochManager) describeRemoval(r *datadir.PeerEvictionNotice) string {
	return fmt.Sprintf("there are two drives: %s has removed this peer, which takes no more changes; "+
		"its files stay here, and the other drive may lack the newest ones", e.nameOf(r.By))
}

// watchRemoval records a removal, and decides whether it makes this peer read-only.
func (e *EpochManager) watchRemoval() {
	removal := &e.removal
	removal.mu.Lock()
	defer removal.mu.Unlock()

	oldNotice := removal.notice
	if removal.notice == nil {
		removal.notice = e.reportedRemoval()
	} else if e.isRemovalOverruled(removal.notice) {
		removal.notice = nil
	}

	if removal.notice != oldNotice {
		if err := e.Data.SetRemoval(removal.notice); err != nil {
			e.Log.Error("cannot record whether this peer was removed", "err", err)
		}
	}

	if removal.notice == nil {
		removal.enforcedNotice.Store(nil)
		return
	}

	status := e.State.Group.Status()
	if !status.Leader.IsZero() && (status.Leader != e.ID.ID() || len(status.Voters) > 1) {
		removal.lastVoterContact = time.Now()
	}

	if time.Since(removal.lastVoterContact) < electionGrace {
		removal.enforcedNotice.Store(nil)
	} else if removal.enforcedNotice.Swap(removal.notice) == nil && e.HeldBack() == "" {
		// the hold has an event of its own
		text := e.describeRemoval(removal.notice) + "; " + e.adviceRemoved()
		e.Log.Error("this peer is read-only", "why", text)
		e.Events.Add("recovered apart", text)
	}
}

// reportedRemoval returns the removal that an admin has just reported, or nil. Other peers do not count, because any
// peer can recover a drive of its own. Nor does the drive that this peer has left behind by a recovery.
func (e *EpochManager) reportedRemoval() *datadir.PeerEvictionNotice {
	ownEpoch := e.ID.Epoch
	for _, a := range e.otherEpochMembers() {
		if !hasRemoved(a) || a.Epoch.Number < ownEpoch.Number || !e.knowsAsAdmin(a.Peer) {
			continue
		}
		r := &datadir.PeerEvictionNotice{
			By:     a.Peer,
			Epoch:  ownEpoch,
			Shared: a.Epoch.Index,
			Index:  max(e.State.Machine.Applied(), e.unappliedRoles.lastIndex),
		}
		if a.Epoch.Number != ownEpoch.Number+1 { // that index is not from this peer's epoch
			r.Shared = min(ownEpoch.Index, a.Epoch.Index)
		}
		return r
	}
	return nil
}

// isRemovalOverruled reports whether a person has overruled a removal: one side has rejoined, or this one has removed
// the other.
func (e *EpochManager) isRemovalOverruled(r *datadir.PeerEvictionNotice) bool {
	replayed := e.State.Machine.Applied() > r.Index // an earlier state may not know the admin yet
	_, isMember, err := e.Members.LookupMember(r.By)
	linked := slices.ContainsFunc(e.Net.Links(), func(l peer.LinkState) bool { return l.Peer == r.By && l.Up })
	return linked || !r.Epoch.Same(e.ID.Epoch) || (replayed && err == nil && !isMember)
}

// hasRemoved reports whether a has removed this peer, which then cannot rejoin.
func hasRemoved(a peer.OtherEpochPeer) bool { return a.Answered && !a.Member }

// adviceRemoved ends with a command to which --data can be appended.
func (e *EpochManager) adviceRemoved() string {
	command := "dfsd setup"
	if runtime.GOOS != "linux" {
		command = "dfsd leave --put-aside"
	}
	return "to join the drive again, and keep this machine's files for `dfsd salvage`: " + command
}
