package guest

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// nameBuffer holds the name of a thread, which ends with a zero.
type nameBuffer [16]byte

// Do calls fn on a thread that is marked as working for a guest. Goroutines that fn starts have no mark.
func Do(fn func() error) error {
	runtime.LockOSThread() // the runtime never clones a new thread from a locked one
	defer runtime.UnlockOSThread()

	var former, mark nameBuffer
	copy(mark[:], threadName)
	if former.prctl(unix.PR_GET_NAME) && mark.prctl(unix.PR_SET_NAME) { // a missing mark must not fail a save
		defer former.prctl(unix.PR_SET_NAME)
	}
	return fn()
}

func (b *nameBuffer) prctl(option uintptr) (ok bool) {
	_, _, errno := unix.RawSyscall(unix.SYS_PRCTL, option, uintptr(unsafe.Pointer(b)), 0)
	return errno == 0
}
