package node

import (
	"slices"
	"strings"

	"dfs/cluster"
	"dfs/cluster/state"
)

// comings notices which members come and go. The leader tells everybody; the zero value is for a new leader.
type comings struct {
	seen map[cluster.PeerID]coming // nil before the first look
}

type coming struct {
	name string
	away bool
	dead bool // this absence has outlasted the grace time
}

// told is an event for people.
type told struct{ kind, text string }

// look returns what has happened since the last look, by the names of the members. The first look returns nothing:
// somebody else was the leader before.
func (c *comings) look(members []cluster.Peer, away map[cluster.PeerID]state.Absence) (news []told) {
	now := map[cluster.PeerID]coming{}
	for _, p := range members {
		was, known := c.seen[p.ID]
		is := coming{name: p.Name, away: away[p.ID].Since != 0}
		is.dead = is.away && (was.dead || p.State == cluster.Dead)
		now[p.ID] = is
		switch {
		case c.seen == nil || known && was.away == is.away:
		case !known:
			news = append(news, told{"peer joined", p.Name + " is a member now"})
		case is.away && away[p.ID].Planned:
			news = append(news, told{"peer stopped", p.Name + " was stopped or suspended"})
		case is.away:
			news = append(news, told{"peer silent", p.Name + " does not answer"})
		case was.dead:
			news = append(news, told{"peer returned", p.Name + " is back after a long absence: its copies count again"})
		case was.away:
			news = append(news, told{"peer back", p.Name + " answers again"})
		}
	}
	for id, was := range c.seen {
		if _, there := now[id]; !there {
			news = append(news, told{"peer removed", was.name + " is no member any more"})
		}
	}
	c.seen = now
	slices.SortFunc(news, func(a, b told) int { return strings.Compare(a.text, b.text) })
	return news
}
