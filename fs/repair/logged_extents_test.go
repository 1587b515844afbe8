package repair_test

import (
	"context"
	"slices"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/crypt"
	blockmem "dfs/blockstore/mem"
	"dfs/blockstore/placement"
	"dfs/blockstore/pool"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// LoggedExtent and AwaitsPeer implement pool.RaftLogExtentSource.
func (r *repairRig) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	v := r.metaView()
	defer v.Close()
	return v.LoggedExtent(id)
}

func (r *repairRig) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	v := r.metaView()
	defer v.Close()
	return v.AwaitsPeer(id, p)
}

// liveIndexStore adds the method Live to a store. With full set, it takes no extents.
type liveIndexStore struct {
	*blockmem.Store
	full *bool
}

func (s liveIndexStore) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	health, err := s.Examine(ctx, id)
	return health.Live, err
}

func (s liveIndexStore) Put(ctx context.Context, b ...blockstore.Extent) error {
	if s.full != nil && *s.full {
		return fault.New("put", fault.NoSpace, "")
	}
	return s.Store.Put(ctx, b...)
}

// writeLogged is like write, but the commit carries the bytes if the pool allows that.
func (r *repairRig) writeLogged(ino meta.Ino, off int64, data []byte) (meta.Result, error) {
	logged, piece := r.pool.SealForLog(data, blockstore.ExtentOwner{Ino: uint64(ino), Off: off, Session: r.session},
		r.stat(ino).Layout)
	if logged == nil {
		return r.write(ino, off, data)
	}
	op := r.commitOp(ino, off, []pool.WrittenExtent{piece})
	op.Logged = logged
	op.Synced = true
	return r.apply(op)
}

func (r *repairRig) loggedExtents() []meta.LoggedExtentInfo {
	r.t.Helper()
	v := r.metaView()
	defer v.Close()
	list, err := v.AllLogged()
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

// newLoggedExtentRig returns a rig with a file of one logged extent, and its two peers. Neither is the rig's first.
func newLoggedExtentRig(t *testing.T) (r *repairRig, ino meta.Ino, data []byte, holders []cluster.PeerID) {
	keys := func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil }
	r = newRigWith(t, 5, crypt.NewKeyRing(keys))
	ino = r.createFile("f", placement.Layout{Copies: 2})
	data = testBlocks(11, 1)
	r.setAway(true, r.ids[0])
	if _, err := r.writeLogged(ino, 0, data); err != nil || len(r.loggedExtents()) != 1 {
		t.Fatalf("%d extents are logged, %v", len(r.loggedExtents()), err)
	}
	r.setAway(false, r.ids[0])
	return r, ino, data, r.extents(ino)[0].Location.Peers
}

// The state keeps a logged extent for as long as its peer is offline, and no check counts it as lost.
func TestLoggedExtentWaitsForAnAbsentPeer(t *testing.T) {
	r, ino, data, holders := newLoggedExtentRig(t)
	i := slices.Index(r.ids, holders[0])
	r.requireContent(ino, data)

	r.mustWrite(ino, int64(len(data)), testBlocks(1, 2)) // the StartupVerifier looks at files with unsynced commits
	verifier := repair.StartupVerifier{
		Self:    holders[0],
		View:    r.newestView,
		Store:   liveIndexStore{Store: r.stores[i]},
		Propose: r.propose,
	}
	if lost, damaged, err := verifier.Run(ctx); lost+damaged+r.checkReplicas(i) != 0 || err != nil {
		t.Fatalf("%d lost, %d damaged, %v", lost, damaged, err)
	}

	r.setAway(true, holders[0])
	r.runUntilIdle()
	if len(r.loggedExtents()) != 1 {
		t.Fatal("the extent does not wait")
	}

	r.setAway(true, holders[1])
	r.setAway(false, holders[0])
	r.runUntilIdle()
	if len(r.loggedExtents()) != 0 {
		t.Fatal("the extent still waits")
	}

	r.setAway(false, holders[1])
	r.requireContent(ino, append(data, testBlocks(1, 2)...))
	r.checkStoresMatchMaps(ino)
}

// If both peers are removed before either has stored the extent, repair copies it from the state.
func TestLoggedExtentOutlivesItsPeers(t *testing.T) {
	r, ino, data, holders := newLoggedExtentRig(t)
	r.removeMember(holders[0])
	r.removeMember(holders[1])
	if err := r.StopWaitingForFormerPeers(ctx); err != nil {
		t.Fatal(err)
	}

	r.runUntilIdle()
	r.requireContent(ino, data)
	r.checkStoresMatchMaps(ino)
	if n := r.extentsBelowTarget(); n != 0 {
		t.Errorf("%d extents lack copies", n)
	}

	r.mustWrite(ino, 0, testBlocks(11, 2))
	r.runUntilIdle()
	if err := r.StopWaitingForFormerPeers(ctx); err != nil || len(r.loggedExtents()) != 0 {
		t.Errorf("%d extents are logged that no file uses, %v", len(r.loggedExtents()), err)
	}
}

// A peer with a full store is removed as a holder, so that another peer gets the replica.
func TestLoggedExtentMovesOffFullPeer(t *testing.T) {
	r, ino, data, holders := newLoggedExtentRig(t)
	i := slices.Index(r.ids, holders[0])
	full := true
	r.logFlushers[i].Store = liveIndexStore{r.stores[i], &full}

	if r.checkReplicas(i) != 0 {
		t.Fatal("the extent counts as lost before the store has refused it")
	}
	if deletable, err := r.logFlushers[i].StorePending(ctx); fault.KindOf(err) != fault.NoSpace ||
		deletable != r.logIndex() {
		t.Fatalf("deletions up to %d of %d, %v", deletable, r.logIndex(), err)
	}
	if r.checkReplicas(i) != 1 {
		t.Fatal("the peer stays in the location")
	}

	r.setAway(true, holders[0])
	r.runUntilIdle()
	r.requireContent(ino, data)
	if got := r.extents(ino)[0].Location.Peers; len(got) != 2 || slices.Contains(got, holders[0]) {
		t.Errorf("it is on %v", got)
	}

	r.removeMember(holders[0])
	if err := r.StopWaitingForFormerPeers(ctx); err != nil || len(r.loggedExtents()) != 0 {
		t.Errorf("%d extents wait for a removed peer, %v", len(r.loggedExtents()), err)
	}
	r.checkStoresMatchMaps(ino)
}

func TestSealForLogRefusesUnsuitableWrites(t *testing.T) {
	r, _, data, _ := newLoggedExtentRig(t)
	requireNotLogged := func(reason string, layout placement.Layout) {
		t.Helper()
		if logged, _ := r.pool.SealForLog(data[:blockstore.Size], blockstore.ExtentOwner{}, layout); logged != nil {
			t.Errorf("logged with %s", reason)
		}
	}

	requireNotLogged("unit=512", placement.Layout{UnitBlocks: 1})

	r.setAway(true, r.ids[1])
	requireNotLogged("too few peers", placement.Layout{Copies: 5})
	for i := range r.members {
		r.members[i].Capacity = 10 << 20
	}
	requireNotLogged("little room", placement.Layout{})
	r = newRigWith(t, 3, nil)
	requireNotLogged("no data key", placement.Layout{})
}
