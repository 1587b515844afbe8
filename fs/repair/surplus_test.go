package repair_test

import (
	"slices"
	"testing"

	"dfs/net/cluster"
)

// Nobody knows of rot before a read or the scrub finds it. So a surplus replica may be the only good one.
func TestTheLastGoodReplicaIsNoSurplus(t *testing.T) {
	r := newRig(t, 3)
	ino := r.file("f", two)
	data := blocks(30, 2)
	r.mustWrite(ino, 0, data)
	good := r.extents(ino)[0].Location.Peers[0]
	r.declare(good, cluster.Draining)
	r.raise()
	e := r.extents(ino)[0]
	if len(e.Location.Peers) != 3 {
		t.Fatalf("%d replicas", len(e.Location.Peers))
	}
	for i, id := range r.ids {
		if id != good {
			r.stores[i].Rot(e.Span.Extent, 7)
		}
	}
	if _, err := r.Thin(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(r.extents(ino)[0].Location.Peers, good) {
		t.Fatal("the only good replica was dropped")
	}
	r.quiet()
	r.same(ino, data)
}
