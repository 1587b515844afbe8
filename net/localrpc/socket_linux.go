package localrpc

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"dfs/net/fault"
)

// socketPathMax is the longest path that the kernel accepts for a unix socket, without the terminating zero.
const socketPathMax = 107

// shortSocketPath returns a name for dir/name that fits into a socket address. The name is valid until done is called.
func shortSocketPath(dir, name string) (short string, done func(), err error) {
	path := filepath.Join(dir, name)
	if len(path) <= socketPathMax {
		return path, func() {}, nil
	}
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil, fault.New("control socket", fault.NotExist, "there is no directory %s", dir)
	}
	if err != nil {
		return "", nil, fault.WrapKind("control socket", fault.Other, err)
	}
	return fmt.Sprintf("/proc/self/fd/%d/%s", fd, name), func() { unix.Close(fd) }, nil
}
