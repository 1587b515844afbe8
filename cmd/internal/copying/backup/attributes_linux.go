package backup

import (
	"errors"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"dfs/cmd/internal/cli"
	"dfs/cmd/internal/host/mounttab"
	"dfs/fs/meta"
	"dfs/net/fault"
)

func attributesOf(dir *os.File) (*dirAttributes, error) {
	var st unix.Stat_t
	// the kernel's limit for a list and for a value
	procPath := mounttab.PathOfOpen(dir)
	buf := make([]byte, 64<<10)
	n, err := unix.Listxattr(procPath, buf)
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	err = errors.Join(err, unix.Stat(procPath, &st))
	attrs := &dirAttributes{
		Mode:   st.Mode & 0o7777,
		UID:    int(st.Uid),
		GID:    int(st.Gid),
		Mtime:  st.Mtim.Nano(),
		Xattrs: map[string][]byte{},
	}
	for name := range strings.SplitSeq(string(buf[:max(n, 0)]), "\x00") {
		if err == nil && (meta.IsACL(name) || strings.HasPrefix(name, "user.")) {
			n, err = unix.Getxattr(procPath, name, buf)
			attrs.Xattrs[name] = append([]byte{}, buf[:max(n, 0)]...)
		}
	}
	return attrs, fault.WrapKind(cli.Printable(dir.Name()), fault.Other, err)
}

// closeToOthers gives a directory to this user alone, and removes the ACL that new files would inherit.
func closeToOthers(dir *os.File) error {
	procPath := mounttab.PathOfOpen(dir)
	err := unix.Chown(procPath, os.Geteuid(), -1)
	if err == nil {
		err = unix.Chmod(procPath, 0o700)
	}
	if info, statErr := dir.Stat(); err == nil && statErr == nil && info.Mode()&0o070 != 0 {
		return cli.Hint(fault.New(cli.Printable(dir.Name()), fault.Refused,
			"a shared folder cannot be closed to other users during the restore"),
			"restore into a new directory outside of it, or dfsctl shared remove first")
	}
	for _, name := range []string{meta.DefaultACL, meta.AccessACL} {
		if _, getErr := unix.Getxattr(procPath, name, nil); err == nil && getErr == nil {
			err = unix.Removexattr(procPath, name)
		}
	}
	return cli.Hint(fault.WrapKind(cli.Printable(dir.Name()), fault.Permission, err), "give a directory of your own")
}

// applyTo gives a directory the attributes. As in restic, only root restores the owner.
func (a *dirAttributes) applyTo(dir *os.File) error {
	procPath := mounttab.PathOfOpen(dir)
	err := unix.Chown(procPath, a.UID, a.GID)
	if os.Geteuid() != 0 {
		err = nil
		if unix.Chown(procPath, -1, a.GID) != nil {
			a.Mode = modeForAnyGroup(a.Mode, a.Xattrs)
		}
	}
	for _, acls := range []bool{false, true} { // an ACL may forbid further changes
		for name, value := range a.Xattrs {
			if err == nil && meta.IsACL(name) == acls {
				err = unix.Setxattr(procPath, name, value, 0)
			}
		}
	}
	if err != nil {
		return err // the directory stays closed
	}
	return errors.Join(unix.Chmod(procPath, a.Mode), os.Chtimes(procPath, time.Time{}, time.Unix(0, a.Mtime)))
}
