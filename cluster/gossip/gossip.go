// Package gossip spreads hints: which members answer, and each member's last report (bytes stored, load, latency,
// address). Facts are ops in the log; a hint may be old or wrong, and must be harmless then.
//
// It uses memberlist (SWIM). Each peer probes another a few times a second: directly, then through others, then over
// a stream. A silent peer is suspect, and dead a second or two later. memberlist knows members by their ids alone. It
// gets an address made from the id, and our transport translates ids into current addresses, from the peers file and
// from the members' reports. So a peer that comes back at another address is the same peer. Packets use UDP on the
// transport's port number and are encrypted with the cluster's gossip key; longer exchanges use the transport's TLS
// streams. Messages from non-members are ignored.
//
// The load is some five packets of a few hundred bytes each way, for each peer and second. A peer on standby takes
// no part in that (standby.go).
package gossip

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
)

// Options configure a Gossip. Self, Packets, Key, Members, Addrs and Dial are required.
type Options struct {
	Self    cluster.PeerID
	Packets net.PacketConn // the UDP socket; its port number is that of the transport
	Key     []byte         // the cluster's key: 16, 24 or 32 bytes

	// Members returns the ids of all members, this one included. It must not block.
	Members func() []cluster.PeerID

	// Addrs returns the addresses at which a peer may be. It must not block.
	Addrs func(cluster.PeerID) []string

	// At returns the address at which a peer answers now, or "" if that is not certain. It must not block.
	// Default: never certain.
	At func(cluster.PeerID) string

	// Dial opens a gossip stream to a peer and verifies its identity.
	Dial func(ctx context.Context, to cluster.PeerID) (net.Conn, error)

	// Link sends a packet over the transport's link to a peer that cannot be dialled, and returns false for other
	// peers. It must not block. The peer passes the packet to Receive. Default: no peer needs it.
	Link func(to cluster.PeerID, packet []byte) bool

	// Slow reports whether a peer answers on the transport's link, but late. It then counts as alive, whatever the
	// probes find, because their time limits are fixed. It must not block. Default: no peer is slow.
	Slow func(cluster.PeerID) bool

	Links PeerMessenger // required if any member goes on standby

	// OnChange is called after hints have changed. Calls never overlap, and one call may cover several changes.
	OnChange func()

	Probe time.Duration // between two probes, each of one peer; default 250 ms
	// between two reports of this peer, and between two attempts to reach a lost member; default 1 s
	Refresh time.Duration
	Log     *slog.Logger // default: discard
}

// Gossip is one peer's end of the gossip. Its methods are safe for concurrent use.
type Gossip struct {
	opts           Options
	transport      *transport
	hintsChanged   chan struct{} // capacity 1
	reportUrgent   chan struct{} // capacity 1: send the report now
	standbyChanged chan struct{} // capacity 1: standby has changed
	checkInDue     chan struct{} // capacity 1: call startCheckIns now
	skipLeave      atomic.Bool

	// guards the fields below; never call memberlist under it, because memberlist calls back under its own lock
	mu                sync.Mutex
	list              *memberlist.Memberlist
	report            PeerSelfReport
	reportSetAt       time.Time // when report was set
	reportUnsent      bool      // report has not been sent yet
	peers             map[cluster.PeerID]*peerStatus
	standby           bool
	leavingGroup      bool             // it is leaving the group for a standby, which may be over already
	unannouncedDeaths []cluster.PeerID // deaths that the peers on standby have yet to learn of
}

// New returns a Gossip that owns opts.Packets. The caller must call Run or Close on it.
func New(opts Options) (*Gossip, error) {
	if n := len(opts.Key); n != 16 && n != 24 && n != 32 {
		return nil, fault.New("gossip", fault.Invalid, "a key of %d bytes", n)
	}

	opts.Probe = cmp.Or(opts.Probe, 250*time.Millisecond)
	opts.Refresh = cmp.Or(opts.Refresh, time.Second)
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	if opts.At == nil {
		opts.At = func(cluster.PeerID) string { return "" }
	}
	if opts.Link == nil {
		opts.Link = func(cluster.PeerID, []byte) bool { return false }
	}
	if opts.Slow == nil {
		opts.Slow = func(cluster.PeerID) bool { return false }
	}
	if opts.OnChange == nil {
		opts.OnChange = func() {}
	}

	g := &Gossip{
		opts:           opts,
		hintsChanged:   make(chan struct{}, 1),
		reportUrgent:   make(chan struct{}, 1),
		peers:          map[cluster.PeerID]*peerStatus{},
		standbyChanged: make(chan struct{}, 1),
		checkInDue:     make(chan struct{}, 1),
	}
	g.transport = newTransport(opts.Self, opts.Packets, g.addrs, g.dial)
	g.transport.sendOverLink = opts.Link
	g.transport.isSlow = opts.Slow
	return g, nil
}

// dial opens a stream. A peer that accepts one counts as answering a probe, because memberlist probes by stream where
// packets do not get through.
func (g *Gossip) dial(ctx context.Context, to cluster.PeerID) (net.Conn, error) {
	conn, err := g.opts.Dial(ctx, to)
	if err == nil {
		g.recordAnswer(to, 0)
	}
	return conn, err
}

// Addr returns the address on which packets are received.
func (g *Gossip) Addr() string { return g.transport.packetConn.LocalAddr().String() }

// Close stops listening. Run also does so when it ends.
func (g *Gossip) Close() { g.transport.Shutdown() }

// Accept takes over a gossip stream that a member opened. It never blocks; it closes a stream that memberlist cannot
// take.
func (g *Gossip) Accept(conn net.Conn, from cluster.PeerID) {
	if g.OnStandby(g.opts.Self) { // that member does not know it
		g.editStatus(from, func(h *peerStatus) { h.checkInDue = true })
		conn.Close()
		return
	}
	if g.opts.Slow(from) {
		conn = extendedDeadlineConn{conn, time.Now().Add(streamTimeout * latency.ScaleMax)}
	}
	g.transport.accept(conn)
}

// Receive takes a packet that another peer's Options.Link has sent. It never blocks.
func (g *Gossip) Receive(from cluster.PeerID, packet []byte) {
	g.transport.deliverPacket(packet, &net.UDPAddr{IP: syntheticIP(from), Port: 1})
}

// Run gossips until ctx ends, and then tells the others that this peer stops; it remains a member. Run keeps trying
// to reach members that do not answer. When it returns, the port is free and every goroutine of this package has
// ended. memberlist's own goroutines are cut off from the network by then, and end within one probe.
func (g *Gossip) Run(ctx context.Context) error {
	defer g.Close()
	g.transport.start(ctx)

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { g.notifyLoop(ctx) })

	for {
		if err := g.stayInGroup(ctx, &wg); err != nil || !g.awaitStandby(ctx, false) {
			return err
		}

		// Packets and streams that were queued during the standby are not for the next memberlist.
		g.transport.drain()
	}
}

// SkipLeave makes Run end without telling the others, because this peer's next daemon follows at once.
func (g *Gossip) SkipLeave() { g.skipLeave.Store(true) }

func (g *Gossip) memberlistConfig(s *memberlistSession) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = g.opts.Self.String()
	c.Transport = s
	c.SecretKey = g.opts.Key

	d := memberlistDelegate{g, s}
	c.Delegate = d
	c.Events = d
	c.Alive = d
	c.Ping = d

	c.ProbeInterval = g.opts.Probe
	c.ProbeTimeout = g.opts.Probe * 3 / 5
	// dead after 4 to 8 probes without an answer
	c.SuspicionMult = 4
	c.SuspicionMaxTimeoutMult = 2
	c.AwarenessMaxMultiplier = 4
	c.GossipInterval = 200 * time.Millisecond // the timer runs also when there is nothing to tell
	c.PushPullInterval = 10 * time.Second

	c.TCPTimeout = streamTimeout
	c.RequireNodeNames = true
	c.EnableCompression = false
	c.LogOutput = &memberlistLogAdapter{log: g.opts.Log, now: time.Now}
	return c
}

// driftRounds is the number of Options.Refresh for which a report may ignore small changes of its measurements.
const driftRounds = 5

// SetReport sets this peer's report. A change is sent within Options.Refresh. Load and free space never stand still, so
// a report that differs only a little in these is ignored while the last one is recent.
func (g *Gossip) SetReport(r PeerSelfReport) {
	g.mu.Lock()
	defer g.mu.Unlock()

	// Other peers act on these fields, so a change is sent without waiting for the next tick.
	if old := g.report; r.NoLeader != old.NoLeader || r.Stalled != old.Stalled || r.Unchecked() != old.Unchecked() ||
		(r.Bad > 0) != (old.Bad > 0) || r.DiskTrouble != old.DiskTrouble || r.Unverified != old.Unverified {
		clock.Wake(g.reportUrgent)
	}
	if g.standby && !r.equalExceptLoad(g.report) {
		g.checkInWithAllLocked()
	}
	if r != g.report && !(r.differsLittle(g.report) && time.Since(g.reportSetAt) < driftRounds*g.opts.Refresh) {
		g.report = r
		g.reportUnsent = true
		g.reportSetAt = time.Now()
	}
}

// Join exchanges all hints with the given peers and returns how many answered. Run does so by itself for members;
// call Join when that takes too long. It blocks for some seconds at most.
func (g *Gossip) Join(peers ...cluster.PeerID) int {
	g.mu.Lock()
	list := g.list
	g.mu.Unlock()
	if list == nil {
		return 0
	}
	names := make([]string, len(peers))
	for i, id := range peers {
		names[i] = joinName(id)
	}
	n, _ := list.Join(names) // rejoinLoop retries peers that did not answer
	return n
}

// announceLoop sends the report whenever it has changed.
func (g *Gossip) announceLoop(ctx context.Context, list *memberlist.Memberlist) {
	tick := clock.NewAlignedTicker(ctx, g.opts.Refresh)
	defer tick.Stop()
	for {
		g.mu.Lock()
		unsent := g.reportUnsent
		g.reportUnsent = false
		g.mu.Unlock()
		if unsent {
			list.UpdateNode(g.opts.Refresh) // an error means that no peer has received it yet; later gossip delivers it
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-g.reportUrgent:
		}
	}
}

// rejoinLoop tries to reach members that do not answer: first all of them, some at once, then a random one at each
// interval.
func (g *Gossip) rejoinLoop(ctx context.Context) {
	lostIDs := g.lostMembers()
	rand.Shuffle(len(lostIDs), func(i, j int) { lostIDs[i], lostIDs[j] = lostIDs[j], lostIDs[i] })
	var wg sync.WaitGroup
	for i := range min(len(lostIDs), joinsAtOnce) {
		wg.Go(func() {
			for k := i; k < len(lostIDs) && ctx.Err() == nil; k += joinsAtOnce {
				if !g.isAlive(lostIDs[k]) {
					g.Join(lostIDs[k])
				}
			}
		})
	}
	wg.Wait()

	runEvery(ctx, g.opts.Refresh, func() {
		if lost := g.lostMembers(); len(lost) > 0 {
			g.Join(lost[rand.IntN(len(lost))])
		}
	})
}

// joinsAtOnce is the number of members that rejoinLoop first tries at once: a machine that is off takes two seconds.
const joinsAtOnce = 8

func (g *Gossip) isMember(id cluster.PeerID) bool { return slices.Contains(g.opts.Members(), id) }

// lostMembers returns the members that do not answer.
func (g *Gossip) lostMembers() []cluster.PeerID {
	return slices.DeleteFunc(slices.Clone(g.opts.Members()), func(id cluster.PeerID) bool {
		return id == g.opts.Self || g.isAlive(id)
	})
}

// notifyLoop calls OnChange, looks for new suspect peers and starts check-ins, until ctx ends.
func (g *Gossip) notifyLoop(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	tick := clock.NewAlignedTicker(ctx, g.opts.Probe)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			g.markSuspects()
			g.startCheckIns(ctx, &calls)
		case <-g.checkInDue:
			g.startCheckIns(ctx, &calls)
		case <-g.hintsChanged:
			g.opts.OnChange()
		}
	}
}

func (g *Gossip) signalChange() { clock.Wake(g.hintsChanged) }

// runEvery calls fn at once and then every d, until ctx ends.
func runEvery(ctx context.Context, d time.Duration, fn func()) {
	tick := clock.NewAlignedTicker(ctx, d)
	defer tick.Stop()
	for {
		fn()
		if !clock.Await(ctx, tick.C) {
			return
		}
	}
}
