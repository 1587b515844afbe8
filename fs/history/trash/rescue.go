package trash

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// A synced folder cannot see the open files of a peer whose session has ended. If that peer returns and writes to a
// file that was displaced meanwhile, the file leaves the trash as a conflict copy.

const (
	notDisplacedMax    = 1 << 16
	quotaRetryInterval = time.Minute
)

// lateWriteFinder finds the files in the trash that were written after their displacement.
type lateWriteFinder struct {
	awaitingRescue map[meta.Ino]meta.TrashEntry // that wait for a name; nil: unknown
	notDisplaced   map[meta.Ino]bool            // written files that were not displaced, and need no further search
	searchedIndex  uint64                       // of the state in which they were searched
	seenIndex      uint64                       // the last rescue knew the writes up to this log index

	quotaRefusedAt map[meta.Ino]time.Duration // when a full quota last refused a file, by Purger.Running
}

func isDisplaced(e meta.TrashEntry) bool { return e.Type == meta.File && undisplaced(e).Name != e.Name }

// writtenSince returns the file of an entry, and whether only the trash has bytes from after its displacement.
func (d *displacedNameIndexes) writtenSince(v *meta.StateView, e meta.TrashEntry) (meta.Inode, bool, error) {
	st, kept, err := statKept(v, e.Ino)
	return st, kept && st.DataGen > d.displacedAtIndex(e), err
}

func (l *lateWriteFinder) readAll(
	ctx context.Context, v *meta.StateView, displaced *displacedNameIndexes,
) error {
	l.awaitingRescue = map[meta.Ino]meta.TrashEntry{}
	l.notDisplaced = map[meta.Ino]bool{}
	l.quotaRefusedAt = map[meta.Ino]time.Duration{}
	return forEachOldestFirst(ctx, v, 0, func(e meta.TrashEntry) (bool, error) {
		delete(l.awaitingRescue, e.Ino) // the last name of a file decides
		if !isDisplaced(e) {
			return true, nil
		}
		_, written, err := displaced.writtenSince(v, e)
		if written {
			l.awaitingRescue[e.Ino] = e
		}
		return true, err
	})
}

func (l *lateWriteFinder) readWritten(
	ctx context.Context, v *meta.StateView, displaced *displacedNameIndexes, written []meta.Ino,
) error {
	candidates := map[meta.Ino]meta.Inode{}
	for _, ino := range written {
		if st, kept, err := statKept(v, ino); err != nil {
			return err
		} else if kept && !l.notDisplaced[ino] {
			candidates[ino] = st
		}
	}

	found := writtenAfterUnlinkFiles{
		files:          map[meta.Ino]writtenAfterUnlinkFile{},
		searchedIndex:  l.searchedIndex,
		displacedNames: displaced,
	}
	err := found.searchEntries(ctx, v, candidates)
	for ino, file := range found.files {
		if e := file.entries[len(file.entries)-1]; isDisplaced(e) {
			l.awaitingRescue[ino] = e
		} else if len(l.notDisplaced) < notDisplacedMax {
			l.notDisplaced[ino] = true
		}
	}
	return err
}

// rescueLateWrites gives names to the displaced files that were written. After an error the next call tries again.
func (pg *Purger) rescueLateWrites(ctx context.Context) error {
	finder := &pg.lateWrites
	finder.seenIndex = pg.Changes.appliedIndex.Load()
	written, rescanAll := pg.Changes.writtenFiles.Take(cmp.Compare[meta.Ino])
	if rescanAll = rescanAll || finder.awaitingRescue == nil; !rescanAll &&
		len(written)+len(finder.awaitingRescue) == 0 {
		return nil
	}

	v, err := pg.View()
	if err != nil {
		finder.awaitingRescue = nil
		return err
	}
	defer v.Close()

	if rescanAll {
		err = finder.readAll(ctx, v, &pg.Changes.displacedNames)
	} else {
		err = finder.readWritten(ctx, v, &pg.Changes.displacedNames, written)
	}
	finder.searchedIndex = v.Index()
	if err != nil {
		finder.awaitingRescue = nil
	}

	maps.DeleteFunc(finder.awaitingRescue, func(_ meta.Ino, e meta.TrashEntry) bool {
		at, refused := finder.quotaRefusedAt[e.Ino]
		if refused && pg.Running()-at < quotaRetryInterval {
			return false
		}

		failure := pg.rescueFile(ctx, v, e)
		if errors.Is(failure, fault.Quota) {
			finder.quotaRefusedAt[e.Ino] = pg.Running()
			if !refused {
				pg.Event("trash", "a conflict copy of a synced folder waits in the trash, because its quota is full")
			}
			return false
		}

		delete(finder.quotaRefusedAt, e.Ino)
		err = cmp.Or(err, failure)
		return failure == nil
	})
	return err
}

// rescueFile uses the owner's lost+found directory if the old one is gone, or has other rights now.
func (pg *Purger) rescueFile(ctx context.Context, v *meta.StateView, e meta.TrashEntry) error {
	st, written, err := pg.Changes.displacedNames.writtenSince(v, e)
	if !written {
		return err
	}

	dir, err := v.Stat(e.Dir)
	if err != nil && !errors.Is(err, fault.NotExist) {
		return err
	}

	store := restoreOnCreateStore{pg, e}
	apply := func(op meta.Op) (meta.Result, error) { return store.Apply(ctx, op) }
	file := meta.Create{
		Dir:  e.Dir,
		Name: withUserVisibleName(e).Name,
		Type: meta.File,
		UID:  st.UID,
		GID:  st.GID,
		Time: meta.Time(pg.Now().UnixNano()),
	}
	if dir.Nlink > 0 && dir.UID == e.DirUID && dir.GID == e.DirGID && dir.Mode == e.DirMode && dir.Shared == st.Shared {
		_, _, err = meta.CreateConflictCopy(file, apply)
	} else {
		var top meta.Ino
		if top, err = lostFoundParent(v, st); err == nil {
			_, _, err = meta.CreateInLostFoundOf(top, file, store, apply)
		}
	}

	if err == nil {
		pg.Event("file rescued",
			"a machine that was offline has written to a file that a synced folder had replaced or "+
				"removed; its version is kept as a conflict copy, or in its owner's lost+found directory")
	}
	return err
}

// lostFoundParent keeps a file within its quota, because users could otherwise move any file out of it. It passes over
// directories that would share the file with further people.
func lostFoundParent(v *meta.StateView, file meta.Inode) (meta.Ino, error) {
	quotas, err := v.QuotasOf(file)
	for _, q := range quotas {
		if dir, err := v.Stat(q.Dir); err != nil || dir.Shared == 0 || dir.Shared == file.Shared {
			return q.Dir, err
		}
	}
	return meta.Root, err
}

// restoreOnCreateStore is a store that restores an entry when it is asked to create a file.
type restoreOnCreateStore struct {
	purger *Purger
	entry  meta.TrashEntry
}

var _ meta.Store = restoreOnCreateStore{}

func (r restoreOnCreateStore) At(uint64) (meta.View, error) { return r.purger.View() }

func (r restoreOnCreateStore) Apply(ctx context.Context, op meta.Op) (none meta.Result, _ error) {
	file, _ := op.(meta.Create)
	if file.Type != meta.File {
		return r.purger.Propose(ctx, op)
	}

	v, err := r.purger.View()
	if err != nil {
		return none, err
	}
	defer v.Close()
	if _, err := v.Lookup(file.Dir, file.Name); !errors.Is(err, fault.NotExist) {
		return none, cmp.Or[error](err, fault.Exist)
	}

	for _, ino := range []meta.Ino{file.Dir, r.entry.Ino} {
		st, err := v.Stat(ino)
		if err == nil && st.DelegatedTo != 0 {
			err = r.purger.Recall(ctx, st)
		}
		if err != nil {
			return none, err
		}
	}

	result, err := r.purger.Propose(ctx, meta.RestoreFromTrash{
		Time:  file.Time,
		Names: []meta.RestoreTarget{{Key: r.entry.Key, To: meta.NameInDir{Dir: file.Dir, Name: file.Name}}},
	})
	if names, _ := result.RestoreCounts(); err == nil && names == 0 {
		r.purger.Changes.writtenFiles.MarkAll() // the file may have another entry now
		err = fault.New("rescue", fault.Busy, "inode %d or its new name has just changed", r.entry.Ino)
	}
	return result, err
}

// filesInUse returns the files without a name that are open, or wait for their rescue.
func (pg *Purger) filesInUse() map[meta.Ino]bool {
	files := pg.lateWrites.protectedFiles()
	maps.Copy(files, pg.Open())
	return files
}

// protectedFiles returns the files that must not give way. Those beyond a quota do, or one user could fill the drive.
func (l *lateWriteFinder) protectedFiles() map[meta.Ino]bool {
	files := map[meta.Ino]bool{}
	for ino := range l.awaitingRescue {
		if _, refused := l.quotaRefusedAt[ino]; !refused {
			files[ino] = true
		}
	}
	return files
}

// withoutRescuable leaves out the displaced files that were written, or may still be.
func (pg *Purger) withoutRescuable(v *meta.StateView, due []meta.TrashEntry) []meta.TrashEntry {
	open := sync.OnceValue(pg.Open)
	return slices.DeleteFunc(due, func(e meta.TrashEntry) bool {
		if !isDisplaced(e) {
			return false
		}
		st, written, err := pg.Changes.displacedNames.writtenSince(v, e)
		written = written && (st.TrashEntries() == 1 || pg.lateWrites.awaitingRescue[e.Ino].Key.Compare(e.Key) == 0)
		if written && pg.lateWrites.awaitingRescue != nil {
			pg.lateWrites.awaitingRescue[e.Ino] = e
		}
		return written || err != nil || open()[e.Ino]
	})
}
