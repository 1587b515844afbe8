package trash

import (
	"fmt"
	"maps"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
)

func TestSizeReadsOnlyNewEntries(t *testing.T) {
	const files = 100
	r := newPurgerFixture(t)
	var size SizeEstimator
	checkRecount := func(after string) (reads int) {
		t.Helper()
		v := metatest.CountingView(r.Machine(), &reads)
		defer v.Close()
		var whole SizeEstimator
		r.must(size.recount(t.Context(), v, meta.DataAmount{}))
		r.must(whole.recount(t.Context(), r.view(), meta.DataAmount{}))
		if got, want := size.lastScan.Load(),
			whole.lastScan.Load(); !maps.Equal(got.freeableByPeer, want.freeableByPeer) ||
			got.duplicatedBytes != want.duplicatedBytes {
			t.Fatalf("after %s: %+v, want %+v", after, got, want)
		}
		return reads
	}

	for i := range files {
		path := fmt.Sprint("/", i)
		r.createWithSize(path, 1)
		r.remove(path)
		if reads := checkRecount("a removal"); reads > files/2 {
			t.Fatalf("removal %d costs %d reads", i, reads)
		}
	}

	r.createWithSize("/film", 20)
	if reads := checkRecount("a write"); reads > files/2 {
		t.Errorf("a write costs %d reads", reads)
	}

	r.clone("/film", "/copy")
	r.remove("/film")
	checkRecount("the removal of a shared file")
	r.remove("/copy")
	checkRecount("the removal of its clone")

	r.createWithSize("/film", 20)
	r.clone("/film", "/copy")
	r.remove("/film")
	checkRecount("the removal of a shared file")
	r.mustApply(meta.SetAttr{Ino: r.stat("/copy").Ino, Mask: meta.SetSize})
	checkRecount("the truncation of its clone")
}

func TestSizeFollowsTheRoomBesideSnapshots(t *testing.T) {
	r := newPurgerFixture(t)
	var size SizeEstimator
	checkRoom := func(after string, mibs int64) {
		t.Helper()
		r.must(size.recount(t.Context(), r.view(), meta.DataAmount{}))
		if room := size.RoomOn(r.Peers()[0]); room != mibs<<20 {
			t.Errorf("after %s the trash offers %d bytes, want %d MiB", after, room, mibs)
		}
	}

	r.createWithSize("/film", 2*driftShare)
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "old"})
	r.remove("/film")
	r.createAndRemove(1, "/song")
	checkRoom("the removal of a new file", 1)
	r.evictAt("/song")
	checkRoom("the drop of that file", 0)

	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "new"})
	r.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "old"})
	checkRoom("the replacement of the snapshot", 2*driftShare)
}
