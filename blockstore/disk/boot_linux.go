package disk

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// BootOf returns the current Boot of the file system that contains dir. It is UnknownBoot before Linux 6.8: older
// kernels may reuse the id of a mount that has ended, and a disk that was unplugged and came back would pass for the
// same mount. A private mount namespace counts as another mount too; that costs a replay.
func BootOf(dir string) Boot { return bootOf(dir, unix.Statx) }

func bootOf(dir string, statx func(dirfd int, path string, flags, mask int, x *unix.Statx_t) error) Boot {
	kernel, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return UnknownBoot
	}
	var x unix.Statx_t
	if err := statx(unix.AT_FDCWD, dir, 0, unix.STATX_MNT_ID_UNIQUE, &x); err != nil {
		return UnknownBoot
	}
	if x.Mask&unix.STATX_MNT_ID_UNIQUE == 0 { // older kernels return a reusable id or none
		return UnknownBoot
	}
	return Boot(fmt.Sprintf("%s mount %d", strings.TrimSpace(string(kernel)), x.Mnt_id))
}
