package member

import (
	"slices"
	"strings"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// memberWatch notices which members come and go. The leader tells everybody; the zero value is for a new leader.
type memberWatch struct {
	seen map[cluster.PeerID]memberState // nil before the first check
}

type memberState struct {
	name string
	away bool
	dead bool // this absence has outlasted the grace time
}

// userEvent is an event for people.
type userEvent struct{ kind, text string }

// detectChanges returns what has happened since the last call, by the names of the members. The first call returns
// nothing: somebody else was the leader before.
func (c *memberWatch) detectChanges(
	members []cluster.Peer, away map[cluster.PeerID]state.Absence,
) (events []userEvent) {
	current := map[cluster.PeerID]memberState{}
	for _, p := range members {
		before, known := c.seen[p.ID]
		after := memberState{name: p.Name, away: away[p.ID].Since != 0}
		after.dead = after.away && !p.NoStore && (before.dead || p.State == cluster.Dead)
		current[p.ID] = after

		switch {
		case c.seen == nil || (known && before.away == after.away):
		case !known:
			events = append(events, userEvent{"peer joined", p.Name + " is a member now"})
		case after.away && away[p.ID].Planned:
			events = append(events, userEvent{"peer stopped", p.Name + " was stopped or suspended"})
		case after.away:
			events = append(events, userEvent{"peer silent", p.Name + " does not answer"})
		case before.dead:
			events = append(events, userEvent{"peer returned",
				p.Name + " is back after a long absence: its copies count again"})
		case before.away:
			events = append(events, userEvent{"peer back", p.Name + " answers again"})
		}
	}

	for id, before := range c.seen {
		if _, exists := current[id]; !exists {
			events = append(events, userEvent{"peer removed", before.name + " is no member any more"})
		}
	}

	c.seen = current
	slices.SortFunc(events, func(a, b userEvent) int { return strings.Compare(a.text, b.text) })
	return events
}
