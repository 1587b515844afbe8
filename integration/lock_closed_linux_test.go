package integration

import (
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// A lock of an open file is free as soon as its last close has returned, and not before. HDF5 relies on that.
func TestLocksEndWithTheLastClose(t *testing.T) {
	c := harness.Start(t, 2, harness.Options{})
	lockOFD := func(fd int) error {
		return unix.FcntlFlock(uintptr(fd), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	}
	for name, tryLock := range map[string]func(fd int) error{
		"flock": func(fd int) error { return unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) },
		"ofd":   lockOFD,
		"tested": func(fd int) error {
			lock := unix.Flock_t{Type: unix.F_WRLCK}
			must(t, unix.FcntlFlock(uintptr(fd), unix.F_OFD_GETLK, &lock))
			if lock.Type != unix.F_UNLCK {
				return unix.EAGAIN
			}
			return lockOFD(fd)
		},
	} {
		must(t, os.WriteFile(c.Peer(1).Path(name), nil, 0o644))
		openOn := func(peer int) int {
			fd, err := unix.Open(c.Peer(peer).Path(name), unix.O_RDWR|unix.O_CLOEXEC, 0)
			must(t, err)
			return fd
		}

		func() {
			syscall.ForkLock.RLock() // a child would share the descriptors
			defer syscall.ForkLock.RUnlock()
			holder := openOn(1)
			defer func() { unix.Close(holder) }()
			must(t, tryLock(holder))

			const rounds = 40
			var refused [2]int
			for i := range 2 * rounds {
				next := openOn(1 + (i+1)/2%2)
				lastCopy, err := unix.Dup(holder)
				must(t, err)
				must(t, unix.Close(holder))
				if i < 4 && tryLock(next) != unix.EAGAIN {
					t.Errorf("%s: the lock has ended before the last close", name)
				}

				must(t, unix.Close(lastCopy))
				holder = next
				if err = tryLock(next); err != nil {
					refused[i%2]++
				}
				for err == unix.EAGAIN {
					err = tryLock(next)
				}
				must(t, err)
			}

			if refused != [2]int{} {
				t.Errorf("%s: of %d tries each, %d were refused on the same machine, and %d on the other", name, rounds,
					refused[0], refused[1])
			}
		}()
	}
}
