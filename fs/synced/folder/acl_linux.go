package folder

import (
	"fmt"

	"golang.org/x/sys/unix"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/net/drafts"
)

// Denied allows for two things: the group bits of a mode show the mask, and a named user may be in any class.
func (t *syscallDirTree) Denied(name string) (bits uint16, err error) {
	var value []byte
	err = t.withParent("read the ACL of", name, func(dir int, base string) error {
		path := fmt.Sprintf("/proc/self/fd/%d/%s", dir, base) // an open would cost the drive further requests
		get := func(b []byte) (int, error) { return unix.Lgetxattr(path, meta.AccessACL, b) }
		return ignoringEINTR(func() (err error) {
			value, err = drafts.ReadAttribute(get)
			return err
		})
	})
	if err != nil || len(value) == 0 {
		return 0, err
	}

	list, err := acl.Parse(value)
	if err != nil {
		return 0o077, nil // a disk may hold lists that the drive refuses
	}

	mask := uint16(list.Mode()) >> 3
	for _, e := range list {
		switch lacks := 0o7 &^ (e.Perm & mask); e.Tag {
		case acl.User:
			bits |= lacks<<3 | lacks
		case acl.GroupObj:
			bits |= lacks << 3
		case acl.Group:
			bits |= lacks
		}
	}
	return bits, nil
}
