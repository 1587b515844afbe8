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

	starterTimeout = time.Second // the time for which Refresh waits for a peer that has just started
)

// Kinds of the messages for Serve. They need level.Programs.
const (
	KindCheckIn = wire.KindAdmin + 50
	KindLoss    = wire.KindAdmin + 51
)

// Links is the part of the transport that check-ins need; see package peer.
type Links interface {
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
	clock.Wake(g.switched)
}

// OnStandby reports whether a member, which may be this one, is on standby.
func (g *Gossip) OnStandby(id cluster.PeerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if id == g.opts.Self {
		return g.standby
	}
	h := g.peers[id]
	return h != nil && h.standby
}

// awaitStandby waits until this peer's standby is on or off. It returns false if ctx has ended.
func (g *Gossip) awaitStandby(ctx context.Context, on bool) bool {
	for g.OnStandby(g.opts.Self) != on && clock.Await(ctx, g.switched) {
	}
	return ctx.Err() == nil
}

// Refresh renews the hints that are old because of a standby or a start, and reports whether there were any.
func (g *Gossip) Refresh(ctx context.Context) bool {
	resting := g.checkInWith(ctx, func(h *peerStatus) bool {
		return h.direct && (h.standby || !h.slow) && time.Since(h.answered) > g.opts.Refresh
	})
	ctx, cancel := context.WithTimeout(ctx, starterTimeout)
	defer cancel()
	starting := g.checkInWith(ctx, func(h *peerStatus) bool {
		return h.up && !h.suspect && !h.slow && h.report.Unchecked()
	})
	return resting || starting
}

// checkInWith checks in with the chosen peers, waits for the results, and reports whether there were any.
func (g *Gossip) checkInWith(ctx context.Context, chosen func(*peerStatus) bool) (started bool) {
	var calls sync.WaitGroup
	defer calls.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, h := range g.peers {
		if id != g.opts.Self && chosen(h) {
			started = true
			calls.Go(func() { g.checkIn(ctx, id) })
		}
	}
	return started
}

func (g *Gossip) checkInWithAllLocked() {
	for _, h := range g.peers {
		h.checkInDue = h.checkInDue || h.direct
	}
	clock.Wake(g.checkInDue)
}

// startCheckIns starts the check-ins that are due, and passes losses on to the peers on standby.
func (g *Gossip) startCheckIns(ctx context.Context, calls *sync.WaitGroup) {
	var watched, onStandby []cluster.PeerID
	g.mu.Lock()
	losses := g.losses
	g.losses = nil
	for id, h := range g.peers {
		if id != g.opts.Self && (h.direct || h.checkInDue) {
			watched = append(watched, id)
		}
		if h.standby {
			onStandby = append(onStandby, id)
		}
	}
	g.mu.Unlock()

	for _, lost := range losses {
		for _, id := range onStandby {
			g.opts.Links.Send(id, &deathNotice{lost})
		}
	}

	for _, id := range watched {
		silent := g.opts.Links.IsSilent(id)
		g.mu.Lock()
		if h := g.peers[id]; h != nil && !h.checkingIn && (h.checkInDue || silent || g.checkInIsDue(h)) {
			h.checkingIn = true
			h.checkInDue = false
			calls.Go(func() {
				g.checkIn(ctx, id)
				g.mu.Lock()
				defer g.mu.Unlock()
				h.checkingIn = false
			})
		}
		g.mu.Unlock()
	}
}

// checkInIsDue reports whether the last check-in with a peer is too old. The caller holds mu.
func (g *Gossip) checkInIsDue(h *peerStatus) bool {
	age := time.Since(h.answered)
	switch {
	case g.standby:
		return age >= checkInInterval
	case h.standby:
		return age >= checkInInterval+checkInGrace
	}
	return age >= g.opts.Probe // one of the two is on its way back into the group
}

func (g *Gossip) checkIn(ctx context.Context, id cluster.PeerID) {
	began := time.Now()
	timeout := streamTimeout
	if g.opts.Slow(id) {
		timeout *= latency.ScaleMax
	}
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for range checkInTries {
		var reply checkInMessage
		if g.opts.Links.Call(call, id, g.ownCheckIn(), &reply) == nil {
			g.recordCheckIn(id, &reply)
			return
		}
	}

	g.editStatus(id, func(h *peerStatus) {
		// A failure proves nothing if this peer stops, or if the other has answered in the meantime.
		if ctx.Err() == nil && !h.answered.After(began) {
			h.direct = false
			h.standby = false
		}
	})
}

func (g *Gossip) ownCheckIn() *checkInMessage {
	g.mu.Lock()
	defer g.mu.Unlock()
	return &checkInMessage{g.standby || g.leaving, g.report}
}

func (g *Gossip) recordCheckIn(id cluster.PeerID, m *checkInMessage) {
	g.editStatus(id, func(h *peerStatus) {
		h.standby = m.standby
		h.direct = m.standby || g.standby || !h.up
		h.answered = time.Now()
		h.suspect = false
		h.setReport(m.report)
	})
}

// Serve is the transport's handler for KindCheckIn and KindLoss.
func (g *Gossip) Serve(_ context.Context, from cluster.PeerID, kind wire.Kind, body wire.Body) (wire.Message, error) {
	if kind == KindLoss {
		var m deathNotice
		err := body.DecodeInto(&m)
		if err == nil && g.OnStandby(g.opts.Self) && g.isMember(m.peer) {
			g.editStatus(m.peer, func(h *peerStatus) {
				h.direct = false
				h.standby = false
				h.checkInDue = true
			})
		}
		return nil, err
	}

	var m checkInMessage
	if err := body.DecodeInto(&m); err != nil {
		return nil, err
	}
	g.recordCheckIn(from, &m)
	return g.ownCheckIn(), nil
}

// checkInMessage is the request KindCheckIn, and its answer.
type checkInMessage struct {
	standby bool
	report  Report
}

func (*checkInMessage) Kind() wire.Kind { return KindCheckIn }
func (m *checkInMessage) Append(b []byte) []byte {
	return m.report.appendTo(wire.AppendBool(b, m.standby))
}

func (m *checkInMessage) Decode(b []byte) (err error) {
	r := wire.NewReader(b)
	m.standby = r.Bool()
	if r.Err() != nil {
		return r.Err()
	}
	m.report, err = decodeReport(r.Rest())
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
