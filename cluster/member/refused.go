package member

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"dfs/cluster/datadir"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/peer"
)

// A removed peer learns of its removal from the log if it is present. If it was away, it only notices that the others
// refuse its connections. It must not wait for them forever.

// watchMembership checks whether the state still names this peer as a member. While a peer replays the log, the state
// does not name it before its own admission. So it counts as removed only if it was named before.
func (mb *Membership) watchMembership(members []cluster.Member) {
	self := mb.ID.ID()
	switch i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == self }); {
	case i >= 0:
		mb.wasListed = true
		mb.Declared.Store(members[i].State == cluster.Lost)
		if members[i].Role == cluster.Reader {
			mb.writesHeldUntil.Store(0) // from now on the role says it
		}
	case mb.wasListed:
		mb.wasListed = false
		select {
		case <-mb.removedCh:
		default:
			close(mb.removedCh)
		}
	}
}

// EndMembership ends this peer when it is no longer a member, unless the command that made it leave does that.
func (mb *Membership) EndMembership(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-mb.removedCh:
	}
	if mb.leaving.Load() {
		mb.markLeft()
		return nil
	}
	return mb.RemovedError()
}

func (mb *Membership) markLeft() {
	if err := mb.Data.MarkLeft(); err != nil {
		mb.Log.Error("cannot record that this peer was removed", "err", err)
	}
}

// RemovedError records that this peer was removed, and says so.
func (mb *Membership) RemovedError() error {
	if mb.Data.Departure() == datadir.Staying {
		mb.Data.SetDeparture(datadir.Removed)
	}
	mb.markLeft()
	return fault.Advise(fault.New("membership", fault.Refused,
		"this peer was removed from %s: its data is copied from the other peers", mb.ID.Name),
		"%s", mb.Data.RejoinKeepingAdvice())
}

// Refusers returns the names of members that refuse this peer because they do not know it as a member. They may be
// wrong, because a member that was away does not know who has joined meanwhile. So refusals count only while this peer
// has no link to another member.
func (mb *Membership) Refusers() []string {
	return mb.matchPeersIfIsolated(func(l peer.LinkState) bool { return l.Refused })
}

// DialAll opens a link to every member that has none, because only the caller learns of a refusal.
func (mb *Membership) DialAll() {
	for _, id := range mb.Roster.IDs() {
		if id != mb.ID.ID() {
			mb.Net.Send(id)
		}
	}
}

// matchPeersIfIsolated returns the names of the members whose links satisfy the function match, if no leader is known
// and no link is up.
func (mb *Membership) matchPeersIfIsolated(match func(peer.LinkState) bool) (names []string) {
	if !mb.State.Group.Status().Leader.IsZero() {
		return nil
	}
	for _, l := range mb.Net.Links() {
		if l.Up {
			return nil
		}
		if m, ok := mb.Roster.Member(l.Peer); ok && match(l) {
			names = append(names, m.Name)
		}
	}
	return names
}

// ExplainRefusal explains why this peer and the members refuse each other; "" if they do not. To a refused peer, a
// wrong clock looks like a removal. The message names the clock first, because the remedy for a removal deletes this
// peer's data.
func (mb *Membership) ExplainRefusal() string {
	if who := mb.Refusers(); len(who) > 0 {
		return RefusedText(who, mb.ID.Name, time.Now())
	}
	if who := mb.matchPeersIfIsolated(func(l peer.LinkState) bool { return l.BadCertDates }); len(who) > 0 {
		return fmt.Sprintf("a clock is wrong: here it is %s, and the certificate of %s is not valid then",
			formatTime(time.Now()), strings.Join(who, " and of "))
	}
	return ""
}

// RefusedText says that the peers in refusers refuse this one as a member of clusterName.
func RefusedText(refusers []string, clusterName string, now time.Time) string {
	verb := "take"
	if len(refusers) == 1 {
		verb = "takes"
	}
	return fmt.Sprintf(
		"%s no longer %s this peer for a member of %s: a clock is wrong (here it is %s), or it was removed",
		strings.Join(refusers, " and "), verb, clusterName, formatTime(now))
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }
