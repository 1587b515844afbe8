// Package pool distributes extents over the stores of many peers. It cuts written bytes into extents, lets
// blockstore/placement choose their peers, writes all replicas in parallel, and reads from the best replica that
// answers.
//
// A write makes one pass over the data to compute checksums, and sends one request to each peer, however many extents
// go there. It copies data only to encrypt it. A read sends one request and stores the answer directly in the caller's
// buffer. If the answer is late, the read sends a second request, which has a buffer of its own. A batch reads
// many small extents with one request for each peer (batch.go).
//
// Over a network, the holders of a large write forward its bytes to each other (chain.go), and probes find the peers
// with slow links (probe.go).
//
// Locks: Pool.mu and syncCoalescer.mu are never held together, and neither is held during a call of a store.
package pool

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// Options configure a Pool. View and Store are required; the zero value of every other field works.
type Options struct {
	Self cluster.PeerID

	// View returns the current view of the members. The peers' latencies, error rates and bytes in flight need not be
	// current, because the pool replaces them with its own measurements.
	View func() cluster.View

	// Store returns the store of a peer, this one included, or nil if there is no such peer. Every call of a store
	// must return soon after its context has ended. The pool waits for that, because the caller owns the bytes.
	Store func(cluster.PeerID) blockstore.Store

	// OnBad is called for a replica that should exist and is missing (fault.NotExist) or fails its checksum
	// (fault.Corrupt). It must not block.
	OnBad func(peer cluster.PeerID, s blockstore.Span, kind fault.Kind)

	// Silent reports whether a peer does not answer pings, or its disk has stalled. A write or sync that can do without
	// such a peer does not wait for it. nil: no peer is silent.
	Silent func(cluster.PeerID) bool

	// Loaded reports whether a peer's silence may come from a full link. Only a request that another peer can serve is
	// given up then. nil: always false.
	Loaded func(cluster.PeerID) bool

	// Relayed reports whether a peer is reached by way of a third one. Writes and reads prefer peers that are reached
	// directly. nil: no peer is relayed.
	Relayed func(cluster.PeerID) bool

	// Linked reports whether a peer is reached over a network, not within this machine. Only such peers get
	// chains and probes. nil: always false.
	Linked func(cluster.PeerID) bool

	// Fetched returns how many bytes of answers have arrived so far, from one peer's store and from all. nil: none.
	Fetched func(cluster.PeerID) (own, all uint64)

	// Answers reports whether a peer can be reached right now. After a network partition has ended, gossip may list a
	// live peer as dead for some more seconds. So the pool calls Answers for each peer that is listed as dead, and uses
	// the peer if the result is true. nil: always false.
	Answers func(cluster.PeerID) bool

	// Delay returns how long a peer, which may be this one, often takes to answer a ping. The time limits below are
	// lengthened by it (latency.ScaleTimeout). nil: no peer is slow.
	Delay func(cluster.PeerID) time.Duration

	// Named is called before the pool deletes orphans: replicas that a failed put may have left on a peer. It reports
	// for each orphan whether a file's map refers to its extent. It must use a state that is at least as new as
	// the call. The pool keeps such an orphan, because fs/repair may have chosen the same peer for a real replica of
	// that extent. nil: always false.
	Named func(ctx context.Context, strays []OrphanReplica) ([]bool, error)

	// Ask tells another peer to fetch a replica directly from a peer that has one. The other peer does so with
	// Pool.Pull. nil: all copies pass through this peer.
	Ask func(ctx context.Context, to cluster.PeerID, o CopyRequest) error

	// Intact makes a peer read an extent from its store, and returns the blocks that match their sums. nil: new shards
	// are read back over the network.
	Intact func(ctx context.Context, peer cluster.PeerID, id blockstore.ID) (blockset.Set, error)

	Keys   KeySource           // nil: extents are not encrypted
	Logged RaftLogExtentSource // nil: no extent is logged

	// PutTimeout is the time after which a put may be given up for another peer, if it stands still or is much slower
	// than puts to others. A put is one request that stores extents on one peer. Default 1 s.
	PutTimeout  time.Duration
	GetTimeout  time.Duration // for one get from a peer that answers no pings; default 1 s, about one lease
	SyncTimeout time.Duration // for a sync that stands still; default 10 s
	ForgetAfter time.Duration // wait before deleting the extents of a failed put; default 5 s
	Tries       int           // maximum rounds in which one write chooses peers; default 3
	Bytes       int64         // maximum bytes in writes, copies and second read requests; default 64 MiB

	Random io.Reader        // for ids and the policies' random choices; default crypto/rand
	Now    func() time.Time // default time.Now
	Log    *slog.Logger     // default: discard
}

// WrittenExtent is one extent that a Write made: its place in the data and its location.
type WrittenExtent struct {
	Off      int64 // in bytes from the start of the data
	Span     blockstore.Span
	Location placement.ExtentLocation
	Degraded bool // fewer replicas than requested
}

// Pool writes and reads the extents of one peer. Its methods are safe for concurrent use.
type Pool struct {
	opts         Options
	memoryBudget *semaphore.Weighted
	// rebuildBudget limits the bytes of shards that are read to rebuild lost shards. It is a second semaphore, because
	// Copy rebuilds shards while it holds a part of the first one. Waiting for the first one again could deadlock.
	rebuildBudget *semaphore.Weighted

	mu             sync.Mutex // guards the fields below
	rng            *mathrand.Rand
	trackers       map[cluster.PeerID]*peerLatencyTracker
	syncCoalescers map[cluster.PeerID]*syncCoalescer
	pendingDeletes []pendingDelete
	restarts       peerRestartTracker
	routeBackoffs  map[forwardingPeerPair]routeBackoff
	probeSchedule  bandwidthProbeSchedule
	downloadRate   peakDownloadRate
}

// New returns a Pool. The caller must start Pool.Run, which deletes the extents of failed writes.
func New(opts Options) *Pool {
	opts.PutTimeout = cmp.Or(opts.PutTimeout, time.Second)
	opts.GetTimeout = cmp.Or(opts.GetTimeout, time.Second)
	opts.SyncTimeout = cmp.Or(opts.SyncTimeout, 10*time.Second)
	opts.ForgetAfter = cmp.Or(opts.ForgetAfter, 5*time.Second)
	opts.Tries = cmp.Or(opts.Tries, 3)
	if opts.Bytes == 0 {
		opts.Bytes = 64 << 20
	}

	if opts.Random == nil {
		opts.Random = rand.Reader
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))

	if opts.Silent == nil {
		opts.Silent = func(cluster.PeerID) bool { return false }
	}
	if opts.Loaded == nil {
		opts.Loaded = func(cluster.PeerID) bool { return false }
	}
	if opts.Relayed == nil {
		opts.Relayed = func(cluster.PeerID) bool { return false }
	}
	if opts.Answers == nil {
		opts.Answers = func(cluster.PeerID) bool { return false }
	}
	if opts.Delay == nil {
		opts.Delay = func(cluster.PeerID) time.Duration { return 0 }
	}
	if opts.Fetched == nil {
		opts.Fetched = func(cluster.PeerID) (_, _ uint64) { return 0, 0 }
	}

	if opts.Keys == nil {
		opts.Keys = noKeys{}
	}
	if opts.OnBad == nil {
		opts.OnBad = func(cluster.PeerID, blockstore.Span, fault.Kind) {}
	}

	var seed [16]byte
	io.ReadFull(opts.Random, seed[:]) // after a short read the seed is poor, which does no harm
	return &Pool{
		opts:          opts,
		memoryBudget:  semaphore.NewWeighted(opts.Bytes),
		rebuildBudget: semaphore.NewWeighted(opts.Bytes),
		rng: mathrand.New(mathrand.NewPCG(binary.BigEndian.Uint64(seed[:]),
			binary.BigEndian.Uint64(seed[8:]))),
		trackers:       map[cluster.PeerID]*peerLatencyTracker{},
		routeBackoffs:  map[forwardingPeerPair]routeBackoff{},
		syncCoalescers: map[cluster.PeerID]*syncCoalescer{},
		restarts: peerRestartTracker{
			lastRunID:      map[cluster.PeerID]uint64{},
			countAtRestart: map[cluster.PeerID]uint64{},
		},
	}
}

// Plan returns the peers that an extent of the given number of blocks would be written to now, and the reasons.
func (p *Pool) Plan(layout placement.Layout, blocks uint32) ([]cluster.PeerID, placement.Explanation, error) {
	v := p.View()
	p.markSlow(v)
	return p.Policy(layout, nil).Pick(v, targetCopies(layout, &v), blocks, nil)
}

// Delete removes blocks at one peer. It is no error if the peer does not have them.
func (p *Pool) Delete(ctx context.Context, peer cluster.PeerID, s ...blockstore.Span) error {
	store := p.opts.Store(peer)
	if store == nil {
		return unknownPeer(peer)
	}
	ctx, cancel := p.withIdleTimeout(ctx, peer, p.opts.PutTimeout)
	defer cancel()
	return fault.Wrap("pool delete", store.Delete(ctx, s...))
}

// Policy returns the policy that chooses peers under the layout. The given peers already have replicas of the extent.
func (p *Pool) Policy(layout placement.Layout, have []cluster.PeerID) placement.Policy {
	// The policy is used without the mutex, so it gets a generator of its own.
	p.mu.Lock()
	rng := mathrand.New(mathrand.NewPCG(p.rng.Uint64(), p.rng.Uint64()))
	p.mu.Unlock()
	return placement.New(layout.Options(have), rng)
}

// targetCopies returns the number of replicas that the layout asks for, given the near members in v.
func targetCopies(layout placement.Layout, v *cluster.View) int {
	members := 0
	for i := range v.Peers {
		if p := &v.Peers[i]; p.Near() || (p.Counts() && !v.Far(p.ID)) {
			members++
		}
	}
	return placement.TargetCopies(layout, members)
}

// reserveBytes reserves n bytes of the budget Options.Bytes, or the whole budget if n is larger. It returns a function
// that releases the reservation.
func (p *Pool) reserveBytes(ctx context.Context, n int) (release func(), err error) {
	weight := min(int64(n), p.opts.Bytes)
	if err := p.memoryBudget.Acquire(ctx, weight); err != nil {
		return nil, fault.WrapKind("pool", fault.KindOfContext(ctx), err)
	}
	return func() { p.memoryBudget.Release(weight) }, nil
}

func unknownPeer(peer cluster.PeerID) error {
	return fault.New("pool", fault.Unreachable, "peer %s is not known here", peer.Short())
}
