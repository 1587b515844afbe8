package meta

import (
	"context"
	"errors"
	"testing"

	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// A writer that does not know that a peer was removed gets an error. It must not be told that its bytes are safe.
func TestCommitOnlyOnARemovedPeerFails(t *testing.T) {
	d := newDrive(t, 3)
	f := d.createFile("f")
	removedPeer, member := d.peers[2], d.peers[0]
	d.applyFact(state.RemoveMember{ID: removedPeer})

	extentOn := func(block int64, peers ...cluster.PeerID) extent.Extent {
		e := d.newExtent(block, 2, 1)
		e.Location.Peers = peers
		return e
	}
	commit := func(extents ...extent.Extent) Commit {
		return Commit{Ino: f, Extents: extents, End: extents[len(extents)-1].End()}
	}

	if _, err := d.Apply(context.Background(),
		commit(extentOn(0, member), extentOn(2, removedPeer))); !errors.Is(err, fault.Stale) {
		t.Errorf("%v, want fault.Stale", err)
	}
	if m := d.extents(f); len(m) != 0 {
		t.Errorf("%v was committed", m)
	}

	onBothPeers := extentOn(0, removedPeer, member)
	d.mustApply(commit(onBothPeers))
	if u := d.belowTarget(); u.Extents != 1 {
		t.Errorf("%d extents count as short of a copy", u.Extents)
	}

	moved := extentOn(0, removedPeer)
	if _, err := d.Apply(context.Background(),
		ReplaceExtents{Ino: f, Old: d.extents(f), New: []extent.Extent{moved}}); !errors.Is(err, fault.Stale) {
		t.Errorf("%v, want fault.Stale for a move to a removed peer", err)
	}

	lateBatch := Batch{For: 1, Upto: 1, Ops: []Op{commit(extentOn(2, removedPeer))}}
	if failed, err := d.ApplyBatch(lateBatch); len(failed) > 0 || err != nil {
		t.Errorf("%v, %v: an op that was answered before is refused", failed, err)
	}
}
