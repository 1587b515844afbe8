// Package vfstest has the rigs and shorthands that the tests of fs/vfs and fs/vfs/locking share.
package vfstest

import (
	"context"
	"errors"
	"os"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

var (
	bg        = context.Background()
	readWrite = vfs.OpenMode{Read: true, Write: true}
)

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// WantKind ends the test unless err is of the kind k.
func WantKind(t *testing.T, err error, k fault.Kind) {
	t.Helper()
	if !errors.Is(err, k) {
		t.Fatalf("%v, want %v", err, k)
	}
}

// Create creates and opens a file in the root.
func Create(t *testing.T, fs *vfs.FS, name string) (meta.Ino, vfs.Handle) {
	t.Helper()
	entry, opened, err := fs.Create(bg, vfs.Caller{}, meta.Root, name, 0o644, readWrite, nil)
	Must(t, err)
	return entry.Inode.Ino, opened.Handle
}

// WriteString writes s through a handle.
func WriteString(t *testing.T, fs *vfs.FS, h vfs.Handle, off int64, s string) {
	t.Helper()
	_, err := fs.Write(bg, h, off, []byte(s), false)
	Must(t, err)
}

// Content returns the first MiB of a file, through a new handle.
func Content(t *testing.T, fs *vfs.FS, ino meta.Ino) string {
	t.Helper()
	opened, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
	Must(t, err)
	defer fs.Release(opened.Handle)
	buf := make([]byte, 1<<20)
	n, err := fs.Read(bg, opened.Handle, 0, buf)
	Must(t, err)
	return string(buf[:n])
}

// Read returns the first 100 bytes of an open file.
func Read(t *testing.T, fs *vfs.FS, h vfs.Handle) string {
	t.Helper()
	buf := make([]byte, 100)
	n, err := fs.Read(bg, h, 0, buf)
	Must(t, err)
	return string(buf[:n])
}

// StartAsync runs fn in a goroutine and returns a channel with its result.
func StartAsync(fn func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	return done
}

// RunInBackground runs fs until the test ends.
func RunInBackground(t *testing.T, fs *vfs.FS) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- fs.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// Exclusive returns an exclusive lock of all bytes.
func Exclusive(owner uint64) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: owner}, PID: 1000 + uint32(owner), Write: true, End: lock.EndOfAll}
}

// Shared returns a shared lock of all bytes.
func Shared(owner uint64) lock.Lock {
	l := Exclusive(owner)
	l.Write = false
	return l
}

// RangeLock returns a lock of this process on the bytes [from, end).
func RangeLock(owner, from, end uint64, write bool) lock.Lock {
	return lock.Lock{Owner: lock.Owner{ID: owner}, PID: uint32(os.Getpid()), From: from, End: end, Write: write}
}
