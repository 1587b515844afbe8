package meta

import (
	"testing"

	"dfs/cluster/state"
	"dfs/fs/extent"
	"dfs/net/cluster"
)

// The number of extents below their target follows the current members.
func TestReplicaTargetsFollowMembership(t *testing.T) {
	d := newDrive(t, 1)
	f := d.createFile("f")
	d.write(f, d.newExtent(0, 8, 1))
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("one peer, one copy: %+v", u)
	}

	key := make([]byte, 32)
	key[5] = 1
	second := cluster.Member{ID: cluster.IDOf(key), Key: key}
	d.applyFact(state.CreateJoinToken{Token: state.JoinToken{ID: state.JoinTokenID{9}, Uses: 1}})
	d.applyFact(state.AdmitMember{Token: state.JoinTokenID{9}, Member: second})
	if c := d.lastChange(); !c.Members {
		t.Fatalf("%+v", c)
	}
	if u := d.belowTarget(); u.Extents != 1 || u.Blocks != 8 {
		t.Fatalf("two peers, one copy: %+v", u)
	}

	v := d.view()
	repairs, _, done, err := v.Repairs(ExtentScanCursor{}, 100)
	if err != nil || !done || len(repairs) != 1 || repairs[0].Want != 2 || repairs[0].Have != 1 || repairs[0].Ino != f {
		t.Fatalf("%+v %v", repairs, err)
	}
	held, err := v.BlocksByPeer()
	v.Close()
	if err != nil || held[d.peers[0]] != 8 || len(held) != 1 {
		t.Fatal(held, err)
	}

	e := d.extents(f)[0]
	replicated := e
	replicated.Location.Peers = []cluster.PeerID{e.Location.Peers[0], second.ID}
	d.mustApply(ReplaceExtents{Ino: f, Old: []extent.Extent{e}, New: []extent.Extent{replicated}})
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("%+v", u)
	}

	d.mustApply(Commit{Ino: f, Extents: []extent.Extent{d.newExtent(0, 8, 1)}, End: 1, Synced: true})
	d.applyFact(state.SetMember{ID: second.ID, Mask: state.SetState, State: cluster.Lost})
	if u := d.belowTarget(); u.Extents != 0 {
		t.Fatalf("a lost peer still counts: %+v", u)
	}
	for k := range d.dumpKeys() {
		if k[1] == 'f' && k[2:22] == string(second.ID[:]) {
			t.Fatal("a lost peer still has a list of what to free")
		}
	}
}
