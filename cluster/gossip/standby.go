package gossip

import (
	"context"
	"sync"
	"time"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/latency"
	"dfs/net/wire"
)

// A peer on standby leaves memberlist's group, whose pace is the same for all. Instead it checks in with each member
// now and then: one call exchanges the reports of both. The two regard each other as alive until a check-in fails.

const (
	checkInInterval = 15 * time.Second
	checkInGrace    = 3 * time.Second // after this further time, the other side calls
	checkInTries    = 2               // the first may only find that an old connection is dead

	startingPeerTimeout = time.Second // the time for which Refresh waits for a peer that has just started
)

// Kinds of the messages for Serve.
const (
	KindCheckIn = wire.KindAdmin + 50
	KindLoss    = wire.KindAdmin + 51
)

// PeerMessenger is the part of the transport that check-ins need; see package peer.
type PeerMessenger interface {
	Call(ctx context.Context, to cluster.PeerID, req, reply wire.Message) error
	Send(to cluster.PeerID, ms ...wire.Message)
	IsSilent(cluster.PeerID) bool
}

// SetStandby begins or ends this peer's standby, and tells all members. It does not block.
func (g *Gossip) SetStandby(on bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.standby = on
	g.checkInWithAllLocked()
	clock.Wake(g.standbyChanged)
}

// OnStandby reports whether a member, which may be this one, is on standby.
func (g *Gossip) OnStandby(id cluster.PeerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id == g.opts.Self {
		return g.standby
	}
	status := g.peers[id]
	return status != nil && status.standby
}

// awaitStandby waits until this peer's standby is on or off. It returns false if ctx has ended.
func (g *Gossip) awaitStandby(ctx context.Context, on bool) bool {
	for g.OnStandby(g.opts.Self) != on && clock.Await(ctx, g.standbyChanged) {
	}
	return ctx.Err() == nil
}

// Refresh renews the hints that are old because of a standby or a start, and reports whether there were any.
func (g *Gossip) Refresh(ctx context.Context) bool {
	anyStandby := g.checkInWith(ctx, func(status *peerStatus) bool {
		return status.aliveByCheckIn && (status.standby || !status.slow) &&
			time.Since(status.lastAnswer) > g.opts.Refresh
	})
	ctx, cancel := context.WithTimeout(ctx, startingPeerTimeout)
	defer cancel()
	anyStarting := g.checkInWith(ctx, func(status *peerStatus) bool {
		return status.aliveInGroup && !status.suspect && !status.slow && status.report.Unchecked()
	})
	return anyStandby || anyStarting
}

// checkInWith checks in with the chosen peers, waits for the results, and reports whether there were any.
func (g *Gossip) checkInWith(ctx context.Context, filter func(*peerStatus) bool) (started bool) {
	var calls sync.WaitGroup
	defer calls.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, status := range g.peers {
		if id != g.opts.Self && filter(status) {
			started = true
			calls.Go(func() { g.checkIn(ctx, id) })
		}
	}
	return started
}

func (g *Gossip) checkInWithAllLocked() {
	for _, status := range g.peers {
		status.checkInDue = status.checkInDue || status.aliveByCheckIn
	}
	clock.Wake(g.checkInDue)
}

// startCheckIns starts the check-ins that are due, and passes losses on to the peers on standby.
func (g *Gossip) startCheckIns(ctx context.Context, calls *sync.WaitGroup) {
	var watchedPeers, standbyPeers []cluster.PeerID
	g.mu.Lock()
	deadPeers := g.unannouncedDeaths
	g.unannouncedDeaths = nil
	for id, status := range g.peers {
		if id != g.opts.Self && (status.aliveByCheckIn || status.checkInDue) {
			watchedPeers = append(watchedPeers, id)
		}
		if status.standby {
			standbyPeers = append(standbyPeers, id)
		}
	}
	g.mu.Unlock()

	for _, lost := range deadPeers {
		for _, id := range standbyPeers {
			g.opts.Links.Send(id, &deathNotice{lost})
		}
	}

	for _, id := range watchedPeers {
		silent := g.opts.Links.IsSilent(id)
		g.mu.Lock()
		if status := g.peers[id]; status != nil && !status.checkingIn &&
			(status.checkInDue || silent || g.checkInIsDue(status)) {
			status.checkingIn = true
			status.checkInDue = false
			calls.Go(func() {
				g.checkIn(ctx, id)
				g.mu.Lock()
				defer g.mu.Unlock()
				status.checkingIn = false
			})
		}
		g.mu.Unlock()
	}
}

// checkInIsDue reports whether the last check-in with a peer is too old. The caller holds mu.
func (g *Gossip) checkInIsDue(status *peerStatus) bool {
	age := time.Since(status.lastAnswer)
	switch {
	case g.standby:
		return age >= checkInInterval
	case status.standby:
		return age >= checkInInterval+checkInGrace
	}
	return age >= g.opts.Probe // one of the two is on its way back into the group
}

func (g *Gossip) checkIn(ctx context.Context, id cluster.PeerID) {
	start := time.Now()
	timeout := streamTimeout
	if g.opts.Slow(id) {
		timeout *= latency.ScaleMax
	}
	callCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for range checkInTries {
		var reply standbyHeartbeat
		if g.opts.Links.Call(callCtx, id, g.ownCheckIn(), &reply) == nil {
			g.recordCheckIn(id, &reply)
			return
		}
	}

	g.editStatus(id, func(status *peerStatus) {
		// A failure proves nothing if this peer stops, or if the other has answered in the meantime.
		if ctx.Err() == nil && !status.lastAnswer.After(start) {
			status.aliveByCheckIn = false
			status.standby = false
		}
	})
}

func (g *Gossip) ownCheckIn() *standbyHeartbeat {
	g.mu.Lock()
	defer g.mu.Unlock()
	return &standbyHeartbeat{g.standby || g.leavingGroup, g.report}
}

func (g *Gossip) recordCheckIn(id cluster.PeerID, m *standbyHeartbeat) {
	g.editStatus(id, func(status *peerStatus) {
		status.standby = m.standby
		status.aliveByCheckIn = m.standby || g.standby || !status.aliveInGroup
		status.lastAnswer = time.Now()
		status.suspect = false
		status.setReport(m.report)
	})
}

// Serve is the transport's handler for KindCheckIn and KindLoss.
func (g *Gossip) Serve(
	_ context.Context, from cluster.PeerID, kind wire.Kind, body wire.UndecodedMessage,
) (wire.Message, error) {
	if kind == KindLoss {
		var m deathNotice
		err := body.DecodeInto(&m)
		if err == nil && g.OnStandby(g.opts.Self) && g.isMember(m.peer) {
			g.editStatus(m.peer, func(status *peerStatus) {
				status.aliveByCheckIn = false
				status.standby = false
				status.checkInDue = true
			})
		}
		return nil, err
	}

	var m standbyHeartbeat
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	g.recordCheckIn(from, &m)
	return g.ownCheckIn(), nil
}

// standbyHeartbeat is the request KindCheckIn, and its answer.
type standbyHeartbeat struct {
	standby bool
	report  PeerSelfReport
}

func (*standbyHeartbeat) Kind() wire.Kind { return KindCheckIn }
func (h *standbyHeartbeat) Append(b []byte) []byte {
	return h.report.appendTo(wire.AppendBool(b, h.standby))
}

func (h *standbyHeartbeat) Decode(b []byte) (err error) {
	r := wire.NewReader(b)
	h.standby = r.Bool()
	if r.Err() != nil {
		return r.Err()
	}
	h.report, err = decodeReport(r.Rest())
	return err
}

// deathNotice is the notice that the group has found a peer dead.
type deathNotice struct{ peer cluster.PeerID }

func (*deathNotice) Kind() wire.Kind          { return KindLoss }
func (m *deathNotice) Append(b []byte) []byte { return append(b, m.peer[:]...) }

func (m *deathNotice) Decode(b []byte) error {
	r := wire.NewReader(b)
	copy(m.peer[:], r.Fixed(len(m.peer)))
	return r.Err()
}
