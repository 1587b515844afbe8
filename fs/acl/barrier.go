package acl

import "slices"

// RequiredRight is a right that people need on their way to some contents: to read a file, or to search a directory
// above it.
type RequiredRight struct {
	FilePerms
	Right uint32
}

// Equal reports whether two files have the same owner and rights.
func (f FilePerms) Equal(other FilePerms) bool {
	return f.UID == other.UID && f.GID == other.GID && f.Mode == other.Mode && slices.Equal(f.List, other.List)
}

// Equal reports whether two required rights have the same owner and rights.
func (r RequiredRight) Equal(other RequiredRight) bool {
	return r.Right == other.Right && r.FilePerms.Equal(other.FilePerms)
}

// HeldBy reports whether Linux gives u the right. It asks for the groups of u only if they matter.
func (r RequiredRight) HeldBy(u Subject) bool {
	if r.Mode&0o070 == 0 { // Linux ignores an ACL with an empty mask
		r.List = nil
	}
	if u.UID != r.UID && r.List == nil && (r.Mode>>3^r.Mode)&r.Right == 0 {
		return r.Mode&r.Right == r.Right
	}
	return r.May(u, r.Right)
}

// AsTightAs reports whether all who pass r would pass old, apart from the exempt users. Owners always pass, because
// they can change the mode. The owner of r is taken for a member of its group.
func (r RequiredRight) AsTightAs(old RequiredRight, exempt ...uint32) bool {
	exempt = append(slices.Clip(exempt), old.UID)
	owner := Subject{UID: r.UID, In: func(group uint32) bool { return group == r.GID }}
	if !slices.Contains(exempt, r.UID) && !old.May(owner, old.Right) {
		return false
	}
	return r.holdersOf(r.Right).isSubsetOf(old.holdersOf(old.Right), exempt...)
}

// rightHolders is the users who have one right to a file, apart from its owner. Nothing is assumed about their groups.
type rightHolders struct {
	users, groups map[uint32]bool // whether the entries for them give the right
	others        bool
}

func (f *FilePerms) holdersOf(right uint32) rightHolders {
	holders := rightHolders{users: map[uint32]bool{}, groups: map[uint32]bool{}, others: f.Mode&right != 0}
	inMask := f.Mode>>3&right != 0
	if len(f.List) == 0 {
		holders.groups[f.GID] = inMask
	}

	for _, e := range f.List {
		has := inMask && uint32(e.Perm)&right != 0
		switch e.Tag {
		case User:
			_, repeated := holders.users[e.ID]
			if !repeated {
				holders.users[e.ID] = has
			}
		case GroupObj:
			holders.groups[f.GID] = holders.groups[f.GID] || has
		case Group:
			holders.groups[e.ID] = holders.groups[e.ID] || has
		}
	}
	return holders
}

// isSubsetOf reports whether other has every user of h, whatever groups they are in. The exempt users do not count.
func (h rightHolders) isSubsetOf(other rightHolders, exempt ...uint32) bool {
	anyGroupWillDo := other.others
	for gid, has := range other.groups {
		_, named := h.groups[gid]
		if !has && !named && h.others {
			return false
		}
		anyGroupWillDo = anyGroupWillDo && has
	}
	if h.others && !other.others {
		return false
	}

	admitsUnnamed := h.others
	for gid, has := range h.groups {
		if has && !other.groups[gid] && !anyGroupWillDo {
			return false
		}
		admitsUnnamed = admitsUnnamed || has
	}

	for uid, has := range h.users {
		_, named := other.users[uid]
		if has && !named && !anyGroupWillDo && !slices.Contains(exempt, uid) {
			return false
		}
	}
	for uid, has := range other.users {
		admitted, named := h.users[uid]
		if !named {
			admitted = admitsUnnamed
		}
		if admitted && !has && !slices.Contains(exempt, uid) {
			return false
		}
	}
	return true
}
