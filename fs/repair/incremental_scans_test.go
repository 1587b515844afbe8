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
		files := newSmallFilesRig(r, 0, twoCopies)
		var changes rewrite.DirtyFileTracker

		convertAndCheck := func(minAge time.Duration, want int) {
			t.Helper()
			files.settle()
			time.Sleep(time.Second)
			result, err := files.Convert(ctx,
				rewrite.ConvertOptions{Before: time.Now().Add(-minAge), Rate: 1 << 40, Changes: &changes})
			if err != nil || result.Packed != want {
				t.Fatalf("%+v %v, want %d packed", result, err, want)
			}
		}
		addFiles := func(n int) (inos []meta.Ino) {
			for range n {
				inos = append(inos, files.create(threeCopies))
				files.writeAt(inos[len(inos)-1], 0, testBlocks(8, 1))
			}
			return inos
		}

		convertAndCheck(0, 0)
		addFiles(20) // the tracker misses these files, so only a walk of the whole drive finds them
		r.machine.Subscribe(&changes)
		convertAndCheck(0, 0)
		addFiles(10)
		convertAndCheck(0, 0) // too few for a pack
		addFiles(10)
		convertAndCheck(time.Hour, 0)
		convertAndCheck(0, 20) // without a further change
		convertAndCheck(0, 20) // shared blocks have changed
		files.requireContents(files.want)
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

func (r *repairRig) scanCountingView(kind byte, scans *int) *meta.StateView {
	kvs, at := r.machine.At(0)
	return meta.NewView(scanCounter{kvs, kind, scans}, at)
}

func TestRedundancySummaryRescansOnlyAfterRelevantChanges(t *testing.T) {
	r := newRig(t, 3)
	var cache meta.RedundancySummaryCache
	r.machine.Subscribe(&cache)
	present := r.ids

	checkRescans := func(what string, wantSafety, wantExposure bool) {
		t.Helper()
		var scans int
		v := r.scanCountingView('h', &scans)
		defer v.Close()
		got, err := cache.Safety(v)
		safetyScans := scans
		exposure, exposureErr := cache.Exposure(v, present, r.ids)
		if safetyScans > 0 != wantSafety || scans > safetyScans != wantExposure {
			t.Errorf("%s: %d scans for the safety, %d for the exposure", what, safetyScans, scans-safetyScans)
		}

		want, _ := v.Safety()
		uncached, _ := new(meta.RedundancySummaryCache).Exposure(v, present, r.ids)
		if err != nil || exposureErr != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(exposure, uncached) {
			t.Errorf("%s: %+v, %+v, want %+v, %+v (%v, %v)", what, got, exposure, want, uncached, err, exposureErr)
		}
	}

	ino := r.createFile("f", threeCopies)
	checkRescans("first", true, true)
	checkRescans("again", false, false)
	r.createFile("empty", twoCopies)
	checkRescans("a name", false, false)
	r.mustWrite(ino, 0, testBlocks(4, 1))
	checkRescans("safe data", false, true)
	present = []cluster.PeerID{r.ids[0]}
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
	cache.Reset(r.logIndex() + 1)
	r.createFile("later", twoCopies)
	checkRescans("a snapshot", true, true)
}

func TestSnapshotTrackerCountsOnlySnapshotChanges(t *testing.T) {
	r := newSnapshotRig(newRig(t, 3))
	var tracker meta.SnapshotChangeTracker
	r.machine.Subscribe(&tracker)

	checkCounted := func(what string, want bool, change func()) {
		t.Helper()
		before := tracker.Count()
		change()
		if tracker.Count() > before != want {
			t.Errorf("%s: counted %d", what, tracker.Count()-before)
		}
	}

	old := r.createFile("old", twoCopies)
	checkCounted("a write", false, func() { r.mustWrite(old, 0, testBlocks(8, 1)) })
	checkCounted("a snapshot", true, func() { r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"}) })
	checkCounted("an overwrite", true, func() { r.mustWrite(old, 0, testBlocks(1, 2)) })
	checkCounted("a longer shadow", true, func() { r.mustWrite(old, 1024, testBlocks(1, 2)) })
	young := r.createFile("young", twoCopies)
	checkCounted("a file that no snapshot has", false, func() { r.mustWrite(young, 0, testBlocks(1, 3)) })
}

func TestSnapshotTrackerCountsLayoutChanges(t *testing.T) {
	r := newSnapshotRig(newRig(t, 3))
	var tracker meta.SnapshotChangeTracker
	r.machine.Subscribe(&tracker)

	checkCounted := func(what string, want bool, op meta.Op) {
		t.Helper()
		before := tracker.Layouts()
		r.mustApply(op)
		if tracker.Layouts() > before != want {
			t.Errorf("%s: counted %d", what, tracker.Layouts()-before)
		}
	}

	ino := r.createFile("f", twoCopies)
	dir := r.mustApply(meta.Create{Dir: meta.Root, Name: "d", Type: meta.Dir}).Inode.Ino
	checkCounted("a mode", false, meta.SetAttr{Ino: ino, Mask: meta.SetMode})
	checkCounted("a file", true, meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 1}})
	checkCounted("a directory", true, meta.SetAttr{Ino: dir, Mask: meta.SetLayout, Layout: threeCopies})
	checkCounted("its entries", true, meta.PropagateLayout{Dir: dir})
	checkCounted("a further name in it", true, meta.Link{Ino: ino, Dir: dir, Name: "f"})
}

func TestWaitingOrphansAreNotReadAgain(t *testing.T) {
	const waiting = 1000
	r := newRig(t, 3)
	for i := range waiting {
		r.createFile(fmt.Sprint(i), twoCopies)
	}

	firstUnseenIndex := r.logIndex() + 1
	for i := range waiting {
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: fmt.Sprint(i)})
	}

	var reads int
	opts := r.Options()
	opts.View = func() (*meta.StateView, error) { return metatest.CountingView(r.machine, &reads), nil }
	var proposeErr error
	opts.Propose = func(ctx context.Context, op meta.Op) (meta.Result, error) {
		if proposeErr != nil {
			return meta.Result{}, proposeErr
		}
		return r.propose(ctx, op)
	}

	repairer := repair.New(opts)
	r.machine.Subscribe(repair.UnlinkedInodeWatcher{Repairer: repairer, Leading: func() bool { return true }})
	absent := []repair.AbsentSession{{Session: 7, FirstUnseen: firstUnseenIndex}}
	absentReport := repair.PeerSyncWatermarks{Session: 7, Acked: firstUnseenIndex - 1}

	requireOrphansAfterPasses := func(what string, wantOrphans int, held ...meta.Ino) {
		t.Helper()
		for range 3 {
			reports := []repair.PeerSyncWatermarks{{Session: 1, Acked: r.logIndex(), OpenOrphans: held}, absentReport}
			if err := repairer.ReapOrphans(ctx, reports, []uint64{1, 7}, absent...); err != nil && proposeErr == nil {
				t.Fatal(err)
			}
		}
		if n := len(r.orphans()); n != wantOrphans {
			t.Fatalf("%s: %d orphans are left, want %d", what, n, wantOrphans)
		}
	}

	createYoungOrphan := func() meta.Ino { // the absent mount cannot know it
		ino := r.createFile("young", twoCopies)
		repairer.Applied(&meta.Change{Index: r.logIndex(), Session: 1, Delegated: []meta.Ino{ino}})
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "young"})
		return ino
	}

	requireOrphansAfterPasses("at first", waiting)
	reads = 0
	createYoungOrphan()
	requireOrphansAfterPasses("a closed file", waiting)
	requireOrphansAfterPasses("an open file", waiting+1, createYoungOrphan())

	proposeErr = errors.New("no quorum")
	requireOrphansAfterPasses("the Reap fails", waiting+1)
	proposeErr = nil
	requireOrphansAfterPasses("it is closed", waiting)
	if reads > waiting/10 {
		t.Errorf("%d keys were read", reads)
	}

	absent = nil
	absentReport.Acked = math.MaxUint64
	requireOrphansAfterPasses("the mount is back", 0)
}
