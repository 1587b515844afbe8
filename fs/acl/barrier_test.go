package acl

import (
	"slices"
	"testing"
)

// allReadPermissions returns all files whose rights to read concern only the user 5 and the groups 0 and 1.
func allReadPermissions() (files []FilePerms) {
	for _, mode := range []uint32{0o600, 0o604, 0o640, 0o644} {
		for gid := range uint32(2) {
			files = append(files, FilePerms{UID: 1, GID: gid, Mode: mode})
			for bits := range uint16(32) {
				list := ACL{{UserObj, 6, NoID}}
				if bits&1 != 0 {
					list = append(list, Entry{User, bits << 1 & 4, 5})
				}
				list = append(list, Entry{GroupObj, bits & 4, NoID})
				if bits&8 != 0 {
					list = append(list, Entry{Group, bits >> 2 & 4, 1})
				}
				list = append(list, Entry{Mask, 0, NoID}, Entry{Other, 0, NoID})
				files = append(files, FilePerms{UID: 1, GID: gid, Mode: mode, List: list.Chmod(mode)})
			}
		}
	}
	return files
}

// readersOf returns a bit for each user and combination of groups that may read f.
func readersOf(f FilePerms, users []uint32) (bits int) {
	for i, uid := range users {
		for groups := range 4 {
			if f.May(Subject{UID: uid, In: func(gid uint32) bool { return groups>>gid&1 != 0 }}, MayRead) {
				bits |= 1 << (4*i + groups)
			}
		}
	}
	return bits
}

func TestRightHolderSubsetsAgreeWithAccessChecks(t *testing.T) {
	files := allReadPermissions()
	for _, exempt := range []uint32{1, 5} {
		users := slices.DeleteFunc([]uint32{5, 6}, func(uid uint32) bool { return uid == exempt })
		var holders []rightHolders
		var readers []int
		for _, f := range files {
			holders = append(holders, f.holdersOf(MayRead))
			readers = append(readers, readersOf(f, users))
		}

		for a := range files {
			for b := range files {
				want := readers[a]&^readers[b] == 0
				if holders[a].isSubsetOf(holders[b], exempt) != want {
					t.Fatalf("%+v within %+v, apart from user %d: want %v", files[a], files[b], exempt, want)
				}
			}
		}
	}
}
