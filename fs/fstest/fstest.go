// Package fstest tests that a mounted drive behaves as a file system must.
//
// Run tests the effects of calls on bytes and names. It needs only a small interface, which a vfs.FS in this process
// (Paths) and a directory (Dir) both implement.
//
// The conformance cases in cases/*.txt test system call by system call, and errno by errno, against POSIX.1-2024 and
// the Linux manual; script.go describes their language. RunCore runs them on a vfs.FS. RunDir runs them on a directory:
// on a mount, or on ext4, which checks the cases themselves. A case that does not hold at some place names the place
// and the reason.
//
// Blocks is a data plane in memory.
package fstest

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"dfs/net/fault"
)

// Tree is a file system from the view of programs. Paths are relative to its root, with slashes; "" is the root. KindOf
// returns the kind of every error.
type Tree interface {
	Open(path string, flags Flags) (File, error)
	Mkdir(path string) error
	Symlink(target, path string) error
	Readlink(path string) (string, error)
	Link(old, path string) error
	Remove(path string) error // removes the name of a file
	Rmdir(path string) error
	Rename(old, path string) error
	Truncate(path string, size int64) error
	Chmod(path string, perm uint32) error
	Chtimes(path string, mtime int64) error // nanoseconds since 1970
	Stat(path string) (Stat, error)         // does not follow a symbolic link
	List(path string) ([]string, error)     // in any order
}

// File is one open file.
type File interface {
	io.ReaderAt
	WriteAt(p []byte, off int64) (int, error)
	Append(p []byte) error // only for a file opened with Flags.Append
	Truncate(size int64) error
	Stat() (Stat, error)
	Sync() error
	Close() error
}

// Flags are the flags of an open.
type Flags struct{ Read, Write, Create, Excl, Trunc, Append bool }

// Usual combinations of flags.
var (
	ReadOnly         = Flags{Read: true}
	ReadWrite        = Flags{Read: true, Write: true}
	CreateOrTruncate = Flags{Read: true, Write: true, Create: true, Trunc: true}
	CreateOrAppend   = Flags{Write: true, Create: true, Append: true}
)

// Stat contains the attributes that the tests compare.
type Stat struct {
	Ino    uint64
	Dir    bool
	Link   bool // symbolic
	Perm   uint32
	Nlink  uint32
	Size   int64
	Blocks uint64
	Mtime  int64
}

// Case is one test of a promise.
type Case struct {
	Name string
	Test func(t *testing.T, fs Tree)
}

// Run runs all tests, each on a new file system from open.
func Run(t *testing.T, open func(t *testing.T) Tree) {
	for _, group := range [][]Case{fileCases, nameCases, modelCases} {
		for _, c := range group {
			t.Run(c.Name, func(t *testing.T) { c.Test(t, open(t)) })
		}
	}
}

// errnoKinds maps errors of the operating system to kinds.
var errnoKinds = map[syscall.Errno]fault.Kind{
	syscall.ENOENT: fault.NotExist, syscall.EEXIST: fault.Exist, syscall.ENOTDIR: fault.NotDir,
	syscall.EISDIR: fault.IsDir, syscall.ENOTEMPTY: fault.NotEmpty, syscall.ENAMETOOLONG: fault.NameTooLong,
	syscall.EINVAL: fault.Invalid, syscall.EPERM: fault.Permission, syscall.EACCES: fault.Permission,
	syscall.EIO: fault.Other, syscall.ENOSPC: fault.NoSpace, syscall.ESTALE: fault.Stale, syscall.EFBIG: fault.TooBig,
}

// KindOf returns the kind of an error from any Tree.
func KindOf(err error) fault.Kind {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errnoKinds[errno]
	}
	return fault.KindOf(err)
}

// requireKind fails the test unless err is of one of the kinds k.
func requireKind(t *testing.T, what string, err error, k ...fault.Kind) {
	t.Helper()
	if err == nil {
		t.Fatalf("%s: no error, want %v", what, k)
	}
	for _, k := range k {
		if KindOf(err) == k {
			return
		}
	}
	t.Fatalf("%s: %v, want %v", what, err, k)
}

// must fails the test on an error.
func must(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}
