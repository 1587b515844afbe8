package acl

import "slices"

// Barrier is a right that people need on their way to some contents: to read a file, or to search a directory above it.
type Barrier struct {
	File
	Right uint32
}

// Equal reports whether two barriers have the same owner and rights.
func (b Barrier) Equal(other Barrier) bool {
	return b.Right == other.Right && b.UID == other.UID && b.GID == other.GID && b.Mode == other.Mode &&
		slices.Equal(b.List, other.List)
}

// AsTightAs reports whether all who pass b would pass old, apart from the exempt users. Owners always pass, because
// they can change the mode. The owner of b is taken for a member of its group.
func (b Barrier) AsTightAs(old Barrier, exempt ...uint32) bool {
	exempt = append(slices.Clip(exempt), old.UID)
	owner := Subject{UID: b.UID, In: func(group uint32) bool { return group == b.GID }}
	if !slices.Contains(exempt, b.UID) && !old.May(owner, old.Right) {
		return false
	}
	return b.audience(b.Right).within(old.audience(old.Right), exempt...)
}

// audience is the users who have one right to a file, apart from its owner. Nothing is assumed about their groups.
type audience struct {
	users, groups map[uint32]bool // whether the entries for them give the right
	others        bool
}

func (f *File) audience(right uint32) audience {
	a := audience{users: map[uint32]bool{}, groups: map[uint32]bool{}, others: f.Mode&right != 0}
	inMask := f.Mode>>3&right != 0
	if len(f.List) == 0 {
		a.groups[f.GID] = inMask
	}

	for _, e := range f.List {
		has := inMask && uint32(e.Perm)&right != 0
		switch e.Tag {
		case User:
			_, repeated := a.users[e.ID]
			if !repeated {
				a.users[e.ID] = has
			}
		case GroupObj:
			a.groups[f.GID] = a.groups[f.GID] || has
		case Group:
			a.groups[e.ID] = a.groups[e.ID] || has
		}
	}
	return a
}

// within reports whether b has every user of a, whatever groups they are in. The exempt users do not count.
func (a audience) within(b audience, exempt ...uint32) bool {
	anyGroupWillDo := b.others
	for gid, has := range b.groups {
		_, named := a.groups[gid]
		if !has && !named && a.others {
			return false
		}
		anyGroupWillDo = anyGroupWillDo && has
	}
	if a.others && !b.others {
		return false
	}

	admitsUnnamed := a.others
	for gid, has := range a.groups {
		if has && !b.groups[gid] && !anyGroupWillDo {
			return false
		}
		admitsUnnamed = admitsUnnamed || has
	}

	for uid, has := range a.users {
		_, named := b.users[uid]
		if has && !named && !anyGroupWillDo && !slices.Contains(exempt, uid) {
			return false
		}
	}
	for uid, has := range b.users {
		admitted, named := a.users[uid]
		if !named {
			admitted = admitsUnnamed
		}
		if admitted && !has && !slices.Contains(exempt, uid) {
			return false
		}
	}
	return true
}
