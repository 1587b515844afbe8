package gossip

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/net/fault"
)

// memberlistSession is one period of this peer's membership in memberlist's group. It lends the transport to one
// Memberlist, whose last goroutines outlive it.
type memberlistSession struct {
	*transport
	ended atomic.Bool
}

// Shutdown ends the session, and leaves the socket open for the next one.
func (s *memberlistSession) Shutdown() error {
	s.ended.Store(true)
	return nil
}

func (s *memberlistSession) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if s.ended.Load() {
		return time.Now(), nil
	}
	return s.transport.WriteToAddress(b, to)
}

func (s *memberlistSession) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if s.ended.Load() {
		return nil, net.ErrClosed
	}
	return s.transport.DialAddressTimeout(to, timeout)
}

// stayInGroup takes part in memberlist's group until ctx ends or a standby begins. Its goroutines end in wg.
func (g *Gossip) stayInGroup(ctx context.Context, wg *sync.WaitGroup) error {
	list, err := memberlist.Create(g.memberlistConfig(&memberlistSession{transport: g.transport}))
	if err != nil {
		return fault.WrapKind("gossip", fault.Other, err)
	}

	g.mu.Lock()
	g.list = list
	g.mu.Unlock()

	groupCtx, cancelGroup := context.WithCancel(ctx)
	defer cancelGroup()
	wg.Go(func() { g.announceLoop(groupCtx, list) })
	wg.Go(func() { g.rejoinLoop(groupCtx) })
	standby := g.awaitStandby(ctx, true)
	cancelGroup()

	if standby { // otherwise the others would take this peer for dead
		g.mu.Lock()
		g.leavingGroup = true
		g.mu.Unlock()
		g.checkInWith(ctx, func(status *peerStatus) bool { return status.aliveInGroup || status.slow })
	}

	if !g.skipLeave.Load() {
		// tells the others to stop probing; after an error some may still wait for this peer
		list.Leave(2 * g.opts.Probe)
	}
	list.Shutdown()
	if standby {
		g.switchToCheckIns()
	}
	return nil
}

// switchToCheckIns leaves it to check-ins to watch the peers that the group has watched.
func (g *Gossip) switchToCheckIns() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.list = nil
	g.leavingGroup = false
	for _, status := range g.peers {
		status.checkInDue = status.checkInDue || (status.aliveInGroup && !status.aliveByCheckIn)
		status.aliveInGroup, status.aliveByCheckIn = false, status.aliveByCheckIn || status.aliveInGroup
	}
}
