package repair_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"dfs/blockstore/kv"
	"dfs/blockstore/placement"
	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
)

var threeCopies = placement.Layout{Copies: 3}

func TestConversionVisitsOnlyChangedFiles(t *testing.T) {
	runWithRig(t, 3, func(r *repairRig) {
		s := newSmallFilesRig(r, 0, twoCopies)
		var changes rewrite.DirtyFileTracker

		walk := func(calm time.Duration, want int) {
			t.Helper()
			s.settle()
			time.Sleep(time.Second)
			done, err := s.Convert(ctx,
				rewrite.ConvertOptions{Before: time.Now().Add(-calm), Rate: 1 << 40, Pack: true, Changes: &changes})
			if err != nil || done.Packed != want {
				t.Fatalf("%+v %v, want %d packed", done, err, want)
			}
		}
		add := func(n int) (inos []meta.Ino) {
			for range n {
				inos = append(inos, s.create(threeCopies))
				s.writeAt(inos[len(inos)-1], 0, testBlocks(8, 1))
			}
			return inos
		}

		walk(0, 0)
		add(20) // unheard: they show which walks cover the whole drive
		r.machine.Subscribe(&changes)
		walk(0, 0)
		add(10)
		walk(0, 0) // too few for a pack
		add(10)
		walk(time.Hour, 0)
		walk(0, 20) // without a further change
		walk(0, 20) // shared blocks have changed
		s.requireContents(s.want)
	})
}

// scanCounter counts the scans of the keys of one kind.
type scanCounter struct {
	kv.Reader
	kind  byte
	scans *int
}

func (c scanCounter) Scan(prefix, from []byte, fn func(k, v []byte) bool) error {
	if len(prefix) == 2 && prefix[1] == c.kind {
		*c.scans++
	}
	return c.Reader.Scan(prefix, from, fn)
}

func (r *repairRig) scanCountingView(kind byte, scans *int) *meta.MaintenanceQueryView {
	kvs, at := r.machine.At(0)
	return meta.NewView(scanCounter{kvs, kind, scans}, at)
}

func TestRedundancySummaryRescansOnlyAfterRelevantChanges(t *testing.T) {
	r := newRig(t, 3)
	var c meta.RedundancySummaryCache
	r.machine.Subscribe(&c)
	there := r.ids

	checkRescans := func(what string, wantSafety, wantExposure bool) {
		t.Helper()
		var scans int
		v := r.scanCountingView('h', &scans)
		defer v.Close()
		got, err := c.Safety(v)
		bySafety := scans
		e, eerr := c.Exposure(v, there, r.ids)
		if bySafety > 0 != wantSafety || scans > bySafety != wantExposure {
			t.Errorf("%s: %d scans for the safety, %d for the exposure", what, bySafety, scans-bySafety)
		}

		want, _ := v.Safety()
		fresh, _ := new(meta.RedundancySummaryCache).Exposure(v, there, r.ids)
		if err != nil || eerr != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(e, fresh) {
			t.Errorf("%s: %+v, %+v, want %+v, %+v (%v, %v)", what, got, e, want, fresh, err, eerr)
		}
	}

	ino := r.createFile("f", threeCopies)
	checkRescans("first", true, true)
	checkRescans("again", false, false)
	r.createFile("empty", twoCopies)
	checkRescans("a name", false, false)
	r.mustWrite(ino, 0, testBlocks(4, 1))
	checkRescans("safe data", false, true)
	there = []cluster.PeerID{r.ids[0]}
	checkRescans("silent peers", false, true)

	r.setAway(true, r.ids[2])
	r.mustWrite(ino, 1<<20, testBlocks(4, 2))
	checkRescans("a missing copy", true, true)
	r.setAway(false, r.ids[2])
	r.settle()
	r.restoreCopies()
	checkRescans("repair", true, true)

	r.drain(r.ids[2])
	checkRescans("a drained member", true, true)
	c.Reset(r.logIndex() + 1)
	r.createFile("later", twoCopies)
	checkRescans("a snapshot", true, true)
}

func TestSnapshotTrackerCountsOnlySnapshotChanges(t *testing.T) {
	r := newSnapshotRig(newRig(t, 3))
	var h meta.SnapshotChangeTracker
	r.machine.Subscribe(&h)

	after := func(what string, want bool, do func()) {
		t.Helper()
		before := h.Count()
		do()
		if h.Count() > before != want {
			t.Errorf("%s: counted %d", what, h.Count()-before)
		}
	}

	old := r.createFile("old", twoCopies)
	after("a write", false, func() { r.mustWrite(old, 0, testBlocks(8, 1)) })
	after("a snapshot", true, func() { r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"}) })
	after("an overwrite", true, func() { r.mustWrite(old, 0, testBlocks(1, 2)) })
	after("a longer shadow", true, func() { r.mustWrite(old, 1024, testBlocks(1, 2)) })
	young := r.createFile("young", twoCopies)
	after("a file that no snapshot has", false, func() { r.mustWrite(young, 0, testBlocks(1, 3)) })
}

func TestSnapshotTrackerCountsLayoutChanges(t *testing.T) {
	r := newSnapshotRig(newRig(t, 3))
	var h meta.SnapshotChangeTracker
	r.machine.Subscribe(&h)

	after := func(what string, want bool, op meta.Op) {
		t.Helper()
		before := h.Layouts()
		r.mustApply(op)
		if h.Layouts() > before != want {
			t.Errorf("%s: counted %d", what, h.Layouts()-before)
		}
	}

	ino := r.createFile("f", twoCopies)
	dir := r.mustApply(meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir}).Inode.Ino
	after("a mode", false, meta.SetAttr{Ino: ino, Mask: meta.SetMode})
	after("a file", true, meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 1}})
	after("a directory", true, meta.SetAttr{Ino: dir, Mask: meta.SetLayout, Layout: threeCopies})
	after("its entries", true, meta.PropagateLayout{Dir: dir})
	after("a further name in it", true, meta.Link{Ino: ino, Dir: dir, Name: "f"})
}

func TestWaitingOrphansAreNotReadAgain(t *testing.T) {
	const waiting = 1000
	r := newRig(t, 3)
	for i := range waiting {
		r.createFile(fmt.Sprint(i), twoCopies)
	}

	unseen := r.logIndex() + 1
	for i := range waiting {
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint(i)})
	}

	var reads int
	opts := r.Options()
	opts.View = func() (*meta.MaintenanceQueryView, error) { return metatest.CountingView(r.machine, &reads), nil }
	var failure error
	opts.Propose = func(ctx context.Context, op meta.Op) (meta.Result, error) {
		if failure != nil {
			return meta.Result{}, failure
		}
		return r.propose(ctx, op)
	}

	k := repair.New(opts)
	r.machine.Subscribe(repair.UnlinkedInodeWatcher{Repairer: k, Leading: func() bool { return true }})
	absent := []repair.AbsentSession{{Session: 7, Unseen: unseen}}
	away := repair.PeerSyncWatermarks{Session: 7, Acked: unseen - 1}

	requireOrphansAfterPasses := func(what string, left int, held ...meta.Ino) {
		t.Helper()
		for range 3 {
			reports := []repair.PeerSyncWatermarks{{Session: 1, Acked: r.logIndex(), Held: held}, away}
			if err := k.ReapOrphans(ctx, reports, []uint64{1, 7}, absent...); err != nil && failure == nil {
				t.Fatal(err)
			}
		}
		if n := len(r.orphans()); n != left {
			t.Fatalf("%s: %d orphans are left, want %d", what, n, left)
		}
	}

	createYoungOrphan := func() meta.Ino { // the absent mount cannot know it
		ino := r.createFile("young", twoCopies)
		k.Applied(&meta.Change{Index: r.logIndex(), Session: 1, Delegated: []meta.Ino{ino}})
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "young"})
		return ino
	}

	requireOrphansAfterPasses("at first", waiting)
	reads = 0
	createYoungOrphan()
	requireOrphansAfterPasses("a closed file", waiting)
	requireOrphansAfterPasses("an open file", waiting+1, createYoungOrphan())

	failure = errors.New("no quorum")
	requireOrphansAfterPasses("the Reap fails", waiting+1)
	failure = nil
	requireOrphansAfterPasses("it is closed", waiting)
	if reads > waiting/10 {
		t.Errorf("%d keys were read", reads)
	}

	absent = nil
	away.Acked = math.MaxUint64
	requireOrphansAfterPasses("the mount is back", 0)
}
