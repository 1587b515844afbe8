package meta

import (
	"context"
	"fmt"
	"maps"
	"testing"

	"dfs/net/fault"
)

// requireHistoryUsage compares the count with numbers of blocks. The key 0 is the part outside of all quotas.
func (d *driveFixture) requireHistoryUsage(when string, total int64, want map[Ino]int64) {
	d.t.Helper()
	v := d.view()
	defer v.Close()
	defer func(old int64) { historyRefsMax = old }(historyRefsMax)

	for _, historyRefsMax = range []int64{historyRefsMax, 1} { // one pass, and many
		var done, totalWork int64
		usage := must(v.CountHistory(d.t.Context(), func(n, workTotal int64) { done, totalWork = n, workTotal }))
		got := map[Ino]int64{0: usage.Outside / 512}
		for dir, bytes := range usage.ByQuota {
			got[dir] = bytes / 512
		}
		maps.DeleteFunc(got, func(_ Ino, blocks int64) bool { return blocks == 0 })
		if !maps.Equal(got, want) || usage.Total != total*512 || done != totalWork {
			d.t.Fatalf("%s: %v and %d in all, want %v and %d; progress %d of %d", when, got, usage.Total/512, want,
				total, done, totalWork)
		}
	}
}

func (d *driveFixture) createQuotaDir(parent Ino, name string) Ino {
	dir := d.createDir(parent, name)
	d.mustApply(SetQuota{Dir: dir, MaxBytes: 1 << 30, MaxFiles: NoLimit})
	return dir
}

func TestHistoryCountsEachBlockOnce(t *testing.T) {
	d := newTrashDrive(t)
	annDir := d.createQuotaDir(Root, "ann")
	file := d.createFilledFile(annDir, "file", 8)
	d.takeSnapshot(Root, "first")
	d.takeSnapshot(Root, "second")
	d.requireHistoryUsage("unchanged", 0, nil)

	d.write(file, d.newExtent(0, 3, 2))
	d.requireHistoryUsage("overwritten in part", 3, map[Ino]int64{annDir: 3})

	d.mustApply(SetAttr{Ino: file, Mask: SetSize | KeepOld, Time: 1e18})
	if len(d.trashEntries()) != 1 {
		t.Fatal("the truncation has left no version")
	}
	d.requireHistoryUsage("in a version and in a shadow", 11, map[Ino]int64{annDir: 11})

	original := d.createFilledFile(annDir, "original", 100)
	d.mustApply(CloneRange{Src: original, Dst: d.createFileIn(Root, "copy"), N: 60 * 512})
	d.mustApply(Unlink{Dir: annDir, Name: "original"})
	d.requireHistoryUsage("shared with a present file", 51, map[Ino]int64{annDir: 51})

	d.mustApply(Link{Ino: d.createFilledFile(annDir, "a", 1000), Dir: annDir, Name: "b"})
	d.mustApply(Unlink{Dir: annDir, Name: "a"})
	d.requireHistoryUsage("one name is left", 51, map[Ino]int64{annDir: 51})
	d.mustApply(Unlink{Dir: annDir, Name: "b"})
	d.requireHistoryUsage("no name is left", 1051, map[Ino]int64{annDir: 1051})

	d.mustApply(Unlink{Dir: Root, Name: "copy"})
	d.requireHistoryUsage("shared by two histories", 1111, map[Ino]int64{annDir: 1051, 0: 60})
}

func TestHistoryUsageFollowsMovesAndQuotaChanges(t *testing.T) {
	for _, keep := range []TrashRetention{0, 3600} {
		d := newTrashDrive(t)
		d.mustApply(SetTrashRetention{Dir: Root, Keep: keep})
		remove := func(dir Ino, name string, ino Ino) {
			if d.stat(ino).Type == Dir {
				d.mustApply(Rmdir{Dir: dir, Name: name})
			} else {
				d.mustApply(Unlink{Dir: dir, Name: name})
			}
			if keep == 0 {
				d.mustApply(ReapOrphans{Inos: []Ino{ino}})
			}
		}

		homesDir := d.createDir(Root, "homes")
		annDir := d.createQuotaDir(homesDir, "ann")
		bobDir := d.createDir(homesDir, "bob")
		sub := d.createDir(bobDir, "sub")
		moved := d.createFilledFile(annDir, "moved", 1)
		deep := d.createFilledFile(sub, "deep", 10)
		d.takeSnapshot(Root, "first")

		d.move(annDir, bobDir, "moved")
		d.write(moved, d.newExtent(0, 1, 2))
		remove(sub, "deep", deep)
		remove(bobDir, "sub", sub)
		d.requireHistoryUsage("moved and removed", 11, map[Ino]int64{annDir: 1, 0: 10})

		d.mustApply(SetQuota{Dir: bobDir, MaxBytes: 1 << 30, MaxFiles: NoLimit})
		d.mustApply(SetQuota{Dir: homesDir, MaxBytes: NoLimit, MaxFiles: 100})
		d.finishQuotaWalks()
		d.requireHistoryUsage("later quotas", 11, map[Ino]int64{annDir: 1, bobDir: 10, homesDir: 11})

		remove(homesDir, "ann", annDir)
		d.requireHistoryUsage("the top of a quota is removed", 11, map[Ino]int64{bobDir: 10, homesDir: 11})

		d.mustApply(SetQuota{Dir: homesDir, MaxBytes: NoLimit, MaxFiles: NoLimit})
		d.finishQuotaWalks()
		d.requireHistoryUsage("a quota is removed", 11, map[Ino]int64{bobDir: 10, 0: 1})
	}
}

func TestHistoryUsageIncludesUnreapedFiles(t *testing.T) {
	d := newQuotaDrive(t)
	ann := d.createQuotaDir(Root, "ann")
	file := d.createFilledFile(ann, "file", 8)
	d.takeSnapshot(Root, "first")
	d.write(file, d.newExtent(8, 2, 2))
	d.mustApply(Unlink{Dir: ann, Name: "file"})
	d.requireHistoryUsage("an orphan", 8, map[Ino]int64{ann: 8})
	d.mustApply(ReapOrphans{Inos: []Ino{file}})
	d.requireHistoryUsage("reaped", 8, map[Ino]int64{ann: 8})
}

func TestHistoryUsageExcludesBlocksInNoSnapshot(t *testing.T) {
	d := newQuotaDrive(t)
	file := d.createFilledFile(Root, "file", 8)
	d.takeSnapshot(d.createDir(Root, "other"), "first")
	d.write(file, d.newExtent(0, 8, 2))
	if d.countKeys('Y') != 1 {
		t.Fatal("the overwrite has left no shadow")
	}
	d.requireHistoryUsage("before pruning", 0, nil)
}

func TestHistoryCountEndsWithItsContext(t *testing.T) {
	const files = 300 // more than a page
	d := newTrashDrive(t)
	for i := range files {
		d.createFilledFile(Root, fmt.Sprint(i), 1)
		d.mustApply(Unlink{Dir: Root, Name: fmt.Sprint(i)})
	}
	d.requireHistoryUsage("all", files, map[Ino]int64{0: files})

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
