package recovery

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/statelog"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

const (
	holdInterval     = 500 * time.Millisecond // time between two checks of the refusals
	firstCallTimeout = 500 * time.Millisecond // time limit for the first calls, before the log is opened
	linkPollInterval = 10 * time.Millisecond
)

// Rejoin implements admin.RecoveryHandler.
func (e *EpochManager) Rejoin(ctx context.Context, epoch string, yes bool) (admin.Rejoin, error) {
	if own := e.ID.Epoch.String(); strings.HasPrefix(own, epoch) && e.hasAutoRejoined() {
		return admin.Rejoin{Peer: e.nameOf(e.ID.ID()), Epoch: own, To: own, By: []string{}, Already: true}, nil
	}
	preview, to, err := e.previewRejoin(ctx, epoch)
	if err != nil || !yes {
		return preview, err
	}
	err = e.restartAfter(func() (err error) {
		preview.Aside, err = RequestRejoin(e.Data.Path, e.ID.Epoch, to)
		return err
	})
	preview.Begun = err == nil
	return preview, err
}

// previewRejoin describes a rejoin of the drive whose epoch begins with prefix.
func (e *EpochManager) previewRejoin(
	ctx context.Context, prefix string,
) (preview admin.Rejoin, to cluster.Epoch, err error) {
	preview = admin.Rejoin{Peer: e.nameOf(e.ID.ID()), Epoch: e.ID.Epoch.String(), By: []string{}}
	to, memberNames, err := e.driveToRejoin(ctx, prefix)
	if err != nil {
		return preview, to, err
	}

	preview.By = memberNames
	preview.To = to.String()
	preview.Recovered = to.Number > e.ID.Epoch.Number
	if to.Number < e.ID.Epoch.Number {
		preview.Followers = e.linkedNames()
	}

	var others []surveyedMember
	if preview.Recovered { // first, because it may take seconds, in which programs can write
		_, others = e.survey(ctx, e.Roster.View())
	}

	var since time.Time
	preview.Missed = to.Number > e.ID.Epoch.Number+1
	if !preview.Missed {
		preview.Entries, preview.More, since = e.State.Group.EntriesBeyond(to)
	}
	if e.OwnLog.Lost.Load() { // its state may still have changes that the other drive lacks
		preview.More = e.State.Machine.Applied() > to.Index
	}

	preview.Different = len(e.Histories.differentPeers()) > 0
	if preview.Different { // terms and indexes say nothing then
		preview.Entries = 0
		preview.More = true
		since = time.Time{}
	}

	e.Unsent(&preview)
	if !since.IsZero() {
		preview.Since = &since
	}

	if preview.Recovered {
		preview.More = preview.More || (preview.Entries == 0 && e.isHistoryUnconfirmed())
		mistake := e.describeMistake(others)
		preview.Doubt = cmp.Or(mistake, e.whyInviterUntrusted())
		preview.Obstacle = e.rejoinObstacle(preview, mistake)
	}
	return preview, to, nil
}

// linkedNames returns the names of the members that are connected to this peer, and so share its epoch.
func (e *EpochManager) linkedNames() (names []string) {
	for _, l := range e.Net.Links() {
		if l.Up {
			names = append(names, e.nameOf(l.Peer))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// driveToRejoin returns the epoch of the others, which must begin with prefix, and their names. It is this peer's own
// epoch if they have gone on with a different history.
func (e *EpochManager) driveToRejoin(
	ctx context.Context, prefix string,
) (to cluster.Epoch, memberNames []string, err error) {
	start := time.Now()
	e.callOtherEpochs(ctx, start)
	if why, _ := e.Histories.describeProblem(); why != "" && len(e.otherEpochMembers()) == 0 {
		if memberNames = e.Histories.servingRivals(); len(memberNames) == 0 {
			return to, nil, fault.Advise(fault.New("rejoin", fault.Refused, "no peer serves the other history now"),
				"start the other peers, run %s on one of them, and try again", adviceRecover)
		}
		if strings.HasPrefix(e.ID.Epoch.String(), prefix) {
			return e.ID.Epoch, memberNames, nil
		}
	}

	candidates := otherEpochMembers{
		ownEpoch:      e.ID.Epoch,
		members:       e.otherEpochMembers(),
		refuserNames:  e.refuserNames(),
		askedAt:       start,
		nameOf:        e.nameOf,
		removedAdvice: e.adviceRemoved(),
	}
	return candidates.chooseEpoch(prefix)
}

// refuserNames returns the names of the members that keep this peer from serving.
func (e *EpochManager) refuserNames() (names []string) {
	e.mu.Lock()
	refusers := slices.Clone(e.refusedBy)
	e.mu.Unlock()
	for _, a := range refusers {
		names = append(names, e.nameOf(a.Peer))
	}
	return names
}

// callOtherEpochs calls the members of other epochs or histories. It waits until all of them were heard since
// requestedAt, for a few seconds at most.
func (e *EpochManager) callOtherEpochs(ctx context.Context, askedAt time.Time) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	anySilent := func() bool {
		answered := map[cluster.PeerID]bool{}
		for id, c := range e.Histories.peersWith(historyDiffers) {
			answered[id] = !c.receivedAt.Before(askedAt)
		}
		for _, a := range e.otherEpochMembers() {
			answered[a.Peer] = !a.Heard.Before(askedAt) && a.Answered
		}
		return slices.Contains(slices.Collect(maps.Values(answered)), false)
	}

	for anySilent() {
		e.Members.DialAll()
		if !clock.Sleep(ctx, linkPollInterval) {
			return
		}
	}
}

// CountAgain makes this peer a full member again, whose replicas count, after it has checked which of them exist. The
// peer was declared dead, because it was away for long or because the cluster was recovered without it.
func (e *EpochManager) CountAgain(ctx context.Context) {
	if m, ok := e.Roster.Member(e.ID.ID()); !ok || m.State != cluster.Dead {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, statelog.OpenTimeout)
	defer cancel()
	if err := e.Members.ProposeState(ctx, e.ID.ID(), cluster.Alive); err != nil {
		e.Log.Warn("this peer's replicas do not count yet", "err", err)
		return
	}
	e.Log.Info("this peer's replicas count again")
}

// laterEpochMembers returns the members that belong to a later epoch than this peer.
func (e *EpochManager) laterEpochMembers() []peer.OtherEpochPeer {
	return slices.DeleteFunc(e.otherEpochMembers(), func(a peer.OtherEpochPeer) bool {
		return a.Epoch.Number <= e.ID.Epoch.Number
	})
}

// Hold returns when this peer may open its log. If the cluster was recovered without this peer, it would serve a second
// drive with its old data. So it first calls the others. If they refuse it, it waits until it rejoins.
// So does a peer that a different history has stopped.
func (e *EpochManager) Hold(ctx context.Context) {
	e.callAllOnce(ctx)
	for first := true; ; first = false {
		laterMembers := e.laterEpochMembers()

		e.mu.Lock()
		for _, a := range laterMembers {
			if i := slices.IndexFunc(e.refusedBy, func(h peer.OtherEpochPeer) bool { return h.Peer == a.Peer }); i < 0 {
				e.refusedBy = append(e.refusedBy, a)
			} else if a.Answered {
				e.refusedBy[i] = a
			}
		}
		for _, l := range e.Net.Links() {
			if l.Up { // that member has changed to this peer's epoch
				e.refusedBy = slices.DeleteFunc(e.refusedBy, func(h peer.OtherEpochPeer) bool {
					return h.Peer == l.Peer
				})
			}
		}
		isHeldBack := len(e.refusedBy) > 0 || e.Histories.Stopped()
		e.mu.Unlock()

		e.watchRemoval()
		if !isHeldBack || ctx.Err() != nil {
			return
		}

		if _, _, invited := findInviter(laterMembers); invited {
			clock.Wake(e.laterEpochSeen)
		} else if len(laterMembers) == 0 || !first { // a member that has only called may still invite this peer
			e.announceHold()
		}

		clock.Sleep(ctx, holdInterval)
		e.Members.DialAll()
	}
}

// announceHold reports once that this peer waits for a person.
func (e *EpochManager) announceHold() {
	why := e.HeldBack()
	event := "recovered apart"
	if why == "" || e.holdAnnounced.Swap(true) {
		return
	}
	if len(e.blockingMembers()) == 0 {
		event = "different history"
	}
	e.Log.Error("this peer serves nothing and deletes nothing", "why", why)
	e.Events.Add(event, why)
}

// callAllOnce calls every other member, and waits for a moment until each has answered or failed.
func (e *EpochManager) callAllOnce(ctx context.Context) {
	callCtx, cancel := context.WithTimeout(ctx, firstCallTimeout)
	defer cancel()
	e.Members.DialAll()
	for callCtx.Err() == nil {
		pending := 0
		for _, l := range e.Net.Links() {
			if !l.Up && l.Fails == 0 {
				pending++
			}
		}
		if pending == 0 {
			return
		}
		clock.Sleep(callCtx, linkPollInterval)
	}
}

// HeldBack returns the reason why this peer does not serve although it could; otherwise "".
func (e *EpochManager) HeldBack() string {
	why, _ := e.Histories.describeProblem()
	return cmp.Or(e.RecoveredWithout(), why)
}

// blockingMembers returns the members of later epochs that keep this peer from serving. A peer that ran during the
// recovery is not held, but waits for a leader in vain.
func (e *EpochManager) blockingMembers() []peer.OtherEpochPeer {
	e.mu.Lock()
	refusers := slices.Clone(e.refusedBy)
	e.mu.Unlock()
	if len(refusers) == 0 && e.State.Group.Status().Leader.IsZero() {
		return e.laterEpochMembers()
	}
	return refusers
}

// RecoveredWithout describes the recovery that has left this peer behind, or returns "".
func (e *EpochManager) RecoveredWithout() string {
	blockers := e.blockingMembers()
	if len(blockers) == 0 {
		return ""
	}
	advice := "`dfsd setup` or `" + adviceRejoin + "` makes it a member again"
	if slices.ContainsFunc(blockers, hasRemoved) {
		advice = "it was removed, and may have files that the drive lacks"
	} else if e.hasUndoneRejoin() {
		advice = fmt.Sprintf("to keep the old drive, run `%s --epoch %s` there; otherwise %s",
			adviceRejoin, e.ID.Epoch, advice)
	}
	return fmt.Sprintf("the cluster was recovered without this peer, and goes on with %s: %s",
		e.nameOf(blockers[0].Peer), advice)
}
