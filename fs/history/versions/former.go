package versions

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"dfs/fs/history/trash"
	"dfs/fs/meta"
	"dfs/net/fspath"
)

// Many programs move a file aside before they save, and remove it later. This file says for which paths and times an
// entry of the trash stands.

// pathTenure is the time for which the inode of an entry had a path.
type pathTenure struct {
	trash.PathEntry
	path       string
	replacedAt meta.Time
}

// tenuresOf returns the tenures of an entry that concern p.
func (h *FileHistory) tenuresOf(p *pathHistory, entry trash.PathEntry) ([]pathTenure, error) {
	saveHistory, err := h.saveHistoryOf(p, entry)
	if err != nil {
		return nil, err
	}

	last := pathTenure{PathEntry: entry, replacedAt: replacedAt(entry, saveHistory)}
	last.path, err = h.pathFor(p, entry, saveHistory)
	if err != nil {
		return nil, err
	}

	// Nothing says that the remover of a backup without marks has also saved the document.
	if last.path != entry.Path && entry.Successor == 0 {
		last.PathEntry = entry.WithRemover(meta.Remover{})
	}

	var list []pathTenure
	former := pathTenure{
		PathEntry:  entry.WithRemover(saveHistory.By),
		path:       path.Join(path.Dir(entry.Path), saveHistory.Former.Name),
		replacedAt: saveHistory.Until,
	}
	former.Origin.Kind = meta.Superseded

	// A draft such as x.new also gets a successor, if the next save follows soon. Only the names tell it from a
	// document with a backup.
	wasDraft := strings.Contains(saveHistory.Former.Name, entry.Name)
	wasAside := saveHistory.Former.Dir == entry.Dir && saveHistory.Until <= entry.Time && !wasDraft
	if wasAside && fspath.IsWithin(former.path, p.path) {
		list = append(list, former)
	}

	if last.path != "" && (len(list) == 0 || last.path != former.path) {
		list = append(list, last)
	}
	return list, nil
}

// replacedAt returns when an entry lost its Path. Blender removes a backup only at its next save.
func replacedAt(entry trash.PathEntry, saveHistory meta.MovedAside) meta.Time {
	if entry.SavedAs == "" || saveHistory.Succeeded == 0 {
		return entry.Time
	}
	return min(entry.Time, saveHistory.Succeeded)
}

// saveHistoryOf returns the marks of an entry's file. It reads no inode for an entry that cannot concern p.
func (h *FileHistory) saveHistoryOf(p *pathHistory, entry trash.PathEntry) (meta.MovedAside, error) {
	if entry.Type != meta.File || entry.Origin.Kind == meta.Overwritten {
		return meta.MovedAside{}, nil
	}
	if !fspath.IsWithin(entry.Path, p.path) && path.Dir(entry.Path) != path.Dir(p.path) &&
		!h.isSameDocument(p, entry) {
		return meta.MovedAside{}, nil
	}

	file, err := h.View.Stat(entry.Ino)
	return file.Aside, err
}

// isSameDocument reports whether the present file of p is the document of an entry.
func (h *FileHistory) isSameDocument(p *pathHistory, entry trash.PathEntry) bool {
	return p.isDocumentOf(entry.TrashEntry) && fspath.IsWithin(entry.Path, h.Within)
}

// pathFor returns the last path of which an entry is a version, or "" if that does not concern p.
func (h *FileHistory) pathFor(
	p *pathHistory, entry trash.PathEntry, saveHistory meta.MovedAside,
) (string, error) {
	if h.isSameDocument(p, entry) {
		return p.path, nil
	}

	document := strings.TrimSuffix(entry.Path, trash.BackupSuffix)
	if !saveHistory.HasSuccessor() && fspath.IsWithin(document, p.path) {
		if isBackup, err := h.trashView.IsBackup(entry); err != nil || isBackup {
			return document, err
		}
	}

	if fspath.IsWithin(entry.Path, p.path) || (entry.Type == meta.Dir && fspath.IsWithin(p.path, entry.Path)) {
		return entry.Path, nil
	}
	return "", nil
}

// insertTenure adds t to the tenures of its path, which stay in the order of their ends. Of those that have ended by
// since, it keeps only the last.
func insertTenure(list []pathTenure, t pathTenure, since meta.Time) []pathTenure {
	i := len(list)
	if t.replacedAt != t.Time { // otherwise the order of the log holds, because clocks may differ
		for i > 0 && list[i-1].replacedAt > t.replacedAt {
			i--
		}
	}

	switch {
	case t.replacedAt > since:
		return slices.Insert(list, i, t)
	case i < len(list) && list[i].replacedAt <= since:
		return list
	}
	return slices.Replace(list, 0, i, t)
}

// dateBackups corrects the times of editors' backups that have no marks, as below level.WayBack. A backup may be
// removed only by the next save, but it was replaced when the next file was born.
func (h *FileHistory) dateBackups(dir pathHistory, p *pathHistory) error {
	name := path.Base(p.path) + trash.BackupSuffix
	isBackup := func(v Version) bool {
		return !v.Aside.HasSuccessor() && strings.HasSuffix(v.Entry.LastName(), trash.BackupSuffix)
	}
	if !slices.ContainsFunc(p.trashed, isBackup) {
		return nil
	}

	backup, err := h.lookup(dir.current, name)
	var births []meta.Time
	for _, v := range append(p.all(), backup) {
		births = append(births, v.Btime)
	}

	slices.Sort(births)
	for i, v := range p.trashed {
		if next, _ := slices.BinarySearch(births, v.Btime+1); isBackup(v) && next < len(births) {
			p.trashed[i].Replaced = min(v.Replaced, births[next])
		}
	}
	slices.SortStableFunc(p.trashed, func(a, b Version) int { return cmp.Compare(a.Replaced, b.Replaced) })
	return err
}
