package versions

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// A user names only the file of a missing database, but its last transactions may lie in a journal.

// journalsRemovedWith returns the files with the names of journals that the removal of v has taken too.
func (h *FileHistory) journalsRemovedWith(ctx context.Context, v Version) (list []repoOrDatabaseMember, err error) {
	if v.Type != meta.File || v.Entry == nil || v.Entry.Origin.Kind != meta.Deliberate {
		return nil, nil
	}

	err = h.trashView.Each(ctx, path.Dir(v.Entry.Path), func(entry trash.PathEntry) error {
		suffix, related := strings.CutPrefix(entry.Path, v.Entry.Path)
		if !related || !slices.Contains(journalSuffixes, suffix) || entry.Dir != v.dir ||
			entry.Origin != v.Entry.Origin {
			return nil
		}
		file, err := h.View.Stat(entry.Ino)
		if err != nil || file.Type != meta.File || v.lastWritten() > entry.Time { // it would be stale
			return err
		}
		p, err := h.historyOf(entry.Path)
		list = append(list, repoOrDatabaseMember{p,
			Version{Inode: file, Entry: &entry, Replaced: entry.Time, dir: entry.Dir}})
		return err
	})
	return list, err
}

// journalsInSnapshot returns the files with the names of journals that lie beside v in its snapshot.
func (h *FileHistory) journalsInSnapshot(p pathHistory, v Version) (list []repoOrDatabaseMember, _ error) {
	for _, suffix := range journalSuffixes {
		if len(path.Base(p.path)+suffix) > meta.NameMax {
			continue
		}
		sibling, err := h.historyOf(p.path + suffix)
		if err != nil {
			return nil, err
		}
		for _, version := range sibling.snapshots {
			if version.Type == meta.File && version.Snapshot == v.Snapshot && version.dir == v.dir {
				list = append(list, repoOrDatabaseMember{sibling, version})
			}
		}
	}
	return list, nil
}

// missingJournals returns the journals that belong to the version of a missing database.
func (pl *restorePlanner) missingJournals(
	ctx context.Context, p pathHistory, v Version,
) (list []repoOrDatabaseMember, err error) {
	switch {
	case p.current.Ino != 0 || v.Type != meta.File:
	case pl.Newest:
		list, err = pl.journalsInSnapshot(p, v)
	default:
		list, err = pl.journalsRemovedWith(ctx, v)
	}
	isLog := func(m repoOrDatabaseMember) bool { return m.path == p.path+"-wal" }
	if err != nil || len(list) == 0 || slices.ContainsFunc(list, isLog) {
		return list, err
	}
	if isDB, err := pl.isDatabase(ctx, path.Base(p.path), v); !isDB {
		return nil, err
	}
	return list, nil
}

// planWithJournals plans a missing database and its journals as a unit at the place to.
func (pl *restorePlanner) planWithJournals(
	ctx context.Context, to pathHistory, database repoOrDatabaseMember, journals []repoOrDatabaseMember,
) error {
	alone := Version{Inode: database.Inode} // so only present journals are in the way
	if err := pl.checkNoJournal(ctx, to, alone); err != nil {
		return err
	}

	err := pl.planState(ctx, repoOrDatabaseState{members: append([]repoOrDatabaseMember{database}, journals...)})
	replacesFile := func(s *RestoreStep) bool { return s.Over.Ino != 0 }
	if err != nil || slices.ContainsFunc(pl.plan.Steps, replacesFile) {
		pl.plan = RestorePlan{}
		return pl.skip(database.path, cmp.Or[error](err, Database))
	}
	writtenLater := func(m repoOrDatabaseMember) bool { return m.lastWritten() > pl.At }
	if pl.ID == "" && !pl.Newest && slices.ContainsFunc(journals, writtenLater) {
		return pl.skip(database.path, otherTimeError("before its removal"))
	}
	return nil
}
