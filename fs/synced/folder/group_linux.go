package folder

import (
	"os"

	"golang.org/x/sys/unix"

	"dfs/fs/synced"
)

// initialAccess has the mode and the group of a new file or directory.
type initialAccess struct {
	perm          uint32 // with which it is created
	group         int    // that it gets then, or -1
	groupOnlyPerm uint32 // bits that it gets only with that group
}

// chooseRights decides on the mode and group of a new file in dir. If the source's group has more rights than
// everybody, no other group may get these.
func (t *syscallDirTree) chooseRights(dir int, source synced.FileInfo) (initialAccess, error) {
	var st unix.Statx_t
	err := ignoringEINTR(func() error {
		return unix.Statx(dir, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_GID|unix.STATX_MODE, &st)
	})

	rights := initialAccess{perm: uint32(source.Perm | 0o400), group: -1}
	defaultGID := uint32(os.Getegid())
	if st.Mode&unix.S_ISGID != 0 {
		defaultGID = st.Gid
	}

	groupOnly := rights.perm & 0o070 &^ (rights.perm << 3)
	if st.Mode&(0o020|unix.S_ISVTX) == 0o020 && (t.joinsGroup || defaultGID == st.Gid) && groupOnly&0o050 == 0 {
		// The directory's group may replace the file anyway, so the umask or the ACL decides whether it may write.
		groupOnly = 0
		if rights.perm&0o240 == 0o240 {
			rights.perm |= 0o020
		}
	}

	switch {
	case groupOnly != 0 && defaultGID != source.Group:
		rights.perm = rights.perm &^ groupOnly
		rights.group = int(source.Group)
		rights.groupOnlyPerm = groupOnly
	case groupOnly == 0 && t.joinsGroup && defaultGID != st.Gid:
		rights.group = int(st.Gid)
	}
	return rights, err
}

// applyGroup changes nothing unless this user is in the group.
func (g initialAccess) applyGroup(f *os.File) error {
	if g.group < 0 || f.Chown(-1, g.group) != nil || g.groupOnlyPerm == 0 {
		return nil
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return f.Chmod(info.Mode() | os.FileMode(g.groupOnlyPerm))
}
