//go:build race

package peer

import "syscall"

// rawCall makes the ordinary system call, because only that tells the race detector that a write precedes its read.
func rawCall(call, fd uintptr, p []byte) (int, error) {
	if call == syscall.SYS_READ {
		return syscall.Read(int(fd), p)
	}
	return syscall.Write(int(fd), p)
}
