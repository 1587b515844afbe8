//go:build !race

package peer

import (
	"syscall"
	"unsafe"
)

// rawCall reads or writes a socket that never blocks. It does not tell the scheduler, because the scheduler would wake
// its monitor thread, which then polls every 20 µs. In an idle daemon that costs more than the message.
func rawCall(call, fd uintptr, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
