package clock

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Boot reads CLOCK_BOOTTIME. It goes on while the machine is suspended, as the leases of other peers do; Go's
// monotonic clock stops. Pauses of a virtual machine are added, see CountResumes.
func Boot() time.Duration {
	var ts unix.Timespec
	// A raw call, because it never blocks. Any other call would wake the runtime's monitor thread in an idle daemon.
	_, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if err != 0 {
		panic("CLOCK_BOOTTIME: " + err.Error()) // Linux has it since 2.6.39
	}
	return time.Duration(ts.Nano()) + Paused()
}
