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
	report   PeerSelfReport
	reports  uint64

	standby    bool // it said so at its last check-in
	direct     bool // check-ins watch it instead of the group, and the last one has succeeded
	checkInDue bool // a check-in is due at once
	checkingIn bool // a check-in is in progress
}

// Hints returns a hint for every member, this one included.
func (g *Gossip) Hints() map[cluster.PeerID]PeerLivenessHint {
	members := g.opts.Members()
	g.mu.Lock()
	defer g.mu.Unlock()
	hints := make(map[cluster.PeerID]PeerLivenessHint, len(members))
	for _, id := range members {
		hint := PeerLivenessHint{Seen: cluster.Dead}
		if status := g.peers[id]; status != nil {
			hint = PeerLivenessHint{Seen: status.state(), Since: status.since, RTT: status.rtt, Report: status.report,
				Reports: status.reports}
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
	status := g.peers[id]
	return status != nil && (status.up || status.standby)
}

// recordStatus records whether a peer is up, and its report.
func (g *Gossip) recordStatus(id cluster.PeerID, up bool, meta []byte) {
	report, err := decodeReport(meta)
	g.editStatus(id, func(status *peerStatus) {
		if status.up != up {
			status.up = up
			status.answered = time.Now()
			status.suspect = false
			switch {
			case up && status.standby: // it has restarted, or the news is old
				status.checkInDue = true
			case up:
				status.direct = status.direct && g.standby
			case !status.standby && id != g.opts.Self:
				status.direct = false
				g.losses = append(g.losses, id)
			}
		}
		if err == nil && (up || !status.direct) {
			status.setReport(report)
		}
	})
}

// editStatus changes the hints about a peer, under mu.
func (g *Gossip) editStatus(id cluster.PeerID, change func(*peerStatus)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	status := g.peers[id]
	if status == nil {
		status = &peerStatus{}
		g.peers[id] = status
	}
	status.update(time.Now(), func() { change(status) })
	g.signalChange()
	if status.checkInDue || len(g.losses) > 0 {
		clock.Wake(g.checkInDue)
	}
}

func (s *peerStatus) setReport(r PeerSelfReport) {
	if r != s.report {
		s.report = r
		s.reports++
	}
}

// recordAnswer records an answer of a peer, and the round-trip time if that was measured.
func (g *Gossip) recordAnswer(id cluster.PeerID, rtt time.Duration) {
	g.mu.Lock()
	status := g.peers[id]
	if status == nil {
		g.mu.Unlock()
		return
	}

	status.answered = time.Now()
	changed := status.update(status.answered, func() { status.suspect = false })
	if rtt > 0 {
		status.rtt = rtt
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
	upCount := 0
	for id, status := range g.peers {
		if !members[id] && !status.up {
			delete(g.peers, id)
		}
		if status.up {
			upCount++
		}
	}

	timeout := silentRounds * g.opts.Probe * time.Duration(max(upCount, 2)) // each probe goes to one peer
	changed := false
	for id, status := range g.peers {
		late := id != g.opts.Self && status.up && now.Sub(status.answered) > timeout
		changed = status.update(now, func() {
			status.slow = slow[id]
			status.suspect = status.suspect || late
		}) || changed
	}

	g.mu.Unlock()
	if changed {
		g.signalChange()
	}
}
