package meta

import (
	"bytes"
	"testing"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/extent"
	"dfs/net/cluster"
	"dfs/net/fault"
)

// commitWithLoggedExtent returns a commit of e that carries the extent.
func commitWithLoggedExtent(ino Ino, e extent.Extent) Commit {
	n := e.Span.Count
	data := bytes.Repeat([]byte{7}, int(blockstore.SealedBytes(n)))
	e.Location.Key = 1
	e.Location.Blocks = n
	return Commit{Ino: ino, Extents: []extent.Extent{e}, End: e.End(), Synced: true, Logged: &blockstore.Extent{
		ID:   e.Span.Extent,
		Data: data,
		Sums: blockstore.SumsOf(data, n, true),
		Key:  1,
		Note: blockstore.ExtentOwner{Ino: uint64(ino), Off: e.Off, Session: 1, Time: -5},
	}}
}

func sampleLoggedCommit() Commit {
	return commitWithLoggedExtent(4, extent.Extent{
		Span:     blockstore.Span{Extent: blockstore.ID{6}, Count: 1},
		Location: placement.ExtentLocation{Data: 1, Peers: []cluster.PeerID{{1, 2}}},
	})
}

// The state keeps a logged extent until its last peer has stored it, and nothing of it remains.
func TestLoggedExtentWaitsForAllItsPeers(t *testing.T) {
	d := newDriveForSnapshots(t)
	op := commitWithLoggedExtent(d.createFile("f"), d.newExtent(0, 3, 2))
	id := op.Logged.ID
	peers := op.Extents[0].Location.Peers

	requireLogged := func(blocks uint64, waiting ...bool) {
		t.Helper()
		v := d.view()
		defer v.Close()
		logged, err := v.LoggedExtent(id)
		if err != nil || (logged != nil) != (blocks > 0) ||
			(logged != nil && !bytes.Equal(logged.Data, op.Logged.Data)) {
			t.Fatalf("the state has %v, %v", logged, err)
		}
		if n, err := v.LoggedBlocks(); err != nil || n != blocks {
			t.Fatalf("%d blocks are logged, want %d; %v", n, blocks, err)
		}
		for i, want := range waiting {
			if got, err := v.AwaitsPeer(id, peers[i]); err != nil || got != want {
				t.Fatalf("it waits for peer %d: %v, %v", i, got, err)
			}
		}
	}

	d.mustApply(op)
	d.mustApply(op) // a repeat counts once
	requireLogged(blockstore.RunBlocks, true, true)
	for range 2 {
		d.mustApply(ConfirmLoggedExtents{Peer: peers[0], Extents: []blockstore.ID{id, {1}}})
		requireLogged(blockstore.RunBlocks, false, true)
	}

	d.mustApply(ConfirmLoggedExtents{Peer: peers[1], Extents: []blockstore.ID{id}})
	requireLogged(0, false, false)
	if n := d.countKeys('L') + d.countKeys('W') + d.countKeys('v'); n != 0 {
		t.Errorf("%d keys remain", n)
	}
}

func TestInvalidLoggedExtentsAreRefused(t *testing.T) {
	d := newDriveForSnapshots(t)
	ino := d.createFile("f")
	for name, corrupt := range map[string]func(*Commit){
		"a flipped bit":  func(c *Commit) { c.Logged.Data[9] ^= 1 },
		"too few bytes":  func(c *Commit) { c.Logged.Data = c.Logged.Data[:100] },
		"another extent": func(c *Commit) { c.Logged.ID[0] ^= 1 },
		"another key":    func(c *Commit) { c.Logged.Key++ },
		"another length": func(c *Commit) { c.Extents[0].Location.Blocks++ },
		"too large": func(c *Commit) {
			*c = commitWithLoggedExtent(ino, d.newExtent(0, LoggedExtentBlocksMax+1, 2))
		},
	} {
		op := commitWithLoggedExtent(ino, d.newExtent(0, 3, 2))
		corrupt(&op)
		t.Log(name)
		d.requireRefused(fault.Invalid, op)
	}
}
