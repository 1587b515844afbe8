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
func (r *rig) LoggedExtent(id blockstore.ID) (*blockstore.Extent, error) {
	v := r.image()
	defer v.Close()
	return v.LoggedExtent(id)
}

func (r *rig) AwaitsPeer(id blockstore.ID, p cluster.PeerID) (bool, error) {
	v := r.image()
	defer v.Close()
	return v.AwaitsPeer(id, p)
}

// indexed adds the method Live to a store. With full set, it takes no extents.
type indexed struct {
	*blockmem.Store
	full *bool
}

func (s indexed) Live(ctx context.Context, id blockstore.ID) (blockset.Set, error) {
	c, err := s.Examine(ctx, id)
	return c.Live, err
}

func (s indexed) Put(ctx context.Context, b ...blockstore.Extent) error {
	if s.full != nil && *s.full {
		return fault.New("put", fault.NoSpace, "")
	}
	return s.Store.Put(ctx, b...)
}

// writeLogged is like write, but the commit carries the bytes if the pool allows that.
func (r *rig) writeLogged(ino meta.Ino, off int64, data []byte) (meta.Result, error) {
	x, piece := r.pool.SealForLog(data, blockstore.ExtentOwner{Ino: uint64(ino), Off: off, Session: r.session},
		r.stat(ino).Layout)
	if x == nil {
		return r.write(ino, off, data)
	}
	op := r.commit(ino, off, []pool.WrittenExtent{piece})
	op.Logged = x
	op.Synced = true
	return r.apply(op)
}

func (r *rig) logged() []meta.LoggedExtentInfo {
	r.t.Helper()
	v := r.image()
	defer v.Close()
	list, err := v.AllLogged()
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

// withLogged returns a rig with a file of one logged extent, and its two peers. Neither is the rig's first.
func withLogged(t *testing.T) (r *rig, ino meta.Ino, data []byte, holders []cluster.PeerID) {
	keys := func() (map[uint32]crypt.Key, error) { return map[uint32]crypt.Key{1: {1}}, nil }
	r = newRigWith(t, 5, crypt.NewKeyRing(keys))
	ino = r.file("f", placement.Layout{Copies: 2})
	data = blocks(11, 1)
	r.setAway(true, r.ids[0])
	if _, err := r.writeLogged(ino, 0, data); err != nil || len(r.logged()) != 1 {
		t.Fatalf("%d extents are logged, %v", len(r.logged()), err)
	}
	r.setAway(false, r.ids[0])
	return r, ino, data, r.extents(ino)[0].Location.Peers
}

// A peer that is away has the bytes waiting for it, however long that takes. Nobody takes them for lost.
func TestLoggedExtentWaitsForAnAbsentPeer(t *testing.T) {
	r, ino, data, holders := withLogged(t)
	i := slices.Index(r.ids, holders[0])
	r.same(ino, data)

	r.mustWrite(ino, int64(len(data)), blocks(1, 2)) // the StartupVerifier looks at files with unsynced commits
	v := repair.StartupVerifier{Self: holders[0], View: r.newest, Store: indexed{Store: r.stores[i]},
		Propose: r.propose}
	if lost, damaged, err := v.Run(ctx); lost+damaged+r.claimed(i) != 0 || err != nil {
		t.Fatalf("%d lost, %d damaged, %v", lost, damaged, err)
	}

	r.setAway(true, holders[0])
	r.quiet()
	if len(r.logged()) != 1 {
		t.Fatal("the extent does not wait")
	}

	r.setAway(true, holders[1])
	r.setAway(false, holders[0])
	r.quiet()
	if len(r.logged()) != 0 {
		t.Fatal("the extent still waits")
	}

	r.setAway(false, holders[1])
	r.same(ino, append(data, blocks(1, 2)...))
	r.exact(ino)
}

// If both peers are removed before either has stored the extent, repair copies it from the state.
func TestLoggedExtentOutlivesItsPeers(t *testing.T) {
	r, ino, data, holders := withLogged(t)
	r.remove(holders[0])
	r.remove(holders[1])
	if err := r.ExcuseFormerPeers(ctx); err != nil {
		t.Fatal(err)
	}

	r.quiet()
	r.same(ino, data)
	r.exact(ino)
	if n := r.below(); n != 0 {
		t.Errorf("%d extents lack copies", n)
	}

	r.mustWrite(ino, 0, blocks(11, 2))
	r.quiet()
	if err := r.ExcuseFormerPeers(ctx); err != nil || len(r.logged()) != 0 {
		t.Errorf("%d extents are logged that no file uses, %v", len(r.logged()), err)
	}
}

// A store that is full leaves the location, so that another peer gets the copy.
func TestLoggedExtentOnAFullPeer(t *testing.T) {
	r, ino, data, holders := withLogged(t)
	i := slices.Index(r.ids, holders[0])
	full := true
	r.storers[i].Store = indexed{r.stores[i], &full}

	if r.claimed(i) != 0 {
		t.Fatal("the extent counts as lost before the store has refused it")
	}
	if deletable, err := r.storers[i].StorePending(ctx); fault.KindOf(err) != fault.NoSpace || deletable != r.now() {
		t.Fatalf("deletions up to %d of %d, %v", deletable, r.now(), err)
	}
	if r.claimed(i) != 1 {
		t.Fatal("the peer stays in the location")
	}

	r.setAway(true, holders[0])
	r.quiet()
	r.same(ino, data)
	if got := r.extents(ino)[0].Location.Peers; len(got) != 2 || slices.Contains(got, holders[0]) {
		t.Errorf("it is on %v", got)
	}

	r.remove(holders[0])
	if err := r.ExcuseFormerPeers(ctx); err != nil || len(r.logged()) != 0 {
		t.Errorf("%d extents wait for a removed peer, %v", len(r.logged()), err)
	}
	r.exact(ino)
}

func TestWritesThatAreNotLogged(t *testing.T) {
	r, _, data, _ := withLogged(t)
	expect := func(why string, w placement.Layout) {
		t.Helper()
		if x, _ := r.pool.SealForLog(data[:blockstore.Size], blockstore.ExtentOwner{}, w); x != nil {
			t.Errorf("logged with %s", why)
		}
	}

	expect("unit=512", placement.Layout{UnitBlocks: 1})
	r.setAway(true, r.ids[1])
	expect("too few peers", placement.Layout{Copies: 5})
	for i := range r.members {
		r.members[i].Capacity = 10 << 20
	}
	expect("little room", placement.Layout{})
	r = newRigWith(t, 3, nil)
	expect("no data key", placement.Layout{})
}
