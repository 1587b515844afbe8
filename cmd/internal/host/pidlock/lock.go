// Package pidlock has lock files that name the process which holds them.
package pidlock

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
)

// Lock is held by one process at a time and released when that process ends for any reason. The file contains the
// holder's process id.
type Lock struct{ file *os.File }

// Take locks path, and creates the file if necessary. fault.Busy names the holder.
func Take(path string) (*Lock, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, oserr.Wrap("lock", err)
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, fault.New("lock", fault.Busy, "%s is held by process %d", path, readPID(path))
	}
	if err := f.Truncate(0); err == nil {
		_, err = f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
		if err != nil {
			f.Close()
			return nil, fault.WrapKind("lock", fault.Other, err)
		}
	}
	return &Lock{f}, nil
}

// TakeWithin repeats Take until ctx ends. It is for callers that know that the holder is about to end.
func TakeWithin(ctx context.Context, path string) (*Lock, error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		l, err := Take(path)
		if err == nil || !errors.Is(err, fault.Busy) {
			return l, err
		}
		if !clock.Await(ctx, tick.C) {
			return nil, err
		}
	}
}

// File returns the locked file. A program that inherits it has the lock, and passes it to HeldLock.
func (l *Lock) File() *os.File { return l.file }

// HeldLock returns the Lock of such a file.
func HeldLock(f *os.File) *Lock { return &Lock{f} }

// Release releases the lock. The file stays.
func (l *Lock) Release() { l.file.Close() }

// Holder returns the process that holds the lock at path, or 0 if none does.
func Holder(path string) int {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	if err != nil {
		return readPID(path)
	}
	defer f.Close()
	if lockFile(f) == nil {
		return 0 // closing releases it again
	}
	return readPID(path)
}

// HolderToSignal is Holder for callers that send the process a signal. It also finds a holder in a container.
func HolderToSignal(path string) int {
	if pid := Holder(path); pid != 0 {
		return localPID(path, pid)
	}
	return 0
}

func readPID(path string) int {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return 0
	}
	return pid
}
