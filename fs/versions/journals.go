package versions

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/fs/trash"
)

// A user names only the file of a missing database, but its last transactions may lie in a journal.

// journalsRemovedWith returns the files with the names of journals that the removal of v has taken too.
func (h *FileHistory) journalsRemovedWith(ctx context.Context, v Version) (list []repoOrDatabaseMember, err error) {
	if v.Type != meta.File || v.Entry == nil || v.Entry.Origin.Kind != meta.Deliberate {
		return nil, nil
	}
	h.trashView, err = trash.Open(ctx, h.View, h.Who)
	if err != nil { // after trash.Find it knows only v
		return nil, err
	}

	err = h.trashView.Each(ctx, path.Dir(v.Entry.Path), func(it trash.PathEntry) error {
		suffix, related := strings.CutPrefix(it.Path, v.Entry.Path)
		if !related || !slices.Contains(journalSuffixes, suffix) || it.Dir != v.dir || it.Origin != v.Entry.Origin {
			return nil
		}
		file, err := h.View.Stat(it.Ino)
		if err != nil || file.Type != meta.File || v.lastWritten() > it.Time { // it would be stale
			return err
		}
		p, err := h.historyOf(it.Path)
		list = append(list, repoOrDatabaseMember{p, Version{Inode: file, Entry: &it, Replaced: it.Time, dir: it.Dir}})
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
		beside, err := h.historyOf(p.path + suffix)
		if err != nil {
			return nil, err
		}
		for _, then := range beside.snapshots {
			if then.Type == meta.File && then.Snapshot == v.Snapshot && then.dir == v.dir {
				list = append(list, repoOrDatabaseMember{beside, then})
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
	case p.now.Ino != 0 || v.Type != meta.File:
	case pl.Newest:
		list, err = pl.journalsInSnapshot(p, v)
	default:
		list, err = pl.journalsRemovedWith(ctx, v)
	}
	isLog := func(m repoOrDatabaseMember) bool { return m.path == p.path+"-wal" }
	if err != nil || len(list) == 0 || slices.ContainsFunc(list, isLog) {
		return list, err
	}
	if is, err := pl.isDatabase(ctx, path.Base(p.path), v); !is {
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
	taken := func(s *RestoreStep) bool { return s.Over.Ino != 0 }
	if err != nil || slices.ContainsFunc(pl.plan.Steps, taken) {
		pl.plan = RestorePlan{}
		return pl.skip(database.path, cmp.Or[error](err, Database))
	}
	later := func(m repoOrDatabaseMember) bool { return m.lastWritten() > pl.At }
	if pl.ID == "" && !pl.Newest && slices.ContainsFunc(journals, later) {
		return pl.skip(database.path, otherTimeError("before its removal"))
	}
	return nil
}
