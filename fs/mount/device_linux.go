package mount

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// AttachOptions are the options of Attach.
type AttachOptions struct {
	Source     string // the source in the table of mounts: the data directory
	Subtype    string // "dfs": the table's type is then fuse.dfs
	AllowOther bool   // other users may use the mount, too; on other systems this is root's default
	ReadOnly   bool   // sets the read-only flags of both the mount and its file system
	MaxRead    int    // bytes of the largest READ
}

// Attach mounts a new FUSE device at point and returns its descriptor, which is close-on-exec. Root uses mount(2);
// other users need the setuid helper fusermount3. The kernel has sent INIT and waits for the reply.
func Attach(point string, opts AttachOptions) (fd int, err error) {
	if os.Geteuid() == 0 {
		return attachAsRoot(point, opts)
	}
	return attachViaHelper(point, opts)
}

func attachAsRoot(point string, o AttachOptions) (int, error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fault.WrapKind("open /dev/fuse", fault.Unsupported, err)
	}

	opts := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,default_permissions,max_read=%d", fd, o.MaxRead)
	if o.AllowOther {
		opts += ",allow_other"
	}
	flags := uintptr(unix.MS_NOSUID | unix.MS_NODEV)
	if o.ReadOnly {
		flags |= unix.MS_RDONLY
	}
	if err := unix.Mount(o.Source, point, "fuse."+o.Subtype, flags, opts); err != nil {
		unix.Close(fd)
		return -1, fault.WrapKind("mount "+point, kindOf(err), err)
	}
	return fd, nil
}

// attachViaHelper follows the protocol of fusermount3. The helper opens the device, mounts it, and sends the descriptor
// back over the socket that _FUSE_COMMFD names.
func attachViaHelper(point string, o AttachOptions) (int, error) {
	bin, err := exec.LookPath("fusermount3")
	if err != nil {
		return -1, fault.New("mount "+point, fault.Unsupported,
			"only root can mount without fusermount3; install fuse3")
	}

	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, fault.WrapKind("mount "+point, fault.Other, err)
	}
	defer unix.Close(pair[0])

	helperEnd := os.NewFile(uintptr(pair[1]), "fusermount3")
	opts := []string{
		"default_permissions", "fsname=" + escapeOption(o.Source), "subtype=" + o.Subtype,
		fmt.Sprintf("max_read=%d", o.MaxRead),
	}
	if o.AllowOther {
		opts = append(opts, "allow_other")
	}
	if o.ReadOnly {
		opts = append(opts, "ro")
	}

	cmd := exec.Command(bin, "-o", strings.Join(opts, ","), "--", point)
	cmd.Env = append(os.Environ(), "_FUSE_COMMFD=3")
	cmd.ExtraFiles = []*os.File{helperEnd}
	out, err := cmd.CombinedOutput()
	helperEnd.Close()
	if err != nil {
		err := fault.New("mount "+point, fault.Permission, "%s", helperFailure(out, err))
		if advice, barred := BlockedByAppArmor(point); barred {
			return -1, fault.Advise(err, "%s", advice)
		}
		return -1, err
	}
	return receiveFD(pair[0])
}

// helperFailure returns why fusermount3 failed: its output, which begins with its name, or else how it ended.
func helperFailure(out []byte, err error) string {
	return cmp.Or(strings.TrimSpace(string(out)), "fusermount3: "+err.Error())
}

func receiveFD(sock int) (int, error) {
	var b [1]byte
	oob := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(sock, b[:], oob, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return -1, fault.WrapKind("receive the device", fault.Other, err)
	}

	msgs, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil || len(msgs) != 1 {
		return -1, fault.New("receive the device", fault.Other, "fusermount3 sent no descriptor")
	}
	fds, err := unix.ParseUnixRights(&msgs[0])
	if err != nil || len(fds) != 1 {
		return -1, fault.New("receive the device", fault.Other, "fusermount3 sent no descriptor")
	}
	return fds[0], nil
}

func escapeOption(s string) string {
	return strings.NewReplacer(`\`, `\\`, `,`, `\,`).Replace(s)
}

// Detach unmounts point. If the mount is busy and force is set, Detach frees the mount point at once; for root it also
// ends the connection. Without force it returns fault.Busy. A point without a mount is no error.
func Detach(point string, force bool) error {
	if entry, err := TopMountAt(point); err != nil || entry == nil {
		return err
	}
	return unmount(point, force)
}

// unmount is Detach for a point that is known to have a mount. It does not read the table of mounts.
func unmount(point string, force bool) error {
	if os.Geteuid() != 0 {
		return detachViaHelper(point, force)
	}
	err := unix.Unmount(point, unix.UMOUNT_NOFOLLOW)
	if errors.Is(err, unix.EBUSY) && force {
		// A forced unmount aborts the connection even if it then finds the mount still busy.
		_ = unix.Unmount(point, unix.UMOUNT_NOFOLLOW|unix.MNT_FORCE)
		err = unix.Unmount(point, unix.UMOUNT_NOFOLLOW|unix.MNT_DETACH)
	}

	// EINVAL means that nothing is mounted there any more.
	if err != nil && !errors.Is(err, unix.EINVAL) {
		return fault.WrapKind("unmount "+point, kindOf(err), err)
	}
	return nil
}

// detachViaHelper is Detach for users other than root. With force the mount point is free at once. The connection ends
// when its last user or this process ends.
func detachViaHelper(point string, force bool) error {
	args := []string{"-u", "--", point}
	if force {
		args = []string{"-u", "-z", "--", point}
	}
	if out, err := exec.Command("fusermount3", args...).CombinedOutput(); err != nil {
		return fault.New("unmount "+point, fault.Busy, "%s", helperFailure(out, err))
	}
	return nil
}

// Abort ends the connection of the FUSE mount at point if that mount is still the one on device. Programs that wait for
// its daemon get an error, and so does every later operation. The mount stays in place. Without root this needs the
// kernel's control file system, which systemd mounts.
func Abort(point, device string) error {
	if entry, err := TopMountAt(point); err != nil || entry == nil || entry.Device != device {
		return err
	}

	err := os.WriteFile(abortFile(device), []byte("1"), 0)
	if err == nil || os.Geteuid() != 0 {
		return fault.WrapKind("abort "+point, fault.Unsupported, err)
	}

	// A forced unmount aborts the connection first. Then it finds the mount busy, because fd is open there.
	fd, err := unix.Open(point, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return fault.WrapKind("abort "+point, kindOf(err), err)
	}
	defer unix.Close(fd)
	if err := unix.Unmount(point, unix.UMOUNT_NOFOLLOW|unix.MNT_FORCE); err != unix.EBUSY {
		return fault.WrapKind("abort "+point, fault.Other, err)
	}
	return nil
}

func abortFile(device string) string {
	_, minor, _ := strings.Cut(device, ":")
	return "/sys/fs/fuse/connections/" + minor + "/abort"
}

// AbortCopies is Abort for a connection that only open files or copies of its mount keep alive. It does nothing if it
// lacks the means. ended reports whether the connection has ended, after which device may belong to another one.
func AbortCopies(device string, ended func() bool) {
	if f, err := os.OpenFile(abortFile(device), os.O_WRONLY, 0); err == nil {
		defer f.Close()
		if !ended() {
			_, _ = f.WriteString("1")
		}
	}

	mounts, _ := Table()
	for _, m := range mounts {
		if m.Device == device && !ended() {
			_ = Abort(m.Point, device)
		}
	}
}

// SetReadahead sets the kernel's read-ahead on device to bytes; only root may do that. The default of 128 KiB means one
// small request in flight.
func SetReadahead(device string, bytes int) error {
	name := "/sys/class/bdi/" + device + "/read_ahead_kb"
	if err := os.WriteFile(name, fmt.Appendf(nil, "%d", bytes>>10), 0o644); err != nil {
		return fault.WrapKind("raise readahead", fault.Unsupported, err)
	}
	return nil
}

func kindOf(err error) fault.Kind {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		return fault.Permission
	case errors.Is(err, unix.ENOENT):
		return fault.NotExist
	case errors.Is(err, unix.ENOTDIR):
		return fault.NotDir
	case errors.Is(err, unix.EBUSY):
		return fault.Busy
	case errors.Is(err, unix.ENODEV):
		return fault.Unsupported
	}
	return fault.Other
}
