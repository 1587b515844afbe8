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
	aliveInGroup bool // memberlist regards it as alive
	suspect      bool
	slow         bool // see Options.Slow
	stateSince   time.Time
	lastAnswer   time.Time // when it last answered this peer, or came up
	rtt          time.Duration
	report       PeerSelfReport
	reportCount  uint64

	standby        bool // it said so at its last check-in
	aliveByCheckIn bool // check-ins watch it instead of the group, and the last one has succeeded
	checkInDue     bool // a check-in is due at once
	checkingIn     bool // a check-in is in progress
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
			hint = PeerLivenessHint{
				Seen:    status.state(),
				Since:   status.stateSince,
				RTT:     status.rtt,
				Report:  status.report,
				Reports: status.reportCount,
			}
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
	case s.slow, s.aliveByCheckIn:
		return cluster.Alive
	case !s.aliveInGroup:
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
	s.stateSince = now
	return true
}

func (g *Gossip) isAlive(id cluster.PeerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	status := g.peers[id]
	return status != nil && (status.aliveInGroup || status.standby)
}

// recordStatus records whether a peer is up, and its report.
func (g *Gossip) recordStatus(id cluster.PeerID, up bool, meta []byte) {
	report, err := decodeReport(meta)
	g.editStatus(id, func(status *peerStatus) {
		if status.aliveInGroup != up {
			status.aliveInGroup = up
			status.lastAnswer = time.Now()
			status.suspect = false
			switch {
			case up && status.standby: // it has restarted, or the news is old
				status.checkInDue = true
			case up:
				status.aliveByCheckIn = status.aliveByCheckIn && g.standby
			case !status.standby && id != g.opts.Self:
				status.aliveByCheckIn = false
				g.unannouncedDeaths = append(g.unannouncedDeaths, id)
			}
		}
		if err == nil && (up || !status.aliveByCheckIn) {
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
	if status.checkInDue || len(g.unannouncedDeaths) > 0 {
		clock.Wake(g.checkInDue)
	}
}

func (s *peerStatus) setReport(r PeerSelfReport) {
	if r != s.report {
		s.report = r
		s.reportCount++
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

	status.lastAnswer = time.Now()
	changed := status.update(status.lastAnswer, func() { status.suspect = false })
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
	isMember := map[cluster.PeerID]bool{}
	isSlow := map[cluster.PeerID]bool{}
	for _, id := range g.opts.Members() {
		isMember[id] = true
		isSlow[id] = g.opts.Slow(id)
	}

	now := time.Now()
	g.mu.Lock()
	upCount := 0
	for id, status := range g.peers {
		if !isMember[id] && !status.aliveInGroup {
			delete(g.peers, id)
		}
		if status.aliveInGroup {
			upCount++
		}
	}

	timeout := silentRounds * g.opts.Probe * time.Duration(max(upCount, 2)) // each probe goes to one peer
	changed := false
	for id, status := range g.peers {
		timedOut := id != g.opts.Self && status.aliveInGroup && now.Sub(status.lastAnswer) > timeout
		changed = status.update(now, func() {
			status.slow = isSlow[id]
			status.suspect = status.suspect || timedOut
		}) || changed
	}

	g.mu.Unlock()
	if changed {
		g.signalChange()
	}
}
