package fstest

import (
	"math"
	"os/signal"
	"strings"

	"golang.org/x/sys/unix"
)

// callSetlk is setlk NAME read|write|none set|cur|end START LEN. The lock belongs to this process, so it never
// conflicts with another one of it.
func callSetlk(fd int, args []string) (any, error) {
	return nil, setRecordLock(fd, unix.F_SETLK, 0, args)
}

// callOfdlk is ofdlk, a lock of the open file. It has the arguments of setlk and a PID, which must be 0.
func callOfdlk(fd int, args []string) (any, error) {
	return nil, setRecordLock(fd, unix.F_OFD_SETLK, uint32Arg(args, 5), args)
}

// callFlock is flock NAME sh|ex|un[,nb].
func callFlock(fd int, args []string) (any, error) {
	return nil, unix.Flock(fd, sumFlags(flockBits, strings.Split(args[1], ",")))
}

var (
	lockTypes = map[string]int16{"read": unix.F_RDLCK, "write": unix.F_WRLCK, "none": unix.F_UNLCK, "wrong": 77}
	flockBits = map[string]int{
		"sh":    unix.LOCK_SH,
		"ex":    unix.LOCK_EX,
		"un":    unix.LOCK_UN,
		"nb":    unix.LOCK_NB,
		"wrong": 64,
	}
)

func setRecordLock(fd, cmd int, pid uint32, args []string) error {
	return unix.FcntlFlock(uintptr(fd), cmd, &unix.Flock_t{
		Type:   lockTypes[args[1]],
		Whence: int16(whences[args[2]]),
		Start:  intArg(args, 3),
		Len:    intArg(args, 4),
		Pid:    int32(pid),
	})
}

// limitSize keeps this process from extending any file beyond n bytes, until the case ends. It ignores the signal for
// this, which would end the process.
func limitSize(n uint64) error {
	signal.Ignore(unix.SIGXFSZ)
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_FSIZE, &l); err != nil {
		return err
	}
	l.Cur = min(n, l.Max)
	return unix.Setrlimit(unix.RLIMIT_FSIZE, &l)
}

// removeSizeLimit removes the limit of limitSize.
func removeSizeLimit() error { return limitSize(math.MaxUint64) }
