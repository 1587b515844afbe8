package peer

import (
	"io"
	"net"
	"os"
	"syscall"
)

const canWriteNow = true

// writeNow writes as much as the system accepts without waiting.
func writeNow(raw syscall.RawConn, p []byte) (n int, err error) {
	var werr error
	err = raw.Write(func(fd uintptr) bool {
		n, werr = rawCall(syscall.SYS_WRITE, fd, p)
		return true
	})
	if err != nil {
		return 0, err
	}
	if werr == syscall.EAGAIN || werr == syscall.EINTR {
		return 0, nil
	}
	return max(n, 0), werr
}

// readRaw is c.Read, with raw system calls. raw belongs to c.
func readRaw(c net.Conn, raw syscall.RawConn, p []byte) (int, error) {
	var got struct {
		n   int
		err error
	}
	err := raw.Read(func(fd uintptr) bool {
		for got.err = syscall.EINTR; got.err == syscall.EINTR; {
			got.n, got.err = rawCall(syscall.SYS_READ, fd, p)
		}
		return got.err != syscall.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case got.err != nil:
		return 0, &net.OpError{
			Op:     "read",
			Net:    c.LocalAddr().Network(),
			Source: c.LocalAddr(),
			Addr:   c.RemoteAddr(),
			Err:    os.NewSyscallError("read", got.err),
		}
	case got.n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return got.n, nil
}
