package vfs

import (
	"context"
	"slices"

	"dfs/fs/acl"
	"dfs/fs/coherence"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// aclScanPage is the number of entries that filesHaveACLs reads at once.
const aclScanPage = 4096

// FileACLs returns the value of meta.FileACLsXattr for a directory in a snapshot: "1" if one of its files has an ACL,
// and otherwise "0". It returns fault.NotExist if dir is no such directory, and fault.Permission if the user may not
// search it.
func (f *FS) FileACLs(ctx context.Context, user acl.Subject, dir meta.Ino) ([]byte, error) {
	st, list, err := f.Access(ctx, dir)
	perms := acl.FilePerms{UID: st.UID, GID: st.GID, Mode: st.Mode, List: list}
	switch {
	case err != nil:
		return nil, err
	case st.Type != meta.Dir || !dir.InSnapshot():
		return nil, fault.New("find ACLs", fault.NotExist, "inode %d is no directory in a snapshot", dir)
	case user.UID != 0 && !perms.May(user, acl.MaySearch):
		return nil, fault.New("find ACLs", fault.Permission, "directory %d", dir)
	}

	found := false
	_, err = f.coherence.Read(ctx, coherence.List(dir), func(v meta.View) (err error) {
		found, err = filesHaveACLs(v, dir)
		return err
	})
	switch {
	case err != nil:
		return nil, asStale(err)
	case found:
		return []byte("1"), nil
	}
	return []byte("0"), nil
}

// filesHaveACLs reports whether an entry of dir, other than a subdirectory, has an access ACL.
func filesHaveACLs(v meta.View, dir meta.Ino) (found bool, _ error) {
	for after := meta.DirCursor(0); ; {
		entries, err := v.ListBare(dir, after, aclScanPage)
		if err != nil {
			return false, err
		}

		var files []meta.Ino
		for i := range entries {
			if e := &entries[i]; e.Inode.Type != meta.Dir {
				files = append(files, e.Inode.Ino)
			}
		}
		slices.Sort(files)

		err = v.StatEach(files, func(_ int, n meta.Inode) { found = found || n.Special&meta.HasAccessACL != 0 })
		if err != nil || found || len(entries) < aclScanPage {
			return found, err
		}
		after = entries[len(entries)-1].Cursor
	}
}
