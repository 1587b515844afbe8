package trash

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"dfs/cluster/job"
	"dfs/cluster/state"
	"dfs/fs/meta"
)

// LateWriteCandidates remembers the files that may belong to the writtenAfterUnlinkFiles since the last search: those
// that were written, and those that only the trash keeps since then. It is safe for concurrent use.
type LateWriteCandidates struct {
	changedFiles   job.DirtySet[meta.Ino]
	writtenFiles   job.DirtySet[meta.Ino] // since the last search for lateWriteFinder
	displacedNames displacedNameIndexes
	appliedIndex   atomic.Uint64 // the log index up to which these are complete
}

var _ state.Subscriber = (*LateWriteCandidates)(nil)

// Applied implements state.Subscriber.
func (c *LateWriteCandidates) Applied(e state.AppliedEntry) {
	defer c.appliedIndex.Store(e.Index)
	for _, change := range e.Changes {
		if what, ok := change.What.(*meta.Change); ok {
			for _, d := range what.Data {
				c.changedFiles.Add(d.Ino)
				c.writtenFiles.Add(d.Ino)
			}
			anyStaged := c.displacedNames.recordNames(what.Names, e.Index)
			for _, ino := range what.Trashed {
				c.changedFiles.Add(ino)
				if anyStaged {
					c.writtenFiles.Add(ino)
				}
			}
		}
	}
}

// Reset implements state.Subscriber.
func (c *LateWriteCandidates) Reset(index uint64) {
	defer c.appliedIndex.Store(index)
	c.changedFiles.MarkAll()
	c.writtenFiles.MarkAll()
}

// writtenAfterUnlinkFiles are the files of the trash that were written after their last name was removed. They are
// temporary files, and must not push others out of the trash.
type writtenAfterUnlinkFiles struct {
	files         map[meta.Ino]writtenAfterUnlinkFile // nil: unknown
	searchedIndex uint64                              // of the state in which they were searched

	displacedNames *displacedNameIndexes // if not nil, writes under these names count too
}

type writtenAfterUnlinkFile struct {
	bytes   int64
	entries []meta.TrashEntry // the oldest first
}

// openOrder returns the order of a trash with about the given number of entries. The caller must close its view.
func (pg *Purger) openOrder(ctx context.Context, entries uint64) (*evictionOrder, error) {
	written := &pg.writtenFiles
	changed, rescanAll := pg.Changes.changedFiles.Take(cmp.Compare[meta.Ino])
	v, err := pg.View() // the view of the step may be older than these changes
	if err != nil {
		written.files = nil
		return nil, err
	}

	if rescanAll || written.files == nil || uint64(len(changed)) > entries {
		written.files = map[meta.Ino]writtenAfterUnlinkFile{}
		err = written.readAll(ctx, v)
	} else {
		err = written.readChanged(ctx, v, changed)
	}

	written.searchedIndex = v.Index()
	if err != nil {
		written.files = nil
		v.Close()
		return nil, err
	}
	return &evictionOrder{view: v, priorityEntries: written.largestFirst()}, nil
}

// recordIfWritten notes whether a file was written after its removal. entries are its newest ones, the oldest first.
func (f *writtenAfterUnlinkFiles) recordIfWritten(st meta.Inode, entries []meta.TrashEntry) bool {
	if st.DataGen <= f.displacedNames.displacedAtIndex(entries[len(entries)-1]) {
		delete(f.files, st.Ino)
		return false
	}
	f.files[st.Ino] = writtenAfterUnlinkFile{bytesOf(st), entries}
	return true
}

func (f *writtenAfterUnlinkFiles) readAll(ctx context.Context, v *meta.StateView) error {
	return forEachOldestFirst(ctx, v, 0, func(e meta.TrashEntry) (bool, error) {
		if e.Type != meta.File {
			return true, nil
		}
		st, kept, err := statKept(v, e.Ino)
		if kept {
			f.recordIfWritten(st, append(f.files[e.Ino].entries, e))
		}
		return true, err
	})
}

// readChanged judges the changed files, and the written files that have lost entries.
func (f *writtenAfterUnlinkFiles) readChanged(
	ctx context.Context, v *meta.StateView, changed []meta.Ino,
) error {
	for _, ino := range changed {
		delete(f.files, ino)
	}

	candidates := map[meta.Ino]meta.Inode{}
	for _, ino := range slices.AppendSeq(changed, maps.Keys(f.files)) {
		st, kept, err := statKept(v, ino)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !kept || len(f.files[ino].entries) != int(st.TrashEntries()) {
			delete(f.files, ino)
			if kept {
				candidates[ino] = st
			}
		}
	}
	return f.searchEntries(ctx, v, candidates)
}

// searchEntries judges files. The trash has no index by inode, so it reads the entries since the last search, and then
// ever longer stretches of the log before them. It ends when it has the newest entry of each file, and all of each
// written file.
func (f *writtenAfterUnlinkFiles) searchEntries(
	ctx context.Context, v *meta.StateView, candidates map[meta.Ino]meta.Inode,
) error {
	end := v.Index() + 1
	for n := end - min(f.searchedIndex, v.Index()); len(candidates) > 0 && end > 0; n *= 2 {
		from := end - min(n, end)
		found := map[meta.Ino][]meta.TrashEntry{}
		err := forEachOldestFirst(ctx, v, from, func(e meta.TrashEntry) (bool, error) {
			if _, is := candidates[e.Ino]; is && e.Key.Index < end {
				found[e.Ino] = append(found[e.Ino], e)
			}
			return e.Key.Index < end, nil
		})
		if err != nil {
			return err
		}

		for ino, entries := range found {
			st, entries := candidates[ino], append(entries, f.files[ino].entries...)
			if !f.recordIfWritten(st, entries) || len(entries) == int(st.TrashEntries()) {
				delete(candidates, ino)
			}
		}
		end = from
	}
	return nil
}

func (f *writtenAfterUnlinkFiles) largestFirst() (list []entryRef) {
	for _, file := range slices.SortedFunc(maps.Values(f.files), func(a, b writtenAfterUnlinkFile) int {
		return cmp.Or(cmp.Compare(b.bytes, a.bytes), a.entries[0].Key.Compare(b.entries[0].Key))
	}) {
		for _, e := range file.entries {
			list = append(list, entryRef{e.Key, e.Ino})
		}
	}
	return list
}
