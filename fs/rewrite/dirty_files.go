package rewrite

import (
	"cmp"
	"sync/atomic"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// A file's pack or stripe becomes sparse through changes of other files, and only a walk over everything finds it. Such
// a walk is due when there are at most extentsPerSharedChange extents for each change of shared blocks.
const extentsPerSharedChange = 256

// DirtyFileTracker remembers where Defragment and Convert may find work, so that they need not walk over the whole
// drive. These are the places that have changed since the last walk began, and those where that walk has left work. The
// zero value knows nothing, so the next walks cover everything. It is safe for concurrent use.
type DirtyFileTracker struct {
	dirtyWindows      job.DirtySet[fileWindow] // that may be fragmented
	dirtyFiles        job.DirtySet[meta.Ino]   // that may not be stored as their layouts ask
	sharedChanges     atomic.Uint64            // changes of shared blocks since Convert has covered everything
	removedFragmented map[meta.Ino]bool        // removed files with fragmented windows; only Defragment uses it
}

var _ state.Subscriber = (*DirtyFileTracker)(nil)

// fileWindow is the window of a file that begins at off.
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

// takeFiles begins a walk of Convert over a drive whose number of extents is given. Its results are those of Take.
func (t *DirtyFileTracker) takeFiles(extents uint64) (files []meta.Ino, everything bool) {
	if n := t.sharedChanges.Load(); n > 0 && n*extentsPerSharedChange >= extents {
		t.dirtyFiles.MarkAll()
	}
	if files, everything = t.dirtyFiles.Take(cmp.Compare[meta.Ino]); everything {
		t.sharedChanges.Store(0)
	}
	return files, everything
}
