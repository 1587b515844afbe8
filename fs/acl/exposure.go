package acl

import "slices"

// Withdrawals are the bits that a restore takes from a mode to keep a file closed, in the order in which it tries
// them: none, those of the world, and those of the group too.
var Withdrawals = [...]uint32{0, 0o007, 0o077}

// Exposure is a file or a directory, and the directories through which people reach it.
type Exposure struct {
	File  File
	IsDir bool
	Way   []File
}

// WiderThan reports whether somebody may read e's file who was shut out of an earlier one. The file must be as tight as
// the earlier one, and some barrier as tight as each of its directories. Root, the earlier file's owner and the
// restoring user do not count. A directory is read both by listing and by entering it.
func (e Exposure) WiderThan(was Exposure, user uint32) bool {
	return e.widerFor(MayRead, was, user) || (e.IsDir && e.widerFor(MaySearch, was, user))
}

func (e Exposure) widerFor(right uint32, was Exposure, user uint32) bool {
	exempt := []uint32{0, was.File.UID, user}
	now := e.barriers(right)
	before := was.barriers(right)
	if !now[0].AsTightAs(before[0], exempt...) {
		return true
	}

	for _, old := range before[1:] {
		if slices.ContainsFunc(now, old.Equal) { // the usual case, and cheap
			continue
		}
		if !slices.ContainsFunc(now, func(b Barrier) bool { return b.AsTightAs(old, exempt...) }) {
			return true
		}
	}
	return false
}

// barriers returns that of the file first.
func (e Exposure) barriers(right uint32) []Barrier {
	list := []Barrier{{File: e.File, Right: right}}
	for _, dir := range e.Way {
		list = append(list, Barrier{File: dir, Right: MaySearch})
	}
	return list
}
