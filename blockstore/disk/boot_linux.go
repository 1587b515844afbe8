package disk

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// MountIDOf returns the current MountID of the file system that contains dir. Before Linux 6.8 it is UnknownMount,
// unless dir is on the mount of a trusted MountPin: older kernels may reuse the id of a mount that has ended, and a
// disk that was unplugged and came back would pass for the same mount. A private mount namespace counts as another
// mount too; that costs a replay.
func MountIDOf(dir string) MountID {
	if d := InterceptorOf(dir); d != nil {
		return d.MountID()
	}
	return mountIDOf(dir, trustedPin.Load(), unix.Statx)
}

// KernelBootID returns the random id that the kernel drew at its start, or "" if it is unknown.
func KernelBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

func mountIDOf(
	dir string, pin *MountPin, statx func(dirfd int, path string, flags, mask int, x *unix.Statx_t) error,
) MountID {
	kernel := KernelBootID()
	if kernel == "" {
		return UnknownMount
	}

	var x unix.Statx_t
	if err := statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE|unix.STATX_MNT_ID, &x); err != nil {
		return UnknownMount
	}

	id := MountID(fmt.Sprintf("%s mount %d", kernel, x.Mnt_id))
	switch {
	case x.Mask&unix.STATX_MNT_ID_UNIQUE != 0:
		return id
	case x.Mask&unix.STATX_MNT_ID != 0 && pin != nil && pin.Token != "" && pin.Mount == x.Mnt_id:
		return id + " pin " + MountID(pin.Token)
	}
	return UnknownMount
}

// PinMount keeps the mount that contains dir until release is called. It returns the zero MountPin if dir cannot be
// opened, and before Linux 5.8, which does not tell the id.
func PinMount(dir string) (p MountPin, release func()) {
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return MountPin{}, func() {}
	}
	var x unix.Statx_t
	err = unix.Statx(fd, "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &x)
	if err == nil && x.Mask&unix.STATX_MNT_ID != 0 {
		p = MountPin{Mount: x.Mnt_id, Token: rand.Text()}
	}
	return p, func() { unix.Close(fd) }
}
