package vfs_test

import (
	"fmt"
	"runtime"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/testenv"
)

// Listing a directory of many thousand names takes no more memory than one of a thousand.
func TestListingsTakeConstantMemory(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	names := testenv.ByTier(6000, 20_000, 20_000)
	short := measureListingHeap(t, 1000)
	limit := short + 256<<10 // a listing that stayed in memory would take a megabyte or more
	long := measureListingHeap(t, names)

	t.Logf("%d and %d bytes", short, long)
	if long > limit {
		t.Errorf("a listing of %d names holds %d bytes, one of 1,000 %d", names, long, short)
	}
}

// measureListingHeap returns the most heap bytes in use while a directory of n names is listed.
func measureListingHeap(t *testing.T, n int) (peak int64) {
	const page = 500
	d := fstest.NewDrive(t, vfs.Options{})
	f, err := d.Meta.Apply(bg, meta.Create{Dir: meta.Root, Name: "0", Type: meta.File})
	must(t, err)
	for i := 1; i < n; i++ {
		_, err = d.Meta.Apply(bg, meta.Link{Ino: f.Inode.Ino, Dir: meta.Root, Name: fmt.Sprint(i)})
		must(t, err)
	}

	before := heapInUse()
	dir, err := d.FS.Opendir(bg, meta.Root)
	must(t, err)
	seen := 0
	cursor := meta.DirCursor(0)
	for pages := 1; ; pages++ {
		list, err := d.FS.Readdir(bg, dir, cursor, page, true, nil)
		must(t, err)
		if len(list) == 0 {
			break
		}
		seen += len(list)
		cursor = list[len(list)-1].Cursor
		if pages%(n/page/2) == 0 { // in the middle and at the end
			peak = max(peak, heapInUse())
		}
		runtime.KeepAlive(list)
	}

	if seen != n {
		t.Fatalf("%d names of %d", seen, n)
	}
	d.FS.Release(dir)
	return peak - before
}

// heapInUse returns the heap bytes in use.
func heapInUse() int64 {
	runtime.GC()
	runtime.GC() // the second run empties the sync.Pools, too
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
