package raft

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"dfs/cluster/raft/wal"
	"dfs/net/clock"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/latency"
	"dfs/net/progress"
	"dfs/net/wire"
)

// Limits for snapshots that are being sent.
const (
	// Open snapshots. When there are more, the idlest one is closed; snapshots that no peer pulls are closed first.
	servedMax        = 4
	unpulledTimeout  = 30 * time.Second // a snapshot without pulls is closed after this time
	pulledTimeout    = 10 * time.Minute // or after this, if a chunk may still be on its way
	chunkIdleTimeout = 5 * time.Second  // for a request that stands still
	chunkTries       = 3
	chunkRetryDelay  = time.Second // between two rounds of such tries
	chunkMax         = 1<<20 + 64<<10
)

// servedSnapshots holds the snapshots that other peers pull from this one.
type servedSnapshots struct {
	mu        sync.Mutex
	lastID    uint64
	snapshots []*servedSnapshot
}

// servedSnapshot is one snapshot being pulled.
type servedSnapshot struct {
	id       uint64
	index    uint64
	puller   cluster.PeerID // zero: not pulled yet
	lastUsed time.Duration

	mu         sync.Mutex
	snap       Snapshot
	lastNumber uint64 // number of the chunk in last
	lastChunk  []byte
	closed     bool
}

// add adds a snapshot for the first peer that asks.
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

// pullerCount returns 1 if a peer has begun to pull the snapshot.
func (e *servedSnapshot) pullerCount() int {
	if e.puller.IsZero() {
		return 0
	}
	return 1
}

// claim returns a snapshot of at least minIndex from which no peer has pulled.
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

func (s *servedSnapshots) expire(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Clone(s.snapshots) {
		if idle := now - e.lastUsed; idle > pulledTimeout || (idle > unpulledTimeout && e.puller.IsZero()) {
			s.dropLocked(e)
		}
	}
}

func (s *servedSnapshots) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range slices.Clone(s.snapshots) {
		s.dropLocked(e)
	}
}

func (s *servedSnapshots) drop(e *servedSnapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(e)
}

func (s *servedSnapshots) dropLocked(e *servedSnapshot) {
	s.snapshots = slices.DeleteFunc(s.snapshots, func(x *servedSnapshot) bool { return x == e })
	e.close()
}

// close waits for the chunk that is being read, if any.
func (e *servedSnapshot) close() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.closed {
		e.closed = true
		e.snap.Close()
	}
}

// readChunk returns chunk n, or nil at the end. The previous chunk may be requested again.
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

// snapshotOpenRequest asks for a snapshot of at least minIndex.
type snapshotOpenRequest struct{ minIndex uint64 }

func (*snapshotOpenRequest) Kind() wire.Kind          { return kindSnapOpen }
func (m *snapshotOpenRequest) Append(b []byte) []byte { return wire.AppendUint(b, m.minIndex) }
func (m *snapshotOpenRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.minIndex = r.Uint()
	return r.Done()
}

// snapshotOpenReply describes the snapshot that the peer will pull.
type snapshotOpenReply struct {
	id, index, term uint64
	conf            []byte
}

func (*snapshotOpenReply) Kind() wire.Kind { return kindSnapOpen }

func (m *snapshotOpenReply) Append(b []byte) []byte {
	b = wire.AppendUint(b, m.id)
	b = wire.AppendUint(b, m.index)
	b = wire.AppendUint(b, m.term)
	return wire.AppendBytes(b, m.conf)
}

func (m *snapshotOpenReply) Decode(b []byte) error {
	r := wire.NewReader(b)
	*m = snapshotOpenReply{id: r.Uint(), index: r.Uint(), term: r.Uint(), conf: r.Bytes(wal.ConfMax)}
	return r.Done()
}

// snapshotChunkRequest asks for a chunk. It has a payload, so that the request and its answer use the bulk connection.
type snapshotChunkRequest struct{ id, number uint64 }

func (*snapshotChunkRequest) Kind() wire.Kind { return kindSnapNext }
func (m *snapshotChunkRequest) Append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, m.id), m.number)
}
func (m *snapshotChunkRequest) Decode(b []byte) error {
	r := wire.NewReader(b)
	*m = snapshotChunkRequest{id: r.Uint(), number: r.Uint()}
	return r.Done()
}
func (m *snapshotChunkRequest) Payload() [][]byte         { return [][]byte{{0}} }
func (m *snapshotChunkRequest) SetPayload(p []byte) error { return nil }

// snapshotChunk is a chunk. An empty one marks the end.
type snapshotChunk struct {
	number uint64
	data   []byte
}

func (*snapshotChunk) Kind() wire.Kind          { return kindSnapNext }
func (m *snapshotChunk) Append(b []byte) []byte { return wire.AppendUint(b, m.number) }
func (m *snapshotChunk) Decode(b []byte) error {
	r := wire.NewReader(b)
	m.number = r.Uint()
	return r.Done()
}
func (m *snapshotChunk) Payload() [][]byte { return [][]byte{m.data} }
func (m *snapshotChunk) SetPayload(p []byte) error {
	if len(p) > chunkMax {
		return fault.New("snapshot", fault.TooBig, "chunk of %d bytes", len(p))
	}
	m.data = p
	return nil
}

// serveSnapshotOpen begins to send a snapshot.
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
		// The snapshot is open by now, so it is not of a later format than the state to which the answer refers.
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

// serveChunk sends one chunk.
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

// fetchSnapshot installs a snapshot of at least install.Index into the machine. It asks the peer that offered the
// snapshot, and then all others. It tries until it succeeds, ctx ends, or the machine itself fails.
func (g *Group) fetchSnapshot(ctx context.Context, install *SnapshotInstall) error {
	from := append([]cluster.PeerID{install.From}, install.conf.peers...)
	g.pullProgress.totalBytes.Store(install.Bytes)
	opened, err := g.pullFromAny(ctx, from, install.Index)
	if err == nil {
		g.restoredSnapshot = opened
	}
	return err
}

func (g *Group) pullFromAny(
	ctx context.Context, sources []cluster.PeerID, minIndex uint64,
) (*snapshotOpenReply, error) {
	wait := 100 * time.Millisecond
	for {
		for _, id := range sources {
			if id == g.options.Self || id.IsZero() {
				continue
			}
			opened, machineFailed, err := g.pullSnapshot(ctx, id, minIndex)
			if machineFailed || err == nil {
				return opened, err
			}
			g.options.Log.Info("snapshot not received", "peer", id.Short(), "err", err)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if !clock.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		wait = min(2*wait, 2*time.Second)
	}
}

// pullSnapshot installs one peer's snapshot. The result machineFailed means that the machine failed, not the peer.
func (g *Group) pullSnapshot(
	ctx context.Context, from cluster.PeerID, minIndex uint64,
) (opened *snapshotOpenReply, machineFailed bool, err error) {
	opened = &snapshotOpenReply{}
	if err := g.callWithRetries(ctx, from, &snapshotOpenRequest{minIndex}, opened); err != nil {
		return nil, false, err
	}
	if opened.index < minIndex {
		return nil, false, fault.New("snapshot", fault.Invalid, "of entry %d, asked for %d", opened.index, minIndex)
	}

	g.options.Log.Info("snapshot begins", "peer", from.Short(), "index", opened.index)
	g.pullProgress.begin()
	defer g.pullProgress.end()
	if g.options.OnFetched != nil {
		ctx = progress.Observe(ctx, g.options.OnFetched)
	}

	var callErr error
	var number uint64
	var pullTime time.Duration // in the chunks so far
	err = g.options.Machine.Restore(opened.index, func() ([]byte, error) {
		number++
		var chunk snapshotChunk
		// A new pull would begin with the first chunk, so waiting for the peer is worth the time that it would lose.
		for deadline := g.options.Now() + min(pullTime, pulledTimeout); ; {
			began := g.options.Now()
			if callErr = g.callWithRetries(ctx, from, &snapshotChunkRequest{opened.id, number},
				&chunk); callErr == nil {
				pullTime += g.options.Now() - began
			}
			if !isUnanswered(callErr) || g.options.Now()+chunkRetryDelay > deadline ||
				!clock.Sleep(ctx, chunkRetryDelay) {
				break
			}
		}

		if callErr == nil && chunk.number != number {
			callErr = fault.New("snapshot", fault.Invalid, "chunk %d for %d", chunk.number, number)
		}
		if callErr != nil || len(chunk.data) == 0 {
			return nil, callErr
		}

		g.pullProgress.doneBytes.Add(int64(len(chunk.data)))
		progress.Report(ctx)
		return chunk.data, nil
	})

	// If no call has failed, the error is the machine's own, and another peer would not help.
	if err != nil {
		return nil, callErr == nil, err
	}

	g.lastReported = max(g.lastReported, opened.index)
	if g.options.OnReset != nil {
		g.options.OnReset(opened.index)
	}
	return opened, false, nil
}

// callWithRetries sends one request of a pull, and repeats it a few times.
func (g *Group) callWithRetries(ctx context.Context, to cluster.PeerID, req, reply wire.Message) (err error) {
	for range chunkTries {
		limit := chunkIdleTimeout
		if g.options.Delays != nil {
			limit = latency.ScaleTimeout(limit, g.options.Delays.Delay(to))
		}
		callCtx, cancel := progress.WithIdleTimeout(ctx, limit)
		err = g.options.Transport.Call(callCtx, to, req, reply)
		cancel()
		if !isUnanswered(err) || ctx.Err() != nil {
			return err
		}
	}
	return err
}

func isUnanswered(err error) bool {
	return err != nil && (fault.KindOf(err) == fault.Timeout || fault.KindOf(err) == fault.Unreachable)
}

// fetchState fetches the state for a log that no longer has its first entry.
func (g *Group) fetchState(ctx context.Context) error {
	conf, err := readConfig(g.log.Conf().Data)
	if err != nil {
		return fault.WrapKind("raft open", fault.Corrupt, err)
	}
	g.options.Log.Info("state is being fetched", "index", g.log.First()-1)
	opened, err := g.pullFromAny(ctx, conf.peers, g.log.First()-1)
	if err != nil {
		return err
	}
	return g.beginAfter(opened)
}

// alignLog advances the log to the state when the replica ends. A snapshot is installed before the log records it,
// and it may be newer than the log's record. Without this step the log would seem to have lost its end at the next
// start.
func (g *Group) alignLog() error {
	if g.restoredSnapshot == nil || g.options.Machine.Applied() != g.restoredSnapshot.index {
		return nil
	}
	return g.beginAfter(g.restoredSnapshot)
}

// beginAfter makes the log begin after a snapshot that is in the machine, unless the log reaches that far. The
// dropped entries are part of the snapshot, or were never committed.
func (g *Group) beginAfter(opened *snapshotOpenReply) error {
	if opened.index <= g.log.Last() {
		return nil
	}
	return g.log.Save(wal.Batch{
		Base: &wal.LogPosition{Index: opened.index, Term: opened.term},
		Conf: &wal.EncodedMembership{Index: opened.index, Data: opened.conf},
	})
}
