package acl

// Rights to files and directories, as in each three bits of a mode.
const MayRead, MayWrite, MaySearch = 4, 2, 1

// Sticky is the bit of a directory's mode with which only owners may remove names.
const Sticky = 0o1000

// Subject is a user without any capability.
type Subject struct {
	UID uint32
	In  func(gid uint32) bool // reports whether the user is in a group
}

// FilePerms has what decides about the access to a file. List is its access list, or nil if the mode says it all.
type FilePerms struct {
	UID, GID, Mode uint32
	List           ACL
}

// May reports whether u has all rights of want: 4 to read, 2 to write, 1 to execute or search.
func (f *FilePerms) May(u Subject, want uint32) bool {
	has := func(perm uint32) bool { return perm&want == want }
	if u.UID == f.UID {
		return has(f.Mode >> 6)
	}

	mask := uint32(7)
	member := false
	for _, e := range f.List {
		if e.Tag == Mask {
			mask = uint32(e.Perm)
		}
	}

	for _, e := range f.List {
		perm := uint32(e.Perm) & mask
		switch {
		case e.Tag == User && e.ID == u.UID:
			return has(perm)
		case e.Tag == GroupObj && u.In(f.GID), e.Tag == Group && u.In(e.ID):
			member = true
			if has(perm) {
				return true
			}
		}
	}

	if len(f.List) == 0 && u.In(f.GID) {
		return has(f.Mode >> 3)
	}

	// A user in a listed group that lacks the right does not fall back on the bits for others.
	return !member && has(f.Mode)
}
