package member

import (
	"slices"
	"strings"

	"dfs/cluster/state"
	"dfs/net/cluster"
)

// memberWatch notices which members come and go. The leader tells everybody; the zero value is for a new leader.
type memberWatch struct {
	seen map[cluster.PeerID]memberState // nil before the first look
}

type memberState struct {
	name string
	away bool
	dead bool // this absence has outlasted the grace time
}

// userEvent is an event for people.
type userEvent struct{ kind, text string }

// detectChanges returns what has happened since the last look, by the names of the members. The first look returns
// nothing: somebody else was the leader before.
func (c *memberWatch) detectChanges(members []cluster.Peer, away map[cluster.PeerID]state.Absence) (news []userEvent) {
	now := map[cluster.PeerID]memberState{}
	for _, p := range members {
		was, known := c.seen[p.ID]
		is := memberState{name: p.Name, away: away[p.ID].Since != 0}
		is.dead = is.away && !p.NoStore && (was.dead || p.State == cluster.Dead)
		now[p.ID] = is

		switch {
		case c.seen == nil || (known && was.away == is.away):
		case !known:
			news = append(news, userEvent{"peer joined", p.Name + " is a member now"})
		case is.away && away[p.ID].Planned:
			news = append(news, userEvent{"peer stopped", p.Name + " was stopped or suspended"})
		case is.away:
			news = append(news, userEvent{"peer silent", p.Name + " does not answer"})
		case was.dead:
			news = append(news, userEvent{"peer returned",
				p.Name + " is back after a long absence: its copies count again"})
		case was.away:
			news = append(news, userEvent{"peer back", p.Name + " answers again"})
		}
	}

	for id, was := range c.seen {
		if _, there := now[id]; !there {
			news = append(news, userEvent{"peer removed", was.name + " is no member any more"})
		}
	}

	c.seen = now
	slices.SortFunc(news, func(a, b userEvent) int { return strings.Compare(a.text, b.text) })
	return news
}
