package clock

import (
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Go reads CLOCK_BOOTTIME only with a system call, which takes seven times as long as time.Now. That clock runs beside
// Go's monotonic clock, except while the machine is suspended. A suspend also moves the wall clock away from the
// monotonic one, and time.Now returns both. So the system call is needed only when these two have moved apart.

// driftMax is how far the wall clock may seem to have moved, because time.Now reads two clocks one after the other.
const driftMax = 20 * time.Microsecond

// bootAnchor is a reading of CLOCK_BOOTTIME, and Go's clocks at the same moment.
type bootAnchor struct {
	boot time.Duration
	at   time.Time
}

var (
	lastAnchor   atomic.Pointer[bootAnchor]
	maxSinceBoot atomic.Int64 // the largest result of sinceBoot
)

// systemBoot returns CLOCK_BOOTTIME at the present time, to within 20 us. Pauses of a virtual machine are added, see
// CountResumes.
func systemBoot(present time.Time) time.Duration {
	now := int64(sinceBoot(present))
	for {
		last := maxSinceBoot.Load()
		if now <= last || maxSinceBoot.CompareAndSwap(last, now) {
			return time.Duration(max(now, last)) + PausedTime()
		}
	}
}

func sinceBoot(now time.Time) time.Duration {
	if a := lastAnchor.Load(); a != nil {
		if boot, ok := a.extrapolate(now.Sub(a.at), time.Duration(now.UnixNano()-a.at.UnixNano())); ok {
			return boot
		}
	}

	var ts unix.Timespec
	// A raw call, because it never blocks. Any other call would wake the runtime's monitor thread in an idle daemon.
	_, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if err != 0 {
		panic("CLOCK_BOOTTIME: " + err.Error()) // Linux has it since 2.6.39
	}

	boot := time.Duration(ts.Nano())
	after := time.Now()
	if hasMonotonic(now) && after.Sub(now) < driftMax && after.Round(0).Sub(now.Round(0)).Abs() < driftMax {
		lastAnchor.Store(&bootAnchor{boot, after}) // the thread was not interrupted between the readings
	}
	return boot
}

// extrapolate returns CLOCK_BOOTTIME when the monotonic clock and the wall clock have advanced by the given times. It
// returns false if they disagree, or if the anchor is older than a second.
func (a *bootAnchor) extrapolate(monotonic, wall time.Duration) (boot time.Duration, ok bool) {
	return a.boot + monotonic, 0 <= monotonic && monotonic < time.Second && (wall-monotonic).Abs() < driftMax
}
