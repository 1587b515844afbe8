package mount

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
	"dfs/net/procstat"
)

// moveBeneath is MOVE_MOUNT_BENEATH (Linux 6.5). The new mount goes under the topmost one instead of over it.
const moveBeneath = 0x200

// IsDead reports whether a dead daemon has left its mount at point. That is a mount of type fuse.subtype whose root no
// longer answers. If the root takes longer than a second, IsDead returns false, because a slow daemon may serve it.
func IsDead(point, subtype string) (bool, error) {
	entry, err := TopMountAt(point)
	if err != nil || entry == nil || entry.Type != "fuse."+subtype {
		return false, err
	}
	return isDisconnected(point), nil
}

// FindDeadMount searches the mount namespaces of all processes that the caller may inspect for an IsDead mount of
// source. It returns a process that has one, and the mount point as that process sees it.
func FindDeadMount(source, subtype string) (pid int, point string, found bool) {
	pids, _ := procstat.PIDs() // without /proc, there is nothing to find
	for pid, table := range procstat.MountTables(pids) {
		for _, m := range table {
			if m.Type == "fuse."+subtype && m.Source == source && isDisconnected(procstat.Path(pid, "root"+m.Point)) {
				return int(pid), m.Point, true
			}
		}
	}
	return 0, "", false
}

// isDisconnected reports whether the kernel says within a second that the file system at point has no daemon.
func isDisconnected(point string) bool {
	dead := make(chan bool, 1)
	// This goroutine may outlive the call: the kernel may hold statfs for as long as the daemon does not answer.
	go func() {
		var st unix.Statfs_t
		err := unix.Statfs(point, &st)
		dead <- errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ECONNABORTED)
	}()

	wait := time.NewTimer(time.Second)
	defer wait.Stop()
	select {
	case isDead := <-dead:
		return isDead
	case <-wait.C:
		return false
	}
}

// Replace is Attach at a point with a dead mount. Programs never see the directory below it: Replace puts the new mount
// under the dead one and then removes the dead one. Kernels before 6.5 cannot do that. There the new mount covers the
// dead one, which stays until both are unmounted.
//
// Users other than root have other means, see replaceViaHelper. covered is the directory below the dead mount, or nil.
// The caller closes it, and the result below.
func Replace(point string, covered *CoveredDir, opts AttachOptions) (fd int, below *CoveredDir, err error) {
	if os.Geteuid() != 0 {
		return replaceViaHelper(point, covered, opts)
	}
	if fd, err = replaceAsRoot(point, opts); err != nil {
		return fd, nil, err
	}
	if covered == nil {
		return fd, openCoveredDir(point), nil
	}
	return fd, covered.clone(), nil
}

func replaceAsRoot(point string, opts AttachOptions) (fd int, err error) {
	deadFD, err := unix.Open(point, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fault.WrapKind("mount "+point, kindOf(err), err)
	}
	defer unix.Close(deadFD)

	fd, err = attachBeneath(point, opts)
	if err != nil {
		return attachAsRoot(point, opts)
	}

	// Use the descriptor. If somebody else has unmounted the dead mount meanwhile, the path leads to the new one.
	err = unix.Unmount("/proc/self/fd/"+strconv.Itoa(deadFD), unix.MNT_DETACH)
	if err != nil && err != unix.EINVAL {
		unix.Close(fd)
		return -1, fault.WrapKind("unmount "+point, kindOf(err), err)
	}
	return fd, nil
}

// attachBeneath mounts a new FUSE device under the topmost mount at point.
func attachBeneath(point string, opts AttachOptions) (fd int, err error) {
	if fd, err = unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0); err != nil {
		return -1, err
	}
	defer func() {
		if err != nil {
			unix.Close(fd)
			fd = -1
		}
	}()

	fs, err := unix.Fsopen("fuse", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return fd, err
	}
	defer unix.Close(fs)

	for _, s := range [][2]string{
		{"source", opts.Source}, {"subtype", opts.Subtype}, {"fd", strconv.Itoa(fd)}, {"rootmode", "40000"},
		{"user_id", "0"}, {"group_id", "0"}, {"max_read", strconv.Itoa(opts.MaxRead)},
	} {
		if err = unix.FsconfigSetString(fs, s[0], s[1]); err != nil {
			return fd, fmt.Errorf("%s: %w", s[0], err)
		}
	}

	flags := []string{"default_permissions"}
	if opts.AllowOther {
		flags = append(flags, "allow_other")
	}
	attributes := unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NODEV
	if opts.ReadOnly {
		flags = append(flags, "ro")
		attributes |= unix.MOUNT_ATTR_RDONLY
	}
	for _, f := range flags {
		if err = unix.FsconfigSetFlag(fs, f); err != nil {
			return fd, fmt.Errorf("%s: %w", f, err)
		}
	}

	if err = unix.FsconfigCreate(fs); err != nil {
		return fd, err
	}
	mountFD, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, attributes)
	if err != nil {
		return fd, err
	}
	defer unix.Close(mountFD)

	err = unix.MoveMount(mountFD, "", unix.AT_FDCWD, point, unix.MOVE_MOUNT_F_EMPTY_PATH|moveBeneath)
	return fd, err
}
