package jail

import (
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// extraMount is an entry of Spec.Further that is open, and is mounted nowhere yet.
type extraMount struct {
	sandboxPath string
	fd          syscallResultSlot // -1 if it could not be opened
	isDir       bool
}

// openExtraMounts opens Spec.Further with the rights of the task's user, outer paths first. It follows no link, because
// the owner of a directory could have made one since the path was checked. User 0 gets none: it owns the secrets in
// them.
func (s *syscallScript) openExtraMounts(spec *Spec) (mounts []extraMount) {
	if spec.user().UID == 0 {
		return nil
	}

	openHow := noLinks
	openHow.Flags &^= unix.O_DIRECTORY
	for _, sandboxPath := range slices.Sorted(maps.Keys(spec.Further)) {
		var info unix.Stat_t
		if unix.Lstat(spec.Further[sandboxPath], &info) != nil || spec.hidesMountPoint(sandboxPath) {
			continue
		}

		s.describe("show", sandboxPath)
		open := s.call(unix.SYS_OPENAT2, cwd, spec.Further[sandboxPath], s.putBytes(bytesOf(openHow)),
			unix.SizeofOpenHow).tolerate()
		source := open.result()
		fd := s.call(unix.SYS_OPEN_TREE, source, "", cloneTree).result()
		s.call(unix.SYS_CLOSE, source)
		s.setAttributes(fd, "", unix.AT_RECURSIVE|unix.AT_EMPTY_PATH, unix.MountAttr{
			Attr_set:    unix.MOUNT_ATTR_RDONLY | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV,
			Propagation: unix.MS_PRIVATE, // a later mount of the machine would arrive writable
		})
		open.onFailureJumpHere()
		mounts = append(mounts, extraMount{sandboxPath, fd, info.Mode&unix.S_IFMT == unix.S_IFDIR})
	}
	return mounts
}

// hidesMountPoint reports whether a bind belongs below a further path. Its mount point could not be made there. The
// drive has the path that it has on the submitter's machine, so no check of this peer's settings can rule that out.
func (s *Spec) hidesMountPoint(sandboxPath string) bool {
	return slices.ContainsFunc(s.binds(), func(b Bind) bool { return strings.HasPrefix(b.Inside, sandboxPath+"/") })
}

// mountExtra mounts a path in the new root. It is left out if a link is in its place there, as /usr/local/cuda may be:
// that link leads to the real place, which has an entry of its own.
func (s *syscallScript) mountExtra(mount extraMount) {
	s.describe("show", mount.sandboxPath)
	steps := []syscallStepHandle{s.call(unix.SYS_FCNTL, mount.fd, unix.F_GETFD)}
	dir := any(cwd)
	openFDs := []syscallResultSlot{mount.fd}

	names := strings.Split(path.Clean(mount.sandboxPath)[1:], "/")
	for i, name := range names {
		openHow := noLinks
		if mount.isDir || i < len(names)-1 {
			s.call(unix.SYS_MKDIRAT, dir, name, 0o755).tolerate()
		} else {
			s.call(unix.SYS_MKNODAT, dir, name, unix.S_IFREG|0o644).tolerate()
			openHow.Flags &^= unix.O_DIRECTORY
		}
		open := s.call(unix.SYS_OPENAT2, dir, name, s.putBytes(bytesOf(openHow)), unix.SizeofOpenHow)
		fd := open.result()
		dir = fd
		steps = append(steps, open)
		openFDs = append(openFDs, fd)
	}

	s.call(unix.SYS_MOVE_MOUNT, mount.fd, "", dir, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	for _, step := range steps {
		step.tolerate().onFailureJumpHere()
	}
	for _, fd := range openFDs {
		s.call(unix.SYS_CLOSE, fd).tolerate(unix.EBADF)
	}
}
