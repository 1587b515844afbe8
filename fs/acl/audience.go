package acl

import "slices"

// Audience is the users who have one right to a file, apart from its owner. Nothing is assumed about their groups.
type Audience struct {
	users, groups map[uint32]bool // whether the entries for them give the right
	others        bool
}

// Audience returns the users who have a right.
func (f *File) Audience(right uint32) Audience {
	a := Audience{users: map[uint32]bool{}, groups: map[uint32]bool{}, others: f.Mode&right != 0}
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

// Within reports whether b has every user of a, whatever groups they are in. The exempt users do not count.
func (a Audience) Within(b Audience, exempt ...uint32) bool {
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
