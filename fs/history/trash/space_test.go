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
	drive := newPurgerFixture(t)
	var size SizeEstimator
	checkRecount := func(after string) (reads int) {
		t.Helper()
		v := metatest.CountingView(drive.Machine(), &reads)
		defer v.Close()
		var fresh SizeEstimator
		drive.must(size.recount(t.Context(), v, meta.DataAmount{}))
		drive.must(fresh.recount(t.Context(), drive.view(), meta.DataAmount{}))
		if got, want := size.lastScan.Load(),
			fresh.lastScan.Load(); !maps.Equal(got.freeableByPeer, want.freeableByPeer) ||
			got.duplicatedBytes != want.duplicatedBytes {
			t.Fatalf("after %s: %+v, want %+v", after, got, want)
		}
		return reads
	}

	for i := range files {
		path := fmt.Sprint("/", i)
		drive.createWithSize(path, 1)
		drive.remove(path)
		if reads := checkRecount("a removal"); reads > files/2 {
			t.Fatalf("removal %d costs %d reads", i, reads)
		}
	}

	drive.createWithSize("/film", 20)
	if reads := checkRecount("a write"); reads > files/2 {
		t.Errorf("a write costs %d reads", reads)
	}

	drive.clone("/film", "/copy")
	drive.remove("/film")
	checkRecount("the removal of a shared file")
	drive.remove("/copy")
	checkRecount("the removal of its clone")

	drive.createWithSize("/film", 20)
	drive.clone("/film", "/copy")
	drive.remove("/film")
	checkRecount("the removal of a shared file")
	drive.mustApply(meta.SetAttr{Ino: drive.stat("/copy").Ino, Mask: meta.SetSize})
	checkRecount("the truncation of its clone")
}

func TestSizeFollowsTheRoomBesideSnapshots(t *testing.T) {
	drive := newPurgerFixture(t)
	var size SizeEstimator
	checkRoom := func(after string, mibs int64) {
		t.Helper()
		drive.must(size.recount(t.Context(), drive.view(), meta.DataAmount{}))
		if room := size.RoomOn(drive.Peers()[0]); room != mibs<<20 {
			t.Errorf("after %s the trash offers %d bytes, want %d MiB", after, room, mibs)
		}
	}

	drive.createWithSize("/film", 2*driftShare)
	drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "old"})
	drive.remove("/film")
	drive.createAndRemove(1, "/song")
	checkRoom("the removal of a new file", 1)
	drive.evictAt("/song")
	checkRoom("the drop of that file", 0)

	drive.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "new"})
	drive.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "old"})
	checkRoom("the replacement of the snapshot", 2*driftShare)
}
