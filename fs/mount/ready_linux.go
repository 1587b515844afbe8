package mount

import (
	"errors"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// CheckReady returns nil if this process can mount a drive. Otherwise it returns fault.Unsupported or fault.Permission,
// with a next step.
func CheckReady() error {
	const op, device = "mount", "/dev/fuse"
	const loadAdvice = "modprobe fuse (in a container: start it with --device /dev/fuse --cap-add SYS_ADMIN), " +
		"or --no-mount"

	var st unix.Stat_t
	err := unix.Stat(device, &st)
	switch {
	case errors.Is(err, unix.ENOENT):
		return fault.Advise(fault.New(op, fault.Unsupported, "there is no %s: this system has no FUSE", device),
			loadAdvice)
	case err != nil:
		return fault.Advise(fault.WrapKind(op, fault.Unsupported, err), loadAdvice)
	case st.Mode&unix.S_IFMT != unix.S_IFCHR || unix.Major(st.Rdev) != 10 || unix.Minor(st.Rdev) != 229:
		return fault.Advise(fault.New(op, fault.Unsupported, "%s is not the FUSE device", device), loadAdvice)
	}

	nonRoot := os.Geteuid() != 0
	if nonRoot {
		if _, err := exec.LookPath("fusermount3"); err != nil {
			return fault.Advise(fault.New(op, fault.Unsupported, "only root can mount without fusermount3"),
				"apt-get install fuse3, or --no-mount")
		}
	}

	fd, err := unix.Open(device, unix.O_RDWR|unix.O_CLOEXEC, 0)
	switch {
	case err == nil:
	case nonRoot && errors.Is(err, unix.EACCES): // the setuid helper opens the device with the rights of its user
		return fault.Advise(fault.New(op, fault.Permission, "only root may open %s (mode %04o)", device, st.Mode&0o777),
			"sudo chmod 666 /dev/fuse, or --no-mount")
	default:
		return fault.Advise(fault.New(op, fault.Unsupported, "%s does not open: %v", device, err), loadAdvice)
	}

	unix.Close(fd)
	return nil
}

// TryMount is CheckReady, and then mounts for a moment at point, a directory that it makes and removes. Only that shows
// whether capabilities, seccomp and AppArmor allow a mount.
func TryMount(point string) error {
	if err := CheckReady(); err != nil {
		return err
	}
	if err := Detach(point, true); err != nil { // of a try that was killed
		return err
	}
	if err := MakePoint(point); err != nil {
		return fault.WrapKind("mount", kindOf(err), err)
	}
	defer os.Remove(point)

	fd, err := Attach(point, AttachOptions{Source: "dfs", Subtype: "trial", MaxRead: os.Getpagesize()})
	if err != nil {
		return err
	}
	unix.Close(fd) // first, so that no program waits for an answer
	return unmountTrial(point)
}

// tableTimeout is the time in which the kernel must list its mounts during a trial.
const tableTimeout = 5 * time.Second

// unmountTrial unmounts the trial at point, whose device is closed. For the table of mounts, older gVisors wait for
// ever for an answer of that mount. It must go even then, because every program that reads the table would hang.
func unmountTrial(point string) error {
	listed := make(chan struct{})
	go func() {
		defer close(listed)
		_, _ = Table() // only its return counts
	}()

	select {
	case <-listed:
		return unmount(point, true)
	case <-time.After(tableTimeout):
		return errors.Join(fault.New("mount", fault.Unsupported, "this kernel hangs on a FUSE mount without a daemon"),
			unmount(point, true))
	}
}
