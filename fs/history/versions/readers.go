package versions

import (
	"context"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/history/trash"
	"dfs/fs/meta"
)

// narrowRights takes rights from the file of a step, or returns Readers if that does not help.
func (h *FileHistory) narrowRights(ctx context.Context, p pathHistory, s *RestoreStep) error {
	dirs, err := h.ancestorPerms(s.dir.existing.Ino, nil)
	if err != nil {
		return err
	}
	for d := s.dir; d.parent != nil; d = d.parent {
		dirs = append(dirs, s.dir.existing.AccessInside(d.attributes.FilePerms, meta.Dir))
	}

	protectors, err := h.protectingFiles(ctx, p, s.From)
	if err != nil {
		return err
	}
	var oldPerms []acl.PathPerms
	for _, guard := range protectors {
		perms, err := h.effectivePerms(guard)
		if err != nil {
			return err
		}
		oldPerms = append(oldPerms, perms)
	}

	withdrawals := acl.Withdrawals[:1]
	if h.owns(s.attributes.UID) && s.From.Type != meta.Symlink { // the mode of a link protects nothing
		withdrawals = acl.Withdrawals[:]
	}
	for _, bits := range withdrawals {
		file := s.attributes.FilePerms
		file.Mode &^= bits
		newPerms := acl.PathPerms{File: s.dir.existing.AccessInside(file, s.From.Type), Way: dirs}
		isWider := func(was acl.PathPerms) bool { return newPerms.WiderThan(was, h.Who.UID) }
		if slices.ContainsFunc(oldPerms, isWider) {
			continue
		}
		reopens, err := h.reopensSnapshotFile(s.From, newPerms)
		if err != nil {
			return err
		}
		if !reopens {
			s.Narrowed = bits != 0
			s.attributes.Mode = file.Mode
			return nil
		}
	}
	return Readers
}

// reopensSnapshotFile reports whether a copy may have a reader to whom a snapshot's file has been closed since, perhaps
// by files that are gone.
func (h *FileHistory) reopensSnapshotFile(v Version, copyPerms acl.PathPerms) (bool, error) {
	if !v.Ino.InSnapshot() || v.Type != meta.File {
		return false, nil
	}
	verdict, err := h.View.ClosedSinceToHolders(v.Inode, func(r acl.RequiredRight) bool {
		return copyPerms.ReadersHold(r, 0, v.UID, h.Who.UID)
	})
	return verdict.Closed, err
}

// protectingFiles returns the files whose rights protect a version: itself, the last file at its path, its own file
// where that is now, and the file that it has become. Somebody may have made those private since.
func (h *FileHistory) protectingFiles(ctx context.Context, p pathHistory, v Version) ([]Version, error) {
	protectors := []Version{v, p.current}
	if p.current.Ino == 0 && len(p.trashed) > 0 {
		protectors = append(protectors, p.trashed[len(p.trashed)-1])
	}
	if p.isRecorded() {
		protectors = append(protectors, p.then.now)
	}
	if v.Entry != nil && v.Type != meta.Dir {
		file, err := h.trashView.FileOf(ctx, *v.Entry)
		if err != nil {
			return nil, err
		}
		isPresentFile := func(place Version) bool { return place.Ino == p.current.Ino }
		for _, first := range []meta.Inode{v.Inode, file} {
			places, err := h.placesAfter(ctx, *v.Entry, first)
			if err != nil {
				return nil, err
			}
			protectors = append(protectors, slices.DeleteFunc(places, isPresentFile)...)
		}
	}
	return slices.DeleteFunc(protectors, func(g Version) bool { return g.Type != v.Type }), nil
}

// placesAfter returns the files of trash.UserView.TrailOf, each at one of its names.
func (h *FileHistory) placesAfter(ctx context.Context, entry trash.PathEntry, file meta.Inode) ([]Version, error) {
	trail, err := h.trashView.TrailOf(ctx, entry, file)
	places := make([]Version, len(trail))
	for i, place := range trail {
		places[i] = Version{Inode: place.File, Entry: place.Entry}
		if place.Entry != nil {
			places[i].dir = place.Entry.Dir
			continue
		}
		names, _, err := h.View.Names(place.File.Ino)
		if err != nil {
			return nil, err
		}
		if len(names) > 0 {
			places[i].dir = names[0].Dir
		}
	}
	return places, err
}

func (h *FileHistory) ancestorPerms(dir meta.Ino, snapshot *SnapshotAtPath) (list []acl.FilePerms, _ error) {
	ancestors, err := h.ancestorsOf(dir, snapshot)
	for _, n := range ancestors {
		f, err := h.View.Access(n)
		if err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, err
}

func (h *FileHistory) effectivePerms(v Version) (e acl.PathPerms, err error) {
	e.File, err = h.View.Access(v.Inode)
	if err != nil {
		return e, err
	}
	e.Way, err = h.ancestorPerms(v.dir, v.Snapshot)
	if v.Entry != nil {
		e.Way = append(e.Way, v.Entry.DirAccess())
	}
	return e, err
}
