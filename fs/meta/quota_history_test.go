package meta

import (
	"context"
	"fmt"
	"maps"
	"testing"

	"dfs/net/fault"
)

// hasHistory compares the count with numbers of blocks. The key 0 is the part outside of all quotas.
func (d *drive) hasHistory(when string, total int64, want map[Ino]int64) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	defer func(old int64) { historyRefsMax = old }(historyRefsMax)

	for _, historyRefsMax = range []int64{historyRefsMax, 1} { // one pass, and many
		var done, all int64
		usage := must(v.CountHistory(d.t.Context(), func(n, of int64) { done, all = n, of }))
		got := map[Ino]int64{0: usage.Outside / 512}
		for dir, bytes := range usage.ByQuota {
			got[dir] = bytes / 512
		}
		maps.DeleteFunc(got, func(_ Ino, blocks int64) bool { return blocks == 0 })
		if !maps.Equal(got, want) || usage.Total != total*512 || done != all {
			d.t.Fatalf("%s: %v and %d in all, want %v and %d; progress %d of %d", when, got, usage.Total/512, want,
				total, done, all)
		}
	}
}

func (d *drive) limited(parent Ino, name string) Ino {
	dir := d.dir(parent, name)
	d.do(SetQuota{Dir: dir, MaxBytes: 1 << 30, MaxFiles: NoLimit})
	return dir
}

func TestHistoryCountsEachBlockOnce(t *testing.T) {
	d := newTrashDrive(t)
	ann := d.limited(Root, "ann")
	file := d.filled(ann, "file", 8)
	d.snapshot(Root, "first")
	d.snapshot(Root, "second")
	d.hasHistory("unchanged", 0, nil)

	d.write(file, d.extent(0, 3, 2))
	d.hasHistory("overwritten in part", 3, map[Ino]int64{ann: 3})

	d.do(SetAttr{Ino: file, Mask: SetSize | KeepOld, Time: 1e18})
	if len(d.trashed()) != 1 {
		t.Fatal("the truncation has left no version")
	}
	d.hasHistory("in a version and in a shadow", 11, map[Ino]int64{ann: 11})

	original := d.filled(ann, "original", 100)
	d.do(CloneRange{Src: original, Dst: d.fileIn(Root, "copy"), N: 60 * 512})
	d.do(Unlink{Dir: ann, Name: "original"})
	d.hasHistory("shared with a present file", 51, map[Ino]int64{ann: 51})

	d.do(Link{Ino: d.filled(ann, "a", 1000), Dir: ann, Name: "b"})
	d.do(Unlink{Dir: ann, Name: "a"})
	d.hasHistory("one name is left", 51, map[Ino]int64{ann: 51})
	d.do(Unlink{Dir: ann, Name: "b"})
	d.hasHistory("no name is left", 1051, map[Ino]int64{ann: 1051})

	d.do(Unlink{Dir: Root, Name: "copy"})
	d.hasHistory("shared by two histories", 1111, map[Ino]int64{ann: 1051, 0: 60})
}

func TestHistoryFollowsDirectories(t *testing.T) {
	for _, keep := range []TrashRetention{0, 3600} {
		d := newTrashDrive(t)
		d.do(SetTrashRetention{Dir: Root, Keep: keep})
		remove := func(dir Ino, name string, ino Ino) {
			if d.stat(ino).Type == Dir {
				d.do(Rmdir{Dir: dir, Name: name})
			} else {
				d.do(Unlink{Dir: dir, Name: name})
			}
			if keep == 0 {
				d.do(ReapOrphans{Inos: []Ino{ino}})
			}
		}

		homes := d.dir(Root, "homes")
		ann := d.limited(homes, "ann")
		bob := d.dir(homes, "bob")
		sub := d.dir(bob, "sub")
		moved := d.filled(ann, "moved", 1)
		deep := d.filled(sub, "deep", 10)
		d.snapshot(Root, "first")

		d.move(ann, bob, "moved")
		d.write(moved, d.extent(0, 1, 2))
		remove(sub, "deep", deep)
		remove(bob, "sub", sub)
		d.hasHistory("moved and removed", 11, map[Ino]int64{ann: 1, 0: 10})

		d.do(SetQuota{Dir: bob, MaxBytes: 1 << 30, MaxFiles: NoLimit})
		d.do(SetQuota{Dir: homes, MaxBytes: NoLimit, MaxFiles: 100})
		d.endWalks()
		d.hasHistory("later quotas", 11, map[Ino]int64{ann: 1, bob: 10, homes: 11})

		remove(homes, "ann", ann)
		d.hasHistory("the top of a quota is removed", 11, map[Ino]int64{bob: 10, homes: 11})

		d.do(SetQuota{Dir: homes, MaxBytes: NoLimit, MaxFiles: NoLimit})
		d.endWalks()
		d.hasHistory("a quota is removed", 11, map[Ino]int64{bob: 10, 0: 1})
	}
}

func TestHistoryHasFilesThatAreNotReapedYet(t *testing.T) {
	d := newQuotaDrive(t)
	ann := d.limited(Root, "ann")
	file := d.filled(ann, "file", 8)
	d.snapshot(Root, "first")
	d.write(file, d.extent(8, 2, 2))
	d.do(Unlink{Dir: ann, Name: "file"})
	d.hasHistory("an orphan", 8, map[Ino]int64{ann: 8})
	d.do(ReapOrphans{Inos: []Ino{file}})
	d.hasHistory("reaped", 8, map[Ino]int64{ann: 8})
}

func TestHistoryLeavesOutWhatNoSnapshotSees(t *testing.T) {
	d := newQuotaDrive(t)
	file := d.filled(Root, "file", 8)
	d.snapshot(d.dir(Root, "other"), "first")
	d.write(file, d.extent(0, 8, 2))
	if d.keysUnder('Y') != 1 {
		t.Fatal("the overwrite has left no shadow")
	}
	d.hasHistory("before pruning", 0, nil)
}

func TestHistoryCountEndsWithItsContext(t *testing.T) {
	const files = 300 // more than a page
	d := newTrashDrive(t)
	for i := range files {
		d.filled(Root, fmt.Sprint(i), 1)
		d.do(Unlink{Dir: Root, Name: fmt.Sprint(i)})
	}
	d.hasHistory("all", files, map[Ino]int64{0: files})

	v := d.view()
	defer v.Close()
	ctx, cancel := context.WithCancel(t.Context())
	calls := 0
	_, err := v.CountHistory(ctx, func(_, _ int64) {
		calls++
		cancel()
	})
	if fault.KindOf(err) != fault.Canceled || calls != 1 {
		t.Errorf("%v after %d files", err, calls)
	}
}
