package versions

import (
	"context"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Bits of a mode.
const (
	groupReads = 0o040
	othersRead = 0o044 // the group and the world
)

// addNoReaders takes rights to read from the file of a step, or returns Readers if that does not help.
func (h *History) addNoReaders(ctx context.Context, p place, s *Step) error {
	dirs, err := h.accessOnWay(s.in.existing.Ino, nil)
	if err != nil {
		return err
	}
	for d := s.in; d.up != nil; d = d.up {
		dirs = append(dirs, d.attributes.File)
	}
	guards, err := h.guardsOf(ctx, p, s.From)
	if err != nil {
		return err
	}
	file, shared := &s.attributes.File, s.in.existing.Shared
	for _, guard := range guards {
		was, err := h.exposureOf(guard)
		if err != nil {
			return err
		}
		if mode := (exposure{*file, dirs}).readableMode(was); mode != file.Mode {
			s.Narrowed, file.Mode = true, mode
		}
		switch {
		case file.UID != h.Who.UID && !ownerReads(*file, was.file), s.Narrowed && !h.owns(file.UID):
			return Readers
		case s.Narrowed && s.From.Type == meta.Symlink: // its mode protects nothing
			return Readers
		case shared != 0 && shared != guard.Shared && file.Mode&groupReads == 0: // the folder would open it again
			return Readers
		}
	}
	return nil
}

// guardsOf returns the files whose rights protect a version: itself, the last file at its path, and the file that it
// has become. Somebody may have made that one private since.
func (h *History) guardsOf(ctx context.Context, p place, v Version) ([]Version, error) {
	guards := []Version{v, p.now}
	if p.now.Ino == 0 && len(p.kept) > 0 {
		guards = append(guards, p.kept[len(p.kept)-1])
	}
	if v.Entry != nil {
		file, err := h.bin.FileOf(ctx, *v.Entry)
		if err != nil {
			return nil, err
		}
		if file.Ino != p.now.Ino && (file.Nlink > 0 || p.now.Ino == 0) {
			guards = append(guards, Version{Inode: file, dir: file.FirstDir()})
		}
	}
	return slices.DeleteFunc(guards, func(g Version) bool { return g.Type != v.Type }), nil
}

// ownerReads reports whether the owner of f, who is taken for a member of its group, may read another file.
func ownerReads(f, other acl.File) bool {
	owner := acl.Subject{UID: f.UID, In: func(group uint32) bool { return group == f.GID }}
	return f.UID == 0 || f.UID == other.UID || other.May(owner, acl.MayRead)
}

func (h *History) accessOnWay(dir meta.Ino, in *Snapshot) (list []acl.File, _ error) {
	way, err := h.wayTo(dir, in)
	for _, n := range way {
		f, err := h.View.Access(n)
		if err != nil {
			return nil, err
		}
		list = append(list, f)
	}
	return list, err
}

func (h *History) exposureOf(v Version) (e exposure, err error) {
	if e.file, err = h.View.Access(v.Inode); err != nil {
		return e, err
	}
	e.dirs, err = h.accessOnWay(v.dir, v.Snapshot)
	if v.Entry != nil {
		e.dirs = append(e.dirs, v.Entry.DirAccess())
	}
	return e, err
}

// exposure is a file, and the directories through which people reach it.
type exposure struct {
	file acl.File
	dirs []acl.File
}

// readableMode returns the mode of e's file without the rights to read that its group and the world did not have.
func (e exposure) readableMode(was exposure) uint32 {
	closed := e.file.Mode &^ othersRead
	for _, old := range was.dirs {
		guards := func(dir acl.File) bool { return noWider(dir, old, acl.MaySearch) }
		if !slices.ContainsFunc(e.dirs, guards) {
			return closed
		}
	}
	if noWider(e.file, was.file, acl.MayRead) {
		return e.file.Mode
	}
	if sameClasses(e.file, was.file) {
		return closed | e.file.Mode&was.file.Mode
	}
	return closed
}

// noWider reports whether f gives a right to nobody but its owner who did not have it in was.
func noWider(f, was acl.File, right uint32) bool {
	others := right<<3 | right
	if f.Mode&others == 0 || forAll(was, right) {
		return true
	}
	return sameClasses(f, was) && f.Mode&^was.Mode&others == 0
}

func forAll(f acl.File, right uint32) bool {
	others := right<<3 | right
	return f.Mode&others == others && !slices.ContainsFunc(f.List, func(e acl.Entry) bool {
		return uint32(e.Perm)&right == 0
	})
}

// sameClasses reports whether the bits of two modes stand for the same people.
func sameClasses(a, b acl.File) bool {
	if a.GID != b.GID || len(a.List) != len(b.List) {
		return false
	}
	return len(a.List) == 0 || slices.Equal(a.List.Chmod(0), b.List.Chmod(0))
}
