package versions

import (
	"context"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/meta"
)

// Bits of a mode.
const (
	worldReads = 0o004
	othersRead = 0o044 // the group and the world
)

// addNoReaders takes rights to read from the file of a step, or returns Readers if that does not help.
func (h *History) addNoReaders(ctx context.Context, p place, s *Step) error {
	dirs, err := h.accessOnWay(s.in.existing.Ino, nil)
	if err != nil {
		return err
	}
	for d := s.in; d.up != nil; d = d.up {
		dirs = append(dirs, effectiveAccess(d.attributes.File, meta.Dir, s.in.existing))
	}

	guards, err := h.guardsOf(ctx, p, s.From)
	if err != nil {
		return err
	}
	var before []exposure
	for _, guard := range guards {
		was, err := h.exposureOf(guard)
		if err != nil {
			return err
		}
		before = append(before, was)
	}

	withdrawals := []uint32{0}
	if h.owns(s.attributes.UID) && s.From.Type != meta.Symlink { // the mode of a link protects nothing
		withdrawals = append(withdrawals, worldReads, othersRead)
	}
	for _, bits := range withdrawals {
		file := s.attributes.File
		file.Mode &^= bits
		now := exposure{effectiveAccess(file, s.From.Type, s.in.existing), dirs}
		if !slices.ContainsFunc(before, func(was exposure) bool { return now.widerThan(was, h.Who.UID) }) {
			s.Narrowed = bits != 0
			s.attributes.Mode = file.Mode
			return nil
		}
	}
	return Readers
}

// effectiveAccess returns the rights that a new inode below dir really gets. A shared folder opens it to its group.
func effectiveAccess(f acl.File, typ meta.Type, dir meta.Inode) acl.File {
	if dir.Shared == 0 {
		return f
	}
	n := meta.Inode{Type: typ, Mode: f.Mode}
	f.GID = dir.GID
	f.Mode = n.SharedMode()
	if f.List != nil {
		f.List = f.List.Chmod(f.Mode).ForGroup()
	}
	return f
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

// widerThan reports whether somebody may read e's file who was shut out of an earlier one. The file must be as tight as
// the earlier one, and some barrier as tight as each of its directories. Root, the earlier file's owner and the
// restoring user do not count.
func (e exposure) widerThan(was exposure, user uint32) bool {
	exempt := []uint32{0, was.file.UID, user}
	now, before := e.barriers(), was.barriers()
	if !now[0].AsTightAs(before[0], exempt...) {
		return true
	}

	for _, old := range before[1:] {
		if slices.ContainsFunc(now, old.Equal) { // the usual case, and cheap
			continue
		}
		if !slices.ContainsFunc(now, func(b acl.Barrier) bool { return b.AsTightAs(old, exempt...) }) {
			return true
		}
	}
	return false
}

// barriers returns that of the file first.
func (e exposure) barriers() []acl.Barrier {
	list := []acl.Barrier{{File: e.file, Right: acl.MayRead}}
	for _, dir := range e.dirs {
		list = append(list, acl.Barrier{File: dir, Right: acl.MaySearch})
	}
	return list
}
