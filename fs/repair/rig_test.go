package repair_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"slices"
	"sync"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/crypt"
	"dfs/blockstore/faulty"
	"dfs/blockstore/kv/mem"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/cluster/level"
	"dfs/cluster/raft"
	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
	"dfs/net/fault"
	"dfs/net/testenv"
)

var ctx = context.Background()

// repairRig is a cluster without a network: one replica of the state, a store for each member, a pool over the stores,
// and the leader's Repairer. Members come and go.
type repairRig struct {
	*repair.Repairer
	*rewrite.Rewriter
	t            *testing.T
	machine      *state.Machine
	pool         *pool.Pool
	keys         pool.KeySource
	ids          []cluster.PeerID
	members      []cluster.Member
	stores       []*blockmem.Store
	faultyStores []*faulty.Store
	logFlushers  []*repair.RaftLogExtentFlusher
	deleters     []*repair.FreedBlockDeleter
	detectors    []*repair.MissingReplicaDetector
	damaged      []meta.InodeExtentPair // reported by MissingReplicaDetector
	joinCount    int                    // number of members that ever joined

	mu            sync.Mutex
	index         uint64
	seqs          map[uint64]uint64
	session       uint64 // session in which ops are proposed
	away          map[cluster.PeerID]bool
	storedBytes   int64         // bytes that each member reports
	beforeOp      func(meta.Op) // called before an op of the repairer is applied
	ops           []meta.Op     // ops of the repairer
	flushOnRecall func()        // a mount's flush, called before the delegation of a file ends
}

func newRig(t *testing.T, peers int) *repairRig {
	t.Helper()
	return newRigWith(t, peers, randomKeyRing(t))
}

func newRigWith(t *testing.T, peers int, keys pool.KeySource) *repairRig {
	t.Helper()
	return newRigAtLevel(t, peers, keys, level.Newest)
}

func newRigAtLevel(t *testing.T, peers int, keys pool.KeySource, format uint32) *repairRig {
	t.Helper()
	r := &repairRig{t: t, keys: keys, seqs: map[uint64]uint64{}, session: 1, away: map[cluster.PeerID]bool{}}
	m, err := state.New(mem.New(),
		state.Options{Parts: map[byte]state.SubStateMachine{state.TagMeta: meta.FSStateMachine{}}})
	if err != nil {
		t.Fatal(err)
	}

	r.machine = m
	m.Subscribe(detectorFeed{r})
	r.pool = pool.New(pool.Options{View: r.clusterView, Store: r.store, Keys: keys, Logged: r, Random: testenv.Rand(t)})
	r.electLeader()
	for range peers {
		r.addMember()
	}

	r.mustApply(meta.FormatDrive{Mode: 0o755})
	r.applyFact(state.RaiseFormatLevel{Level: format})
	return r
}

// randomKeyRing decides at random whether the drive is encrypted: everything here holds for both.
func randomKeyRing(t *testing.T) pool.KeySource {
	encrypted := testenv.Seed(t)%2 == 0
	t.Log("encrypted:", encrypted)
	return crypt.NewKeyRing(func() (map[uint32]crypt.Key, error) {
		if !encrypted {
			return nil, nil
		}
		return map[uint32]crypt.Key{1: {1}}, nil
	})
}

// electLeader replaces the leader. The new one knows nothing but the state.
func (r *repairRig) electLeader() { r.electLeaderWith(r.newDropCheck()) }

func (r *repairRig) electLeaderWith(dropCheck *repair.ReplicaDropSafetyCheck) {
	r.Repairer = repair.New(repair.Options{
		Session:          1,
		View:             r.newestView,
		Propose:          r.propose,
		ProposeInSession: r.proposeUnder,
		Recall:           r.recall,
		Members:          r.pool.View,
		Pool:             r.pool,
		PolicyFor:        r.pool.Policy,
		DropCheck:        dropCheck,
	})
	r.Rewriter = rewrite.New(r.Repairer)
}

// addMember adds a member with an empty store.
func (r *repairRig) addMember() cluster.PeerID {
	key := ed25519.PublicKey(make([]byte, 32))
	r.joinCount++
	key[0] = byte(r.joinCount)
	m := cluster.Member{ID: cluster.IDOf(key), Key: key, Host: fmt.Sprint("host", r.joinCount), Capacity: 1 << 30}
	token := state.JoinToken{ID: state.JoinTokenID{key[0]}, Uses: 1}

	if len(r.ids) == 0 {
		r.applyFact(state.OpenSession{Peer: m.ID})
		r.applyFact(state.Genesis{First: m})
	} else {
		r.applyFact(state.CreateJoinToken{Token: token})
		r.applyFact(state.AdmitMember{Token: token.ID, Member: m})
	}

	s := blockmem.New()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ids = append(r.ids, m.ID)
	r.members = append(r.members, m)
	r.stores = append(r.stores, s)
	r.faultyStores = append(r.faultyStores, faulty.New(s))
	r.deleters = append(r.deleters, &repair.FreedBlockDeleter{Self: m.ID, View: r.newestView, Store: s})
	logFlusher := &repair.RaftLogExtentFlusher{
		Self:    m.ID,
		View:    r.newestView,
		Store:   liveIndexStore{Store: s},
		Propose: r.propose,
	}
	r.logFlushers = append(r.logFlushers, logFlusher)
	r.detectors = append(r.detectors, &repair.MissingReplicaDetector{
		Self:         m.ID,
		View:         r.newestView,
		Propose:      r.propose,
		Live:         liveIndexStore{Store: s}.Live,
		StoreRefuses: logFlusher.Refused,
		OnDamaged:    func(k meta.InodeExtentPair) { r.damaged = append(r.damaged, k) },
	})
	return m.ID
}

// drain marks a member as leaving, so that its replicas are copied to others.
func (r *repairRig) drain(id cluster.PeerID) {
	r.t.Helper()
	r.applyFact(state.SetMember{ID: id, Mask: state.SetState, State: cluster.Lost})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members[slices.Index(r.ids, id)].State = cluster.Lost
}

// removeMember removes a member from the cluster for good. The first one keeps the session.
func (r *repairRig) removeMember(id cluster.PeerID) {
	r.t.Helper()
	r.setAway(true, id)
	r.applyFact(state.RemoveMember{ID: id})
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.ids, id)
	r.ids, r.members = slices.Delete(r.ids, i, i+1), slices.Delete(r.members, i, i+1)
	r.stores, r.faultyStores = slices.Delete(r.stores, i, i+1), slices.Delete(r.faultyStores, i, i+1)
	r.deleters, r.detectors = slices.Delete(r.deleters, i, i+1), slices.Delete(r.detectors, i, i+1)
	r.logFlushers = slices.Delete(r.logFlushers, i, i+1)
}

// detectorFeed passes the changes of entries on to the MissingReplicaDetector of every member. The caller holds the
// rig's mu.
type detectorFeed struct{ *repairRig }

func (f detectorFeed) Applied(e state.AppliedEntry) {
	for _, c := range e.Changes {
		if ch, ok := c.What.(*meta.Change); ok {
			for _, detector := range f.detectors {
				detector.Applied(ch)
			}
		}
	}
}

func (f detectorFeed) Reset(uint64) {}

func (r *repairRig) clusterView() cluster.View {
	r.mu.Lock()
	defer r.mu.Unlock()
	var peers []cluster.Peer
	for _, m := range r.members {
		p := cluster.Peer{Member: m}
		p.Stored = r.storedBytes
		if r.away[m.ID] {
			p.Seen = cluster.Dead
		}
		peers = append(peers, p)
	}
	return cluster.NewView(r.ids[0], r.index, peers)
}

func (r *repairRig) store(id cluster.PeerID) blockstore.Store {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.Index(r.ids, id); i >= 0 && !r.away[id] {
		return r.faultyStores[i]
	}
	return nil
}

func (r *repairRig) newestView() (*meta.StateView, error) {
	kvs, at := r.machine.At(0)
	return meta.NewView(kvs, at), nil
}

func (r *repairRig) metaView() *meta.StateView {
	v, _ := r.newestView()
	return v
}

// applyEntry applies one proposal as a log entry of its own.
func (r *repairRig) applyEntry(session uint64, body []byte) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index++
	r.seqs[session]++
	seq := r.seqs[session]
	results, err := r.machine.Apply(r.index,
		[]raft.Proposal{{Session: session, Seq: seq, Low: seq, Time: int64(r.index), Body: body}})
	if err != nil {
		r.t.Error(err)
		return nil, err
	}
	return results[0], nil
}

func (r *repairRig) applyFact(f state.ClusterFactOp) {
	r.t.Helper()
	raw, err := r.applyEntry(r.session, state.Encode(f))
	if err == nil {
		_, err = state.DecodeResult(raw)
	}
	if err != nil {
		r.t.Fatalf("%T: %v", f, err)
	}
}

func (r *repairRig) apply(op meta.Op) (meta.Result, error) {
	raw, err := r.applyEntry(r.session, meta.Encode(op))
	if err != nil {
		return meta.Result{}, err
	}
	return meta.DecodeResult(raw)
}

func (r *repairRig) mustApply(op meta.Op) meta.Result {
	r.t.Helper()
	res, err := r.apply(op)
	if err != nil {
		r.t.Fatalf("%T: %v", op, err)
	}
	return res
}

// propose proposes an op for the repairer.
func (r *repairRig) propose(ctx context.Context, op meta.Op) (meta.Result, error) {
	return r.proposeUnder(ctx, 0, op)
}

// proposeUnder is like propose, but fails if the given session has ended.
func (r *repairRig) proposeUnder(_ context.Context, session uint64, op meta.Op) (meta.Result, error) {
	r.mu.Lock()
	r.ops = append(r.ops, op)
	before := r.beforeOp
	r.mu.Unlock()
	if before != nil {
		before(op)
	}
	if session != 0 && session != r.session {
		return meta.Result{}, fault.New("propose", fault.Conflict, "session %d has ended", session)
	}
	return r.apply(op)
}

// recall acts as a mount: it flushes the file and ends its delegation.
func (r *repairRig) recall(_ context.Context, session uint64, ino meta.Ino) error {
	if flush := r.flushOnRecall; flush != nil {
		r.flushOnRecall = nil
		flush()
	}
	_, err := r.apply(meta.EndDelegation{Session: session, Inos: []meta.Ino{ino}})
	return err
}

func (r *repairRig) proposalCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ops)
}

func (r *repairRig) setAway(away bool, ids ...cluster.PeerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		r.away[id] = away
	}
}

func (r *repairRig) createFile(name string, layout placement.Layout) meta.Ino {
	r.t.Helper()
	ino := r.mustApply(meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644}).Inode.Ino
	r.mustApply(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: layout})
	return ino
}

// createOpenFile creates a file that stays open, and so is delegated to its mount.
func (r *repairRig) createOpenFile(name string, layout placement.Layout) meta.Ino {
	r.t.Helper()
	inode := r.mustApply(meta.Create{Dir: meta.Root, Name: name, Type: meta.File, Mode: 0o644, Delegate: true}).Inode
	r.mustApply(meta.SetAttr{Ino: inode.Ino, Mask: meta.SetLayout, Layout: layout})
	if inode.DelegatedTo != r.session {
		r.t.Fatalf("the file is delegated to session %d", inode.DelegatedTo)
	}
	return inode.Ino
}

func (r *repairRig) stat(ino meta.Ino) meta.Inode {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	n, err := v.Stat(ino)
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}

// write writes whole blocks to a file at off, as a mount does.
func (r *repairRig) write(ino meta.Ino, off int64, data []byte) (meta.Result, error) {
	n := r.stat(ino)
	pieces, err := r.pool.Write(ctx, data, blockstore.ExtentOwner{Ino: uint64(ino), Off: off, Session: r.session},
		n.Layout)
	if err != nil {
		return meta.Result{}, err
	}
	return r.apply(r.commitOp(ino, off, pieces))
}

// commitOp returns the op that makes written pieces visible at off.
func (r *repairRig) commitOp(ino meta.Ino, off int64, pieces []pool.WrittenExtent) meta.Commit {
	op := meta.Commit{Ino: ino, TruncGen: r.stat(ino).TruncGen}
	for _, p := range pieces {
		op.Extents = append(op.Extents, extent.Extent{Off: off + p.Off, Span: p.Span, Location: p.Location})
		op.End = off + p.Off + p.Span.Bytes()
	}
	return op
}

func (r *repairRig) mustWrite(ino meta.Ino, off int64, data []byte) {
	r.t.Helper()
	if _, err := r.write(ino, off, data); err != nil {
		r.t.Fatal(err)
	}
}

// read returns the whole file, as any mount would see it.
func (r *repairRig) read(ino meta.Ino) []byte {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	n, err := v.Stat(ino)
	if err != nil {
		r.t.Fatal(err)
	}
	m, err := v.Extents(ino, 0, meta.SizeMax)
	if err != nil {
		r.t.Fatal(err)
	}

	p := make([]byte, n.Size)
	for _, e := range m {
		b := make([]byte, e.Span.Bytes())
		if err := r.pool.Read(ctx, e.Span, e.Location, b); err != nil {
			r.t.Fatalf("inode %d at %d: %v", ino, e.Off, err)
		}
		if e.Off < n.Size {
			copy(p[e.Off:], b[:e.ValidEnd()-e.Off])
		}
	}
	return p
}

func (r *repairRig) extents(ino meta.Ino) extent.Map {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	m, err := v.Extents(ino, 0, meta.SizeMax)
	if err != nil {
		r.t.Fatal(err)
	}
	return m
}

func (r *repairRig) extentsBelowTarget() uint64 {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	s, err := v.Safety()
	if err != nil {
		r.t.Fatal(err)
	}
	return s.Below.Extents
}

func (r *repairRig) restoreCopies() (restored, remaining int) {
	r.t.Helper()
	restored, remaining, err := r.RestoreCopies(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	return restored, remaining
}

func (r *repairRig) logIndex() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.index
}

// collectReports returns the reports of the members that are present. They have synced, dropped and acknowledged
// everything, and hold nothing open.
func (r *repairRig) collectReports() (reports []repair.PeerSyncWatermarks, absent []cluster.PeerID) {
	r.t.Helper()
	for i, id := range r.ids {
		if r.away[id] {
			absent = append(absent, id)
			continue
		}
		deletable, err := r.logFlushers[i].StorePending(ctx)
		if err != nil {
			r.t.Fatal(err)
		}
		index := r.logIndex()
		r.checkReplicas(i)
		if err := r.stores[i].Sync(ctx); err != nil {
			r.t.Fatal(err)
		}
		dropped, err := r.deleters[i].DeleteFreed(ctx, min(index, deletable))
		if err != nil {
			r.t.Fatal(err)
		}

		report := repair.PeerSyncWatermarks{Peer: id, Acked: index, Synced: index, Deleted: dropped}
		if i == 0 {
			report.Session = 1
		}
		reports = append(reports, report)
	}
	return reports, absent
}

// checkReplicas runs the MissingReplicaDetector of a peer until it is done. It returns the number of lost extents.
func (r *repairRig) checkReplicas(i int) (lost int) {
	r.t.Helper()
	for range 10 {
		n, done, err := r.detectors[i].CheckPending(ctx)
		if err != nil {
			r.t.Fatal(err)
		}
		lost += n
		if done {
			return lost
		}
	}
	r.t.Fatal("the checks do not end")
	return 0
}

func (r *repairRig) settle() {
	r.t.Helper()
	reports, absent := r.collectReports()
	if err := r.Settle(ctx, reports, absent); err != nil {
		r.t.Fatal(err)
	}
}

func (r *repairRig) reapOrphans() {
	r.t.Helper()
	reports, _ := r.collectReports()
	if err := r.ReapOrphans(ctx, reports, []uint64{1}); err != nil {
		r.t.Fatal(err)
	}
}

// runUntilIdle runs every pass until none has any work left.
func (r *repairRig) runUntilIdle() {
	r.t.Helper()
	for range 50 {
		before := r.proposalCount()
		r.restoreCopies()
		for range 3 { // an orphan is seen, reaped and forgotten
			r.settle()
			r.reapOrphans()
		}
		if r.proposalCount() == before {
			return
		}
	}
	r.t.Fatal("the passes do not end")
}

// storedBlocks returns the number of blocks that a store has, by extent.
func (r *repairRig) storedBlocks(i int) map[blockstore.ID]uint32 {
	r.t.Helper()
	held := map[blockstore.ID]uint32{}
	if err := r.stores[i].List(ctx, blockstore.ID{}, func(id blockstore.ID, n uint32) bool {
		held[id] = n
		return true
	}); err != nil {
		r.t.Fatal(err)
	}
	return held
}

// checkStoresMatchMaps fails the test unless every store has exactly the blocks that the maps of inos place there, and
// can read them.
func (r *repairRig) checkStoresMatchMaps(inos ...meta.Ino) {
	r.t.Helper()
	for i, id := range r.ids {
		want := map[blockstore.ID]blockset.Set{} // files may share blocks
		for _, ino := range inos {
			for _, e := range r.extents(ino) {
				if e.Location.IsStriped() {
					e = r.shardAt(e, id)
				}
				if !slices.Contains(e.Holders(), id) {
					continue
				}
				want[e.Span.Extent] = want[e.Span.Extent].Union(blockset.Of(e.Span.First, e.Span.Count))
				if _, err := readStored(r.stores[i], e); err != nil {
					r.t.Errorf("peer %d should have %v of inode %d: %v", i, e.Span, ino, err)
				}
			}
		}
		stored := r.storedBlocks(i)
		for extentID, n := range stored {
			if want[extentID].Len() != n {
				r.t.Errorf("peer %d has %d blocks of %v, the maps say %d", i, n, extentID, want[extentID].Len())
			}
		}
		if len(stored) < len(want) {
			r.t.Errorf("peer %d has %d extents of %d", i, len(stored), len(want))
		}
	}
}

// readStored reads an extent from one store, as it is there.
func readStored(s blockstore.Store, e extent.Extent) ([]byte, error) {
	span := e.Location.StoredSpan(e.Span)
	b := make([]byte, blockstore.BytesOf(span.Count, e.Location.IsSealed()))
	return b, s.Get(ctx, span, b)
}

// shardAt returns a peer's whole shard of the stripe of e. A stripe is kept whole while any part of it is referenced.
func (r *repairRig) shardAt(e extent.Extent, id cluster.PeerID) extent.Extent {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	s, ok, err := v.Stripe(e.Span.Extent)
	if err != nil || !ok {
		r.t.Fatalf("no stripe %v: %v", e.Span.Extent, err)
	}
	return s.Shard(max(0, slices.Index(s.Peers, id)))
}

func (r *repairRig) requireContent(ino meta.Ino, want []byte) {
	r.t.Helper()
	if got := r.read(ino); !bytes.Equal(got, want) {
		r.t.Fatalf("inode %d: other bytes (%d of %d)", ino, len(got), len(want))
	}
}

// testBlocks returns n blocks that differ from each other and from those of other seeds.
func testBlocks(n int, seed byte) []byte {
	b := make([]byte, n*blockstore.Size)
	for i := range b {
		b[i] = seed ^ byte(i/blockstore.Size*7) ^ byte(i)
	}
	return b
}

// oneAtATime makes a hook safe for repairRig.beforeOp, which the repairer's goroutines call concurrently.
func oneAtATime(hook func(meta.Op)) func(meta.Op) {
	var mu sync.Mutex
	return func(op meta.Op) {
		mu.Lock()
		defer mu.Unlock()
		hook(op)
	}
}
