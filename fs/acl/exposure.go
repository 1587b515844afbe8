package acl

import "slices"

// Withdrawals are the bits that a restore takes from a mode to keep a file closed, in the order in which it tries
// them: none, those of the world, and those of the group too.
var Withdrawals = [...]uint32{0, 0o007, 0o077}

// PathPerms is a file or a directory, and the directories through which people reach it.
type PathPerms struct {
	File  FilePerms
	IsDir bool
	Way   []FilePerms
}

// WiderThan reports whether somebody may read p's file who was shut out of an earlier one. The file must be as tight as
// the earlier one, and some required right as tight as each of its directories. Root, the earlier file's owner and the
// restoring user do not count. A directory is read both by listing and by entering it.
func (p PathPerms) WiderThan(earlier PathPerms, user uint32) bool {
	return p.widerFor(MayRead, earlier, user) || (p.IsDir && p.widerFor(MaySearch, earlier, user))
}

func (p PathPerms) widerFor(right uint32, earlier PathPerms, user uint32) bool {
	exempt := []uint32{0, earlier.File.UID, user}
	current := p.requiredRights(right)
	before := earlier.requiredRights(right)
	isLost := func(old RequiredRight) bool { return !anyAsTightAs(current, old, exempt) }
	return !current[0].AsTightAs(before[0], exempt...) || slices.ContainsFunc(before[1:], isLost)
}

// ReadersHold reports whether all who may read p's file also hold r, apart from the exempt users.
func (p PathPerms) ReadersHold(r RequiredRight, exempt ...uint32) bool {
	required := p.requiredRights(MayRead)
	for _, right := range []uint32{MayRead, MayWrite, MaySearch} {
		if r.Right&right != 0 && !anyAsTightAs(required, RequiredRight{r.FilePerms, right}, exempt) {
			return false
		}
	}
	return true
}

func anyAsTightAs(rights []RequiredRight, old RequiredRight, exempt []uint32) bool {
	return slices.ContainsFunc(rights, old.Equal) || // the usual case, and cheap
		slices.ContainsFunc(rights, func(r RequiredRight) bool { return r.AsTightAs(old, exempt...) })
}

// requiredRights returns the file's right first.
func (p PathPerms) requiredRights(right uint32) []RequiredRight {
	list := []RequiredRight{{FilePerms: p.File, Right: right}}
	for _, dir := range p.Way {
		list = append(list, RequiredRight{FilePerms: dir, Right: MaySearch})
	}
	return list
}
