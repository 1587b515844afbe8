package gossip

import (
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
)

// silentRounds is the number of probe rounds without an answer after which this peer suspects another. The other
// members may still get answers.
const silentRounds = 3

// peerStatus holds the hints about one peer.
type peerStatus struct {
	up       bool // memberlist regards it as alive
	suspect  bool
	slow     bool // see Options.Slow
	since    time.Time
	answered time.Time // when it last answered this peer, or came up
	rtt      time.Duration
	report   Report
	reports  uint64

	standby    bool // it said so at its last check-in
	direct     bool // check-ins watch it instead of the group, and the last one has succeeded
	checkInDue bool // a check-in is due at once
	checkingIn bool // a check-in is in progress
}

// Hints returns a hint for every member, this one included.
func (g *Gossip) Hints() map[cluster.PeerID]Hint {
	members := g.opts.Members()
	g.mu.Lock()
	defer g.mu.Unlock()
	hints := make(map[cluster.PeerID]Hint, len(members))
	for _, id := range members {
		hint := Hint{Seen: cluster.Dead}
		if h := g.peers[id]; h != nil {
			hint = Hint{Seen: h.state(), Since: h.since, RTT: h.rtt, Report: h.report, Reports: h.reports}
		}
		if id == g.opts.Self {
			hint.Seen = cluster.Alive
			hint.Report = g.report
		}
		hints[id] = hint
	}
	return hints
}

func (s *peerStatus) state() cluster.State {
	switch {
	case s.slow, s.direct:
		return cluster.Alive
	case !s.up:
		return cluster.Dead
	case s.suspect:
		return cluster.Suspect
	}
	return cluster.Alive
}

// update makes a change, and reports whether the peer is in another state then.
func (s *peerStatus) update(now time.Time, change func()) bool {
	before := s.state()
	change()
	if s.state() == before {
		return false
	}
	s.since = now
	return true
}

func (g *Gossip) isAlive(id cluster.PeerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.peers[id]
	return h != nil && (h.up || h.standby)
}

// recordStatus records whether a peer is up, and its report.
func (g *Gossip) recordStatus(id cluster.PeerID, up bool, meta []byte) {
	report, err := decodeReport(meta)
	g.editStatus(id, func(h *peerStatus) {
		if h.up != up {
			h.up = up
			h.answered = time.Now()
			h.suspect = false
			switch {
			case up && h.standby: // it has restarted, or the news is old
				h.checkInDue = true
			case up:
				h.direct = h.direct && g.standby
			case !h.standby && id != g.opts.Self:
				h.direct = false
				g.losses = append(g.losses, id)
			}
		}
		if err == nil && (up || !h.direct) {
			h.setReport(report)
		}
	})
}

// editStatus changes the hints about a peer, under mu.
func (g *Gossip) editStatus(id cluster.PeerID, change func(*peerStatus)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.peers[id]
	if h == nil {
		h = &peerStatus{}
		g.peers[id] = h
	}
	h.update(time.Now(), func() { change(h) })
	g.signalChange()
	if h.checkInDue || len(g.losses) > 0 {
		clock.Wake(g.checkInDue)
	}
}

func (s *peerStatus) setReport(r Report) {
	if r != s.report {
		s.report = r
		s.reports++
	}
}

// recordAnswer records an answer of a peer, and the round-trip time if that was measured.
func (g *Gossip) recordAnswer(id cluster.PeerID, rtt time.Duration) {
	g.mu.Lock()
	h := g.peers[id]
	if h == nil {
		g.mu.Unlock()
		return
	}

	h.answered = time.Now()
	changed := h.update(h.answered, func() { h.suspect = false })
	if rtt > 0 {
		h.rtt = rtt
	}
	g.mu.Unlock()
	if changed {
		g.signalChange()
	}
}

// markSuspects marks peers that have not answered this peer's probes for some rounds, and forgets former members.
func (g *Gossip) markSuspects() {
	members := map[cluster.PeerID]bool{}
	slow := map[cluster.PeerID]bool{}
	for _, id := range g.opts.Members() {
		members[id] = true
		slow[id] = g.opts.Slow(id)
	}

	now := time.Now()
	g.mu.Lock()
	up := 0
	for id, h := range g.peers {
		if !members[id] && !h.up {
			delete(g.peers, id)
		}
		if h.up {
			up++
		}
	}

	timeout := silentRounds * g.opts.Probe * time.Duration(max(up, 2)) // each probe goes to one peer
	changed := false
	for id, h := range g.peers {
		late := id != g.opts.Self && h.up && now.Sub(h.answered) > timeout
		changed = h.update(now, func() {
			h.slow = slow[id]
			h.suspect = h.suspect || late
		}) || changed
	}

	g.mu.Unlock()
	if changed {
		g.signalChange()
	}
}
