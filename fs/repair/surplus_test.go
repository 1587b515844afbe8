package repair_test

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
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

	if _, err := r.DropSurplus(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(r.extents(ino)[0].Location.Peers, good) {
		t.Fatal("the only good replica was dropped")
	}
	r.quiet()
	r.same(ino, data)
}

func TestDrainedPeersKeepTheDataThatTheOthersCannot(t *testing.T) {
	for name, write := range map[string]func(*rig) (meta.Ino, []byte){
		"fragments": func(r *rig) (meta.Ino, []byte) {
			ino := r.file("f", placement.Layout{})
			return ino, r.scatter(ino, 1024, 200)
		},
		"stripe": func(r *rig) (meta.Ino, []byte) {
			ino := r.file("f", twoAndOne)
			data := blocks(1024, 1)
			r.mustWrite(ino, 0, data)
			r.convert(ino)
			return ino, data
		},
	} {
		t.Run(name, func(t *testing.T) {
			for stays := range 3 {
				r := newRig(t, 3)
				ino, data := write(r)
				r.quiet()
				r.declare(r.ids[(stays+1)%3], cluster.Draining)
				r.declare(r.ids[(stays+2)%3], cluster.Draining)
				r.raise()
				r.defragment(0)
				if _, err := r.DropSurplus(t.Context()); err != nil {
					t.Fatal(err)
				}
				r.setAway(true, r.ids[stays])
				r.same(ino, data)
			}
		})
	}
}
