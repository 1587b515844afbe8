package carry

import (
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"dfs/fs/meta"
)

// copyAttributes gives a copy the permissions, ACLs and users' attributes of its source, and the owner and the group
// as far as the caller may.
func copyAttributes(to, from *os.File, info fs.FileInfo) error {
	st := info.Sys().(*syscall.Stat_t)
	mode := info.Mode()
	if !mode.IsDir() {
		mode = mode.Perm()
	}
	if to.Chown(-1, int(st.Gid)) != nil { // another group gets no more than everybody had
		mode &^= 0o070 &^ (mode << 3)
	}
	if err := copyXattrs(int(to.Fd()), int(from.Fd())); err != nil { // after the group, to which an ACL gives rights
		return err
	}
	_ = to.Chown(int(st.Uid), -1)
	return to.Chmod(mode)
}

func copyXattrs(to, from int) error {
	_ = unix.Fremovexattr(to, meta.AccessACL) // an inherited one, which a rename would not have added
	b := make([]byte, max(meta.XattrListMax, meta.XattrValueMax))
	n, err := unix.Flistxattr(from, b)
	if err == unix.ENOTSUP {
		return nil
	}
	names := strings.Split(string(b[:max(n, 0)]), "\x00")
	for _, prefix := range []string{"user.", "system.posix_acl_"} { // an ACL may end the right to set the others
		for _, name := range names {
			if err != nil || !strings.HasPrefix(name, prefix) {
				continue
			}
			if n, err = unix.Fgetxattr(from, name, b); err == nil {
				err = unix.Fsetxattr(to, name, b[:n], 0)
			}
		}
	}
	return err
}

// checkCanEmpty fails if the caller certainly cannot remove the entries of a directory.
func checkCanEmpty(dir *os.File) error {
	if err := unix.Faccessat2(int(dir.Fd()), ".", unix.W_OK, unix.AT_EACCESS); err == unix.EACCES {
		return err
	}
	return nil
}

func syncDir(dir *os.Root) error {
	f, err := dir.Open(".")
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// isOwnedByCaller cannot tell for root, whose files a peer with restricted rights gives to another user.
func isOwnedByCaller(info fs.FileInfo) bool {
	caller := os.Geteuid()
	return caller == 0 || uint32(caller) == info.Sys().(*syscall.Stat_t).Uid
}
