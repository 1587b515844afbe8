package planecmd

import (
	"os"

	"golang.org/x/sys/unix"
)

// stateOfPipe is stateOfInput for a pipe or a socket.
func stateOfPipe(pipe *os.File) inputState {
	// The end comes first, because a writer may add bytes and leave between the two calls.
	polled := []unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLRDHUP}}
	_, pollErr := unix.Poll(polled, 0)
	hasNoWriter := pollErr == nil && polled[0].Revents&(unix.POLLHUP|unix.POLLRDHUP) != 0

	size, err := unix.IoctlGetUint32(int(pipe.Fd()), unix.TIOCINQ)
	switch {
	case err == nil && size > 0:
		return inputUnread
	case err == nil && hasNoWriter:
		return inputEmpty
	}
	return inputUnknown
}
