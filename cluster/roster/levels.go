package roster

import (
	"context"
	"slices"
	"strings"
	"time"

	"dfs/cluster/gossip"
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/cluster"
)

// levelDelay is how long all members must have supported the next format level before it begins. By then every peer has
// heard of a member that another peer admits at the same time.
const levelDelay = 2 * time.Second

// levelRepeatInterval is how often the level is logged again for a member that was downgraded.
const levelRepeatInterval = 10 * time.Second

// UpdateAdvice is the next step for a cluster below level.Floor. It ends with a command, because callers add --data.
const UpdateAdvice = "on each peer with an older dfs, end the programs that use the drive, stop dfs, update it, " +
	"and start it; then here: dfsctl wait ready"

// FormatLevelNegotiator knows which format levels the members support, and raises the cluster's level.
type FormatLevelNegotiator struct {
	Roster  *Roster
	Current level.FormatLevelSource // the cluster's present level

	Since          time.Time // used only by the leader: since then all support the next level; zero: they do not
	lastReloggedAt time.Time // used only by the leader: when the level was last logged again
}

var _ state.SupportedFormatSource = (*Roster)(nil)

// Understood implements state.SupportedFormatSource. Absent members hold back only the levels above level.Floor. Their
// reports are forgotten when all peers stop, so one laptop in a drawer would otherwise keep the drive from serving.
func (r *Roster) Understood() (lowest uint32, oldMembers string) {
	members := r.View().Peers
	lowest, oldMembers = lowestSupported(members)
	if lowest < level.Floor {
		lowestPresent, _ := lowestSupported(r.withoutAbsent(members))
		lowest = min(lowestPresent, level.Floor)
	}
	return lowest, oldMembers
}

// withoutAbsent returns the present members. A member that gossip has not heard yet looks dead, so a link counts too.
func (r *Roster) withoutAbsent(members []cluster.Peer) []cluster.Peer {
	return slices.DeleteFunc(slices.Clone(members), func(p cluster.Peer) bool {
		return p.Seen == cluster.Dead && (r.Linked == nil || !r.Linked(p.ID))
	})
}

// HasReported reports whether the running program of a peer is known to support a format level. The last report of a
// dead peer does not count, because it may return with another program.
func (r *Roster) HasReported(id cluster.PeerID, formatLevel uint32) bool {
	h := r.AllHints()[id]
	return formatLevel <= level.First || (h.Seen != cluster.Dead && h.Level >= formatLevel)
}

// PresentOldMembers names the present members that are not known to run this program's level, or returns "". Below
// level.Floor even one that supports the floor is in the way, because it does not raise the level while it leads.
func (l *FormatLevelNegotiator) PresentOldMembers() string {
	_, oldMembers := lowestSupported(l.Roster.withoutAbsent(l.Roster.View().Peers))
	return oldMembers
}

// HeldBack names the members that keep the cluster at an earlier level than this program's, or "".
func (l *FormatLevelNegotiator) HeldBack() string {
	if l.Current.Level() >= level.Newest {
		return ""
	}
	_, behind := l.Roster.Understood()
	return behind
}

// Needed returns the level that a new member must support: the cluster's, or the next one if only the new member would
// prevent it. An older peer that is admitted just before the level rises would be stopped by the new level.
func (l *FormatLevelNegotiator) Needed() uint32 {
	next, _ := l.Roster.Understood()
	return max(next, l.Current.Level(), level.Floor)
}

// proposeFunc carries a fact through the log and returns its result.
type proposeFunc func(context.Context, state.ClusterFactOp) ([]byte, error)

// Raise begins level.Floor once all present members support it, and a later level once the absent ones do too. Only the
// leader calls it.
func (l *FormatLevelNegotiator) Raise(ctx context.Context, now time.Time, propose proposeFunc) error {
	next, _ := l.Roster.Understood()
	current := l.Current.Level()
	if l.hasDowngraded(current) && now.Sub(l.lastReloggedAt) >= levelRepeatInterval {
		l.lastReloggedAt = now
		_, err := propose(ctx, state.RaiseFormatLevel{Level: current})
		return err
	}

	switch {
	case next <= current || next < level.Floor:
		l.Since = time.Time{}
		return nil
	case l.Since.IsZero():
		l.Since = now
		return nil
	case now.Sub(l.Since) < levelDelay:
		return nil
	}

	l.Since = time.Time{}
	_, err := propose(ctx, state.RaiseFormatLevel{Level: next})
	return err
}

// hasDowngraded reports whether a present member runs a version that does not support the cluster's level. Such a
// member was downgraded, or was away when the floor began. It would continue until it misreads something. An op of the
// cluster's level stops it instead, with an error that says what to do.
func (l *FormatLevelNegotiator) hasDowngraded(current uint32) bool {
	return slices.ContainsFunc(l.Roster.View().Peers, func(p cluster.Peer) bool {
		return p.Seen == cluster.Alive && p.Level > 0 && p.Level < current
	})
}

// lowestSupported returns the highest level that all members support, and names the members that support less than this
// program. A member that was never heard counts as the first version.
func lowestSupported(members []cluster.Peer) (lowest uint32, oldMembers string) {
	lowest = level.Newest
	var reasons []string
	for _, p := range members {
		lowest = min(lowest, max(p.Level, level.First))
		switch {
		case p.Level == 0:
			reasons = append(reasons, p.Name+" has not been heard yet")
		case p.Level < level.Newest:
			reasons = append(reasons, p.Name+" runs an older dfs")
		}
	}
	slices.Sort(reasons)
	return lowest, strings.Join(reasons, ", ")
}

// LevelOf returns the level that a member has reported.
func LevelOf(h gossip.PeerLivenessHint) uint32 {
	if h.Reports == 0 {
		return 0
	}
	return max(h.Report.Level, level.First)
}
