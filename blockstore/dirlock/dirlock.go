// Package dirlock keeps a second process, or a second opening in the same one, out of a data directory.
//
// The operating system holds the lock, on a file called LOCK, and frees it however the process ends. There is never a
// stale lock to clear away.
package dirlock

import (
	"errors"
	"os"
	"path/filepath"

	"dfs/net/fault"
)

// Lock is a held lock. The zero value is none.
type Lock struct{ file *os.File }

// Acquire locks dir, which must exist. It does not wait: it returns fault.Busy when the lock is held already.
func Acquire(dir string) (*Lock, error) {
	f, err := os.OpenFile(filepath.Join(dir, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fault.Wrap("lock directory", err)
	}
	return lockOrClose(f, true)
}

// Release gives the lock back. Releasing twice is no error.
func (l *Lock) Release() error {
	if l == nil || l.file == nil {
		return nil
	}
	f := l.file
	l.file = nil
	return fault.Wrap("unlock directory", errors.Join(unlock(f), f.Close()))
}

// Share takes a reader's lock on an existing lock file, and changes nothing. Until it is released, Acquire fails. Share
// does not wait: it returns fault.Busy when Acquire has the lock.
func Share(path string) (*Lock, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fault.Wrap("lock directory", err)
	}
	return lockOrClose(f, false)
}

// lockOrClose locks f, or closes it.
func lockOrClose(f *os.File, exclusive bool) (*Lock, error) {
	busy, err := lock(f, exclusive)
	if err != nil {
		f.Close()
		if busy {
			return nil, fault.New("lock directory", fault.Busy, "%s is open already", filepath.Dir(f.Name()))
		}
		return nil, fault.Wrap("lock directory", err)
	}
	return &Lock{f}, nil
}
