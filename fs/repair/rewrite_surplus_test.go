package repair_test

import (
	"slices"
	"testing"

	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// Bit rot goes unnoticed until the data is read, so a surplus replica may be the only intact one.
func TestDropSurplusKeepsLastGoodReplica(t *testing.T) {
	r := newRig(t, 3)
	ino := r.createFile("f", twoCopies)
	data := testBlocks(30, 2)
	r.mustWrite(ino, 0, data)
	good := r.extents(ino)[0].Location.Peers[0]

	r.setMemberState(good, cluster.Draining)
	r.restoreCopies()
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
	r.runUntilIdle()
	r.requireContent(ino, data)
}

func TestDrainedPeersKeepCopiesThatCannotBeReplaced(t *testing.T) {
	for name, write := range map[string]func(*repairRig) (meta.Ino, []byte){
		"fragments": func(r *repairRig) (meta.Ino, []byte) {
			ino := r.createFile("f", placement.Layout{})
			return ino, r.writeFragmented(ino, 1024, 200)
		},
		"stripe": func(r *repairRig) (meta.Ino, []byte) {
			ino := r.createFile("f", twoPlusOneStripe)
			data := testBlocks(1024, 1)
			r.mustWrite(ino, 0, data)
			r.convert(ino)
			return ino, data
		},
	} {
		t.Run(name, func(t *testing.T) {
			for keptPeer := range 3 {
				r := newRig(t, 3)
				ino, data := write(r)
				r.runUntilIdle()

				r.setMemberState(r.ids[(keptPeer+1)%3], cluster.Draining)
				r.setMemberState(r.ids[(keptPeer+2)%3], cluster.Draining)
				r.restoreCopies()
				r.defragment(0)
				if _, err := r.DropSurplus(t.Context()); err != nil {
					t.Fatal(err)
				}
				r.setAway(true, r.ids[keptPeer])
				r.requireContent(ino, data)
			}
		})
	}
}
