package runner

import (
	"os"

	"golang.org/x/sys/unix"
)

// readBuffered reads from a pipe or a terminal without waiting, also after its deadline. It returns 0 if no bytes wait.
func readBuffered(f *os.File, b []byte) (n int) {
	_ = withFD(f, func(fd int) (err error) { // the descriptor does not block
		n, err = unix.Read(fd, b)
		return err
	})
	return max(n, 0)
}
