package runner

import (
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// openWatchedInput returns a file that stays empty, and for which wasAccessed tells whether anybody has read it.
func openWatchedInput() (*os.File, error) {
	if !readSetsAccessTime() {
		return nil, errors.ErrUnsupported
	}
	return newEmptyFile()
}

// readSetsAccessTime reports whether this kernel records a read that returns no bytes. An emulated one may not.
var readSetsAccessTime = sync.OnceValue(func() bool {
	f, err := newEmptyFile()
	if err != nil {
		return false
	}
	defer f.Close()

	before, beforeErr := wasAccessed(f)
	_, _ = f.Read(make([]byte, 1)) // the error is io.EOF
	after, afterErr := wasAccessed(f)
	return beforeErr == nil && afterErr == nil && !before && after
})

// newEmptyFile returns a file in memory that cannot grow, and whose access time is 0.
func newEmptyFile() (*os.File, error) {
	fd, err := unix.MemfdCreate("stdin", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "stdin")

	_, err = unix.FcntlInt(f.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_GROW|unix.F_SEAL_WRITE|unix.F_SEAL_SEAL)
	if err == nil {
		err = unix.Futimes(fd, []unix.Timeval{{}, {}})
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// wasAccessed reports whether a file of newEmptyFile has been read.
func wasAccessed(f *os.File) (bool, error) {
	var info unix.Stat_t
	err := unix.Fstat(int(f.Fd()), &info)
	return info.Atim.Sec != 0, err
}
