package member

import (
	"slices"
	"strings"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// joinLeaveDetector notices which members come and go. The leader tells everybody; the zero value is for a new leader.
type joinLeaveDetector struct {
	lastSeen map[cluster.PeerID]lastSeenLiveness // nil before the first check
}

type lastSeenLiveness struct {
	name string
	away bool
	dead bool // this absence has outlasted the grace time
}

// membershipNotice is an event for people.
type membershipNotice struct{ kind, text string }

// detectChanges returns what has happened since the last call, by the names of the members. The first call returns
// nothing: somebody else was the leader before.
func (d *joinLeaveDetector) detectChanges(
	members []cluster.Peer, absences map[cluster.PeerID]state.MemberDowntime,
) (events []membershipNotice) {
	current := map[cluster.PeerID]lastSeenLiveness{}
	for _, p := range members {
		before, known := d.lastSeen[p.ID]
		after := lastSeenLiveness{name: p.Name, away: absences[p.ID].Since != 0}
		after.dead = after.away && !p.NoStore && (before.dead || p.State == cluster.Dead)
		current[p.ID] = after

		switch {
		case d.lastSeen == nil || (known && before.away == after.away):
		case !known:
			events = append(events, membershipNotice{"peer joined", p.Name + " is a member now"})
		case after.away && absences[p.ID].Planned:
			events = append(events, membershipNotice{"peer stopped", p.Name + " was stopped or suspended"})
		case after.away:
			events = append(events, membershipNotice{"peer silent", p.Name + " does not answer"})
		case before.dead:
			events = append(events, membershipNotice{"peer returned",
				p.Name + " is back after a long absence: its copies count again"})
		case before.away:
			events = append(events, membershipNotice{"peer back", p.Name + " answers again"})
		}
	}

	for id, before := range d.lastSeen {
		if _, exists := current[id]; !exists {
			events = append(events, membershipNotice{"peer removed", before.name + " is no member any more"})
		}
	}

	d.lastSeen = current
	slices.SortFunc(events, func(a, b membershipNotice) int { return strings.Compare(a.text, b.text) })
	return events
}
