package node

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/blockset"
	"dfs/blockstore/placement"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/identity/keylock"
	"dfs/fs/extent"
	"dfs/fs/meta"
)

// New names are refused as soon as the drive depends on voters with nearly full disks, and not earlier.
func TestVotersNearlyFull(t *testing.T) {
	const ample, tight, unknown = 1 << 30, growReserve - 1, 0
	for _, c := range []struct {
		free []int64
		want bool
	}{
		{nil, false}, {[]int64{ample}, false}, {[]int64{tight}, true}, {[]int64{unknown}, false},
		{[]int64{ample, ample, tight}, false}, {[]int64{ample, tight, tight}, true}, {[]int64{ample, unknown, tight},
			false},
		{[]int64{tight, tight, ample, ample, ample}, false}, {[]int64{tight, tight, tight, ample, ample}, true},
	} {
		var voters []cluster.PeerID
		free := map[cluster.PeerID]int64{}
		for i, f := range c.free {
			id := cluster.PeerID{byte(i + 1)}
			voters = append(voters, id)
			free[id] = f
		}
		if got := votersNearlyFull(voters, func(id cluster.PeerID) int64 { return free[id] }); got != c.want {
			t.Errorf("%v: %v", c.free, got)
		}
	}
}

// The last space on nearly full disks is for deletes, and for commits of bytes that are already placed.
func TestNamesAreRefusedFirst(t *testing.T) {
	var s store
	ops := []struct {
		op   meta.Op
		grow bool
	}{
		{meta.Create{}, true}, {meta.Link{}, true}, {meta.SetXattr{}, true}, {meta.RemoveXattr{},
			false}, {meta.Unlink{}, false}, {meta.Commit{}, false}, {meta.Rename{}, false}, {meta.Reap{}, false},
	}
	for _, o := range ops {
		if err := s.grows(o.op); err != nil {
			t.Errorf("%T with room: %v", o.op, err)
		}
	}
	s.cramped.Store(true)
	for _, o := range ops {
		if err := s.grows(o.op); errors.Is(err, fault.NoSpace) != o.grow || !o.grow && err != nil {
			t.Errorf("%T without room: %v", o.op, err)
		}
	}
}

// A failed disk ends the peer for good. A full disk does not.
func TestDiskFailed(t *testing.T) {
	n := newDirectory("/data", keylock.Key{}, false, nil)
	for _, c := range []struct {
		err  error
		want fault.Kind
	}{
		{nil, fault.Other},
		{fmt.Errorf("log: %w", syscall.EIO), fault.ReadOnly},
		{fault.Wrap("log", syscall.EROFS), fault.ReadOnly},
		{fault.Because("log", fault.NoSpace, syscall.ENOSPC), fault.NoSpace},
		{fault.New("state", fault.ReadOnly, "tables cannot be written"), fault.ReadOnly},
		{fault.New("start", fault.Busy, "port in use"), fault.Busy},
	} {
		if got := n.diskFailed(c.err); fault.KindOf(got) != c.want || (got == nil) != (c.err == nil) {
			t.Errorf("%v became %v", c.err, got)
		}
	}
	if got := cause(fault.Wrap("a", fault.Because("b", fault.ReadOnly, syscall.EIO))); got != "input/output error" {
		t.Errorf("the cause is %q", got)
	}
}

// An extent is elsewhere only if a live peer confirms that it has the whole extent. A peer that does not answer is
// asked only once.
func TestElsewhere(t *testing.T) {
	const self, off, silent, partly, whole = 1, 2, 3, 4, 5
	id := func(b byte) cluster.PeerID { return cluster.PeerID{b} }
	var peers []cluster.Peer
	for _, b := range []byte{self, off, silent, partly, whole} {
		p := cluster.Peer{Member: cluster.Member{ID: id(b)}}
		if b == off {
			p.Seen = cluster.Dead
		}
		peers = append(peers, p)
	}
	asked := map[cluster.PeerID]int{}
	is := elsewhere(cluster.NewView(id(self), 1, peers),
		func(_ context.Context, p cluster.PeerID, m examine) (*examined, error) {
			asked[p]++
			switch {
			case p == id(silent):
				return nil, fault.New("examine", fault.Unreachable, "no answer")
			case !m.Quick:
				t.Error("it has the blocks read")
			case p == id(partly):
				return &examined{Live: blockset.Of(0, 5)}, nil
			}
			return &examined{Live: blockset.Of(0, 9)}, nil
		})
	for _, c := range []struct {
		on   []byte
		want bool
	}{
		{[]byte{self}, false}, {[]byte{self, off}, false}, {[]byte{self, silent}, false}, {[]byte{silent, self, partly},
			false},
		{[]byte{self, silent, whole}, true}, {[]byte{self, 9}, false},
	} {
		e := extent.Extent{Span: blockstore.Span{First: 2, Count: 4}}
		e.Location = placement.Location{Data: 1}
		for _, b := range c.on {
			e.Location.Peers = append(e.Location.Peers, id(b))
		}
		if got := is(context.Background(), e); got != c.want {
			t.Errorf("on %v: %v", c.on, got)
		}
	}
	if asked[id(self)]+asked[id(off)]+asked[id(9)] > 0 || asked[id(silent)] != 1 {
		t.Errorf("asked %v", asked)
	}
}
