package planecmd

import (
	"os"

	"golang.org/x/sys/unix"
)

// isPipeDrained reports whether a pipe is empty and has no writer.
func isPipeDrained(pipe *os.File) bool {
	polled := []unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLIN}}
	_, err := unix.Poll(polled, 0)
	return err == nil && polled[0].Revents == unix.POLLHUP
}
