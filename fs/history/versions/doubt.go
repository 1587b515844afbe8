package versions

import (
	"context"
	"slices"

	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// Writes in place leave no version. This file says whether a chosen version may lack some, or have too many.

// mayDiffer reports whether nothing shows that v has the contents of the time of the plan.
func (pl *restorePlanner) mayDiffer(p pathHistory, v Version) (bool, error) {
	if pl.ID != "" || v.Type == meta.Dir {
		return false, nil
	}
	if p.isRecorded() {
		exact, err := pl.isOfThen(p, v)
		return !exact, err
	}
	if v.touched {
		return true, nil
	}
	if v.Snapshot != nil && v.Snapshot.Time < pl.At {
		return pl.mayBeOlder(p, v)
	}
	if v.Type != meta.File || v.Ctime <= pl.At {
		return false, nil
	}

	// v is an entry, or stands in for one that the user may not read.
	for _, entry := range p.trashed {
		if saveIDOf(entry) != saveIDOf(v) || entry.DataTime != v.DataTime {
			continue
		}
		if written, err := pl.writtenBy(p, entry, pl.At); err != nil || !written {
			return true, err
		}
	}
	return false, nil
}

// mayBeOlder reports whether nothing shows that the contents of an earlier snapshot lasted until the time of the plan.
// Writes in place leave no trace once the file is written again, or has left the trash.
func (pl *restorePlanner) mayBeOlder(p pathHistory, v Version) (bool, error) {
	live, err := pl.liveInode(v)
	if err != nil {
		return false, err
	}

	// The present file may have had the path, and the other one a new name.
	if p.current.Ino != 0 && p.current.Btime <= pl.At {
		live = meta.Inode{}
	}
	provesItLasted := func(later Version) bool {
		return later.Type == v.Type && later.lastSeen() > pl.At && saveIDOf(later) == saveIDOf(v)
	}
	return !slices.ContainsFunc(append(p.all(), Version{Inode: live}), provesItLasted), nil
}

// writtenBy reports whether something shows that the last write to v was not after the time of the restore.
func (h *FileHistory) writtenBy(p pathHistory, v Version, at meta.Time) (bool, error) {
	if v.DataTime != 0 {
		return v.DataTime <= at, nil
	}

	// The last write was below level.WayBack, so there are only indirect signs.
	hadSameSave := func(earlier Version) bool { return earlier.Ctime <= at && saveIDOf(earlier) == saveIDOf(v) }
	if v.DataGen == 0 || slices.ContainsFunc(p.all(), hadSameSave) {
		return true, nil
	}
	if h.indexAtRestoreTime != nil {
		if index, err := h.indexAtRestoreTime(); err != nil || v.DataGen < index {
			return err == nil, err
		}
	}
	if v.Entry != nil && v.Entry.Origin.Kind == meta.Overwritten { // it has kept its ctime, and that is later
		return false, nil
	}

	// A later change has overwritten the ctime. Only the mtime is left, unless a program is known to have set it.
	keptMtime := func(earlier Version) bool {
		return earlier.Btime == v.Btime && earlier.Mtime == v.Mtime && earlier.DataGen < v.DataGen
	}
	return v.writtenBetween(v.ContentsBegan()-mtimeSlack, at) && !slices.ContainsFunc(p.snapshots, keptMtime), nil
}

// logIndexAt returns an index that the log had reached at a time. Entries of the trash tell it, because they have both.
// One of the very next instant counts, too, because that is how a restore asks for the state before a change.
func (h *FileHistory) logIndexAt(ctx context.Context, at meta.Time) (index uint64, err error) {
	isPast := false // further entries with earlier times have arrived late, or come from a slow clock
	err = h.trashView.Each(ctx, h.Within, func(entry trash.PathEntry) error {
		isPast = isPast || entry.Time-1 > at
		if !isPast {
			index = entry.Key.Index
		}
		return nil
	})
	return index, err
}
