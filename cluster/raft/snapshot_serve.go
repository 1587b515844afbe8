package raft

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/wire"
)

// Limits for the transfer of snapshots.
const (
	servedMax        = 4                // snapshots that one peer keeps open for others
	unclaimedTimeout = 30 * time.Second // a snapshot that no peer has claimed is closed after this time
	claimedTimeout   = 10 * time.Minute // a claimed one after this time without a pull; a chunk may travel long
	chunkIdleTimeout = 5 * time.Second  // a request is given up after this time without progress
	chunkTries       = 3                // tries of one request in a row
	chunkRetryDelay  = time.Second      // the pause before such tries begin again
	chunkMax         = 1<<20 + 64<<10   // bytes in a chunk
)

// servedSnapshots holds the open snapshots that other peers pull from this one. It is safe for concurrent use.
type servedSnapshots struct {
	mu        sync.Mutex
	lastID    uint64
	snapshots []*servedSnapshot
}

// servedSnapshot is one open snapshot. It is read once from start to end, so only one peer can claim it.
type servedSnapshot struct {
	id       uint64
	index    uint64         // the newest entry that it contains
	puller   cluster.PeerID // the peer that has claimed it; zero: none yet
	lastUsed time.Duration

	mu         sync.Mutex // guards the fields below; servedSnapshots.mu guards those above
	snap       Snapshot
	lastNumber uint64 // the number of lastChunk; chunks count from 1
	lastChunk  []byte
	closed     bool
}

// add adds an unclaimed snapshot. If servedMax are open, it first closes the one that was unused longest, and prefers
// an unclaimed one.
func (s *servedSnapshots) add(snap Snapshot, index uint64, now time.Duration) *servedSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.snapshots) >= servedMax {
		s.dropLocked(slices.MinFunc(s.snapshots, func(a, b *servedSnapshot) int {
			return cmp.Or(cmp.Compare(a.pullerCount(), b.pullerCount()), cmp.Compare(a.lastUsed, b.lastUsed))
		}))
	}
	s.lastID++
	e := &servedSnapshot{id: s.lastID, index: index, snap: snap, lastUsed: now}
	s.snapshots = append(s.snapshots, e)
	return e
}

// pullerCount returns 1 if a peer has claimed the snapshot, and otherwise 0.
func (e *servedSnapshot) pullerCount() int {
	if e.puller.IsZero() {
		return 0
	}
	return 1
}

// claim reserves an unclaimed snapshot of at least minIndex for a peer, and returns it. It returns nil if there is
// none.
func (s *servedSnapshots) claim(by cluster.PeerID, minIndex uint64, now time.Duration) *servedSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.snapshots {
		if e.puller.IsZero() && e.index >= minIndex {
			e.puller = by
			e.lastUsed = now
			return e
		}
	}
	return nil
}

// find returns the snapshot id if the peer by has claimed it, and otherwise nil. It counts as a use.
func (s *servedSnapshots) find(id uint64, by cluster.PeerID, now time.Duration) *servedSnapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.snapshots {
		if e.id == id && e.puller == by {
			e.lastUsed = now
			return e
		}
	}
	return nil
}

// expire closes the snapshots that were unused for too long.
func (s *servedSnapshots) expire(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Clone(s.snapshots) {
		if idle := now - e.lastUsed; idle > claimedTimeout || (idle > unclaimedTimeout && e.puller.IsZero()) {
			s.dropLocked(e)
		}
	}
}

// clear closes all snapshots.
func (s *servedSnapshots) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Clone(s.snapshots) {
		s.dropLocked(e)
	}
}

// drop closes a snapshot and forgets it.
func (s *servedSnapshots) drop(e *servedSnapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(e)
}

func (s *servedSnapshots) dropLocked(e *servedSnapshot) {
	s.snapshots = slices.DeleteFunc(s.snapshots, func(x *servedSnapshot) bool { return x == e })
	e.close()
}

// close closes the snapshot once. It waits for a chunk that is being read.
func (e *servedSnapshot) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.closed = true
		e.snap.Close()
	}
}

// readChunk returns chunk n, or nil at the end. Chunks must be read in order, but the last one may be requested again,
// because its reply may be lost.
func (e *servedSnapshot) readChunk(n uint64) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.closed:
		return nil, fault.New("snapshot", fault.Stale, "closed")
	case n == e.lastNumber && n > 0:
		return e.lastChunk, nil
	case n != e.lastNumber+1:
		return nil, fault.New("snapshot", fault.Invalid, "chunk %d after %d", n, e.lastNumber)
	}

	b, err := e.snap.Next()
	if err != nil {
		return nil, err
	}
	e.lastNumber = n
	e.lastChunk = b
	return b, nil
}

// serveSnapshotOpen reserves a snapshot for the peer from, and returns its description. It opens a new snapshot if no
// unclaimed one is recent enough.
func (g *Group) serveSnapshotOpen(
	ctx context.Context, from cluster.PeerID, body wire.UndecodedMessage,
) (wire.Message, error) {
	var req snapshotOpenRequest
	if err := body.DecodeInto(&req); err != nil {
		return nil, err
	}

	served := g.servedSnapshots.claim(from, req.minIndex, g.options.Now())
	if served == nil {
		opened := make(chan *servedSnapshot, 1)
		g.applyQueue.push(applyJob{onSnapshot: func(s Snapshot, index uint64) {
			opened <- g.servedSnapshots.add(s, index, g.options.Now())
		}})
		select {
		case <-opened:
		case <-ctx.Done():
			return nil, contextError("snapshot", ctx)
		}

		// Another peer may claim the new snapshot first, or it may be too old.
		if served = g.servedSnapshots.claim(from, req.minIndex, g.options.Now()); served == nil {
			return nil, fault.New("snapshot", fault.NotExist, "of entry %d or later", req.minIndex)
		}
	}

	reply := &snapshotOpenReply{id: served.id, index: served.index}
	var err error
	turnErr := g.runInTurn(ctx, func() {
		// This check comes after the opening. The state's format may rise at any time, and the snapshot's is then no
		// later than the one that is checked.
		if !g.core.readsSnapshots(from) {
			err = fault.New("snapshot", fault.Refused, "the receiver has not reported that it supports its format")
			return
		}

		g.core.SnapshotPulled(g.now, from)
		reply.term, err = g.log.Term(served.index)
		if err != nil {
			return
		}

		// The core knows only its newest configuration, which must also be that of the snapshot.
		if g.core.confIndex > served.index {
			err = fault.New("snapshot", fault.Conflict, "the configuration changed since entry %d", served.index)
			return
		}
		reply.conf = g.core.conf.appendTo(nil)
	})

	if turnErr != nil {
		err = turnErr
	}
	if err != nil {
		g.servedSnapshots.drop(served)
		return nil, err
	}
	return reply, nil
}

// serveChunk returns the requested chunk. It closes the snapshot at its end, or after an error.
func (g *Group) serveChunk(_ context.Context, from cluster.PeerID, body wire.UndecodedMessage) (wire.Message, error) {
	var req snapshotChunkRequest
	if err := body.DecodeInto(&req); err != nil {
		return nil, err
	}

	served := g.servedSnapshots.find(req.id, from, g.options.Now())
	if served == nil {
		return nil, fault.New("snapshot", fault.Stale, "snapshot %d", req.id)
	}

	b, err := served.readChunk(req.number)
	if err != nil {
		g.servedSnapshots.drop(served)
		return nil, err
	}
	if len(b) == 0 {
		g.servedSnapshots.drop(served)
	}
	g.inbox.offer(func() { g.core.SnapshotPulled(g.now, from) })
	return &snapshotChunk{req.number, b}, nil
}
