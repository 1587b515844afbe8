package rewrite

import (
	"cmp"
	"sync/atomic"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// extentsPerSharedChange triggers a full walk once shared blocks have changed once per this many extents of the drive.
// Only a full walk finds a pack or stripe that has become sparse, because that happens through changes to other files.
const extentsPerSharedChange = 256

// DirtyFileTracker tracks where Defragment and Convert may find work, so that they need not walk over the whole drive.
// It holds the files and windows that have changed since the last walk began, or that this walk left unfinished. With
// the zero value, the first walks cover everything. It is safe for concurrent use.
type DirtyFileTracker struct {
	dirtyWindows      job.DirtySet[fileWindow] // windows that may be fragmented
	dirtyFiles        job.DirtySet[meta.Ino]   // files that may not match their layouts
	sharedChanges     atomic.Uint64            // changes to shared blocks since the last full conversion
	removedFragmented map[meta.Ino]bool        // removed files that Defragment skipped; used only by it
}

var _ state.Subscriber = (*DirtyFileTracker)(nil)

// fileWindow identifies the meta.WindowBytes of a file that start at off.
type fileWindow struct {
	ino meta.Ino
	off int64
}

func (w fileWindow) compare(o fileWindow) int {
	return cmp.Or(cmp.Compare(w.ino, o.ino), cmp.Compare(w.off, o.off))
}

// Applied implements state.Subscriber.
func (t *DirtyFileTracker) Applied(e state.AppliedEntry) {
	for _, key := range e.Keys {
		if ino, ok := meta.InodeOfKey(key); ok {
			t.dirtyFiles.Add(ino)
		} else if meta.IsRefCountsKey(key) {
			t.sharedChanges.Add(1)
		}
	}
	for _, change := range e.Changes {
		switch summary := change.What.(type) {
		case *state.ClusterChangeSummary:
			if summary.Level > 0 || summary.DataKeys {
				t.dirtyFiles.MarkAll()
			}
		case *meta.Change:
			for _, added := range summary.Added {
				if added.Ino != meta.Striped {
					t.dirtyWindows.Add(fileWindow{added.Ino,
						(added.Extent.End() - 1) / meta.WindowBytes * meta.WindowBytes})
				}
			}
		}
	}
}

// Reset implements state.Subscriber.
func (t *DirtyFileTracker) Reset(uint64) {
	t.dirtyWindows.MarkAll()
	t.dirtyFiles.MarkAll()
}

// takeFiles returns and clears the dirty files for a walk of Convert, or reports that the walk must cover everything.
// extents is the number of extents on the drive.
func (t *DirtyFileTracker) takeFiles(extents uint64) (files []meta.Ino, everything bool) {
	if n := t.sharedChanges.Load(); n > 0 && n*extentsPerSharedChange >= extents {
		t.dirtyFiles.MarkAll()
	}
	if files, everything = t.dirtyFiles.Take(cmp.Compare[meta.Ino]); everything {
		t.sharedChanges.Store(0)
	}
	return files, everything
}
