package versions

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/fs/trash"
)

// Many programs move a file aside before they save, and remove it later. This file says for which paths and times an
// entry of the trash stands.

// pathTenure is the time for which the inode of an entry had a path.
type pathTenure struct {
	trash.PathEntry
	path     string
	arrived  meta.Time // it did not have the path earlier; 0 if that is unknown
	replaced meta.Time
}

// tenuresOf returns the tenures of an entry that concern p.
func (h *FileHistory) tenuresOf(p *pathHistory, it trash.PathEntry) ([]pathTenure, error) {
	aside, err := h.saveHistoryOf(p, it)
	if err != nil {
		return nil, err
	}

	last := pathTenure{PathEntry: it, replaced: replacedAt(it, aside)}
	last.path, err = h.pathFor(p, it, aside)
	if err != nil {
		return nil, err
	}

	var list []pathTenure
	former := pathTenure{PathEntry: it, path: path.Join(path.Dir(it.Path), aside.Former.Name), replaced: aside.Until}
	former.Origin.Kind = meta.Superseded

	// A draft such as x.new also gets a successor, if the next save follows soon. Only the names tell it from a
	// document with a backup.
	wasDraft := strings.Contains(aside.Former.Name, it.Name)
	isBackup := strings.Contains(it.Name, aside.Former.Name)
	wasAside := aside.Former.Dir == it.Dir && aside.Until <= it.Time && !wasDraft
	if wasAside && isWithin(p.path, former.path) {
		list = append(list, former)
	}
	if wasAside && isBackup && last.path == it.Path {
		last.arrived = aside.Until
	}

	if last.path != "" && (len(list) == 0 || last.path != former.path) {
		list = append(list, last)
	}
	return list, nil
}

// replacedAt returns when an entry lost its Path. Blender removes a backup only at its next save.
func replacedAt(it trash.PathEntry, aside meta.SaveByRenameHistory) meta.Time {
	if it.SavedAs == "" || aside.Succeeded == 0 {
		return it.Time
	}
	return min(it.Time, aside.Succeeded)
}

// saveHistoryOf returns the marks of an entry's file. It reads no inode for an entry that cannot concern p.
func (h *FileHistory) saveHistoryOf(p *pathHistory, it trash.PathEntry) (meta.SaveByRenameHistory, error) {
	if it.Type != meta.File || it.Origin.Kind == meta.Overwritten {
		return meta.SaveByRenameHistory{}, nil
	}
	if !isWithin(p.path, it.Path) && path.Dir(it.Path) != path.Dir(p.path) && !h.isSameDocument(p, it) {
		return meta.SaveByRenameHistory{}, nil
	}

	file, err := h.View.Stat(it.Ino)
	return file.Aside, err
}

// isSameDocument reports whether the present file of p is the document of an entry.
func (h *FileHistory) isSameDocument(p *pathHistory, it trash.PathEntry) bool {
	return p.now.Type == meta.File && it.Document == p.now.Document() && isWithin(h.Within, it.Path)
}

// pathFor returns the last path of which an entry is a version, or "" if that does not concern p.
func (h *FileHistory) pathFor(p *pathHistory, it trash.PathEntry, aside meta.SaveByRenameHistory) (string, error) {
	if h.isSameDocument(p, it) {
		return p.path, nil
	}

	document := strings.TrimSuffix(it.Path, trash.BackupSuffix)
	if !aside.HasSuccessor() && isWithin(p.path, document) {
		if isBackup, err := h.trashView.IsBackup(it); err != nil || isBackup {
			return document, err
		}
	}

	if isWithin(p.path, it.Path) || (it.Type == meta.Dir && isWithin(it.Path, p.path)) {
		return it.Path, nil
	}
	return "", nil
}

// insertTenure adds t to the tenures of its path, which stay in the order of their ends. Of those that have ended by
// since, it keeps only the last.
func insertTenure(list []pathTenure, t pathTenure, since meta.Time) []pathTenure {
	i := len(list)
	if t.replaced != t.Time { // otherwise the order of the log holds, because clocks may differ
		for i > 0 && list[i-1].replaced > t.replaced {
			i--
		}
	}

	switch {
	case t.replaced > since:
		return slices.Insert(list, i, t)
	case i < len(list) && list[i].replaced <= since:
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

	last, err := h.lookup(dir.now, name)
	var births []meta.Time
	for _, v := range append(p.all(), last) {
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
