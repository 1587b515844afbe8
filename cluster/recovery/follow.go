package recovery

import (
	"context"
	"slices"
	"time"

	"dfs/cluster/admin"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/peer"
	"dfs/net/wire"
)

const (
	confirmAfter   = 1500 * time.Millisecond // longer than the pause between two dials to a member
	followInterval = 5 * time.Second         // while something keeps this peer from rejoining
)

// Follow rejoins a recovered drive as soon as that needs no decision of a person.
func (e *EpochManager) Follow(ctx context.Context) error {
	for clock.Await(ctx, e.laterEpochSeen) {
		// The second check gives members that were not heard at the first one the time to answer.
		if _, ok := e.epochToRejoin(ctx); ok && clock.Sleep(ctx, confirmAfter) {
			if to, ok := e.epochToRejoin(ctx); ok {
				err := e.restartAfter(func() error {
					_, err := requestRejoin(e.Data.Path, e.ID.Epoch, to, true)
					return err
				})
				if err == nil {
					return nil
				}
				e.Log.Warn("cannot rejoin the recovered drive", "err", err)
			}
		}
		clock.Sleep(ctx, followInterval)
	}
	return nil
}

// epochToRejoin returns the epoch that this peer may rejoin by itself now. It reports an obstacle as an event.
func (e *EpochManager) epochToRejoin(ctx context.Context) (_ cluster.Epoch, ok bool) {
	r, to, err := e.previewRejoin(ctx, "")
	if ctx.Err() != nil {
		return to, false
	}
	if ok = err == nil && r.Recovered && r.Obstacle == ""; !ok {
		e.announceHold()
	}
	return to, ok
}

// findInviter returns the recovering peer among the members of later epochs, and its invitation.
func findInviter(later []peer.OtherEpochPeer) (by cluster.PeerID, invitation rejoinInvitation, ok bool) {
	for _, a := range later {
		if wire.ReadKnownFields([]byte(a.Answer), invitation.fields) == nil {
			return a.Peer, invitation, true
		}
	}
	return by, rejoinInvitation{}, false
}

// describeMistake tells people why the recovery may be a mistake, or returns "". The members in others have just been
// asked in this peer's epoch.
func (e *EpochManager) describeMistake(others []surveyedMember) string {
	if e.hasUndoneRejoin() {
		return "an earlier rejoin was undone here"
	}
	_, invitation, _ := findInviter(e.laterEpochMembers())
	for _, o := range others {
		if o.responded && slices.Contains(invitation.givenUp, o.id) {
			return o.name + " was declared lost, but still runs"
		}
	}
	return ""
}

// whyInviterUntrusted tells people why the recovering peer is not known to be an admin, or returns "".
func (e *EpochManager) whyInviterUntrusted() string {
	by, _, ok := findInviter(e.laterEpochMembers())
	switch {
	case !ok:
		return "the machine that recovered the drive is off, or its dfs is older"
	case !e.knowsAsAdmin(by):
		return e.nameOf(by) + " has recovered the drive, but is not known here as an admin"
	}
	return ""
}

// rejoinObstacle tells people why this peer does not make the rejoin r by itself, or returns "".
func (e *EpochManager) rejoinObstacle(r admin.Rejoin, mistake string) string {
	_, invitation, _ := findInviter(e.laterEpochMembers())
	switch {
	case slices.Contains(invitation.givenUp, e.ID.ID()):
		return "it was declared lost"
	case mistake != "":
		return mistake
	case r.HasUnsent():
		return "it may have files that it has not sent yet"
	case r.HasOwnChanges():
		return "it may have changes that the recovered drive lacks"
	case r.Doubt != "":
		return r.Doubt
	case !e.State.Group.Status().Leader.IsZero():
		return "its old drive still works"
	}
	return ""
}

// isHistoryUnconfirmed reports whether the recovering peer has answered, without confirming this peer's history. Terms
// and indexes do not prove that, because a voter that was restored from a backup uses them again.
func (e *EpochManager) isHistoryUnconfirmed() bool {
	_, invitation, ok := findInviter(e.laterEpochMembers())
	tip, err := e.Histories.history.tip()
	return ok && (err != nil || tip.First == 0 || invitation.confirmedTip != tip)
}

// hasUndoneRejoin reports whether this peer has returned from a later epoch, or cannot tell.
func (e *EpochManager) hasUndoneRejoin() bool {
	var record rejoinRecord
	return readJSONFile(e.Data.Path, rejoinedFile, &record) != nil || record.Highest > e.ID.Epoch.Number
}

// hasAutoRejoined reports whether this peer has come to its epoch by itself, and has met no newer drive since.
func (e *EpochManager) hasAutoRejoined() bool {
	var record rejoinRecord
	if readJSONFile(e.Data.Path, rejoinedFile, &record) != nil || !record.ByItself || !record.To.Same(e.ID.Epoch) {
		return false
	}
	isRival := func(a peer.OtherEpochPeer) bool { return a.Epoch.Number >= e.ID.Epoch.Number }
	return !slices.ContainsFunc(e.otherEpochMembers(), isRival) && len(e.Histories.differentPeers()) == 0
}
