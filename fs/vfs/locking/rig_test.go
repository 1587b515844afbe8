package locking_test

import (
	"context"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
)

var (
	bg     = context.Background()
	update = vfs.OpenMode{Read: true, Write: true}
)

// Shorthands.
var (
	must      = vfstest.Must
	create    = vfstest.Create
	put       = vfstest.WriteString
	content   = vfstest.Content
	read      = vfstest.Read
	running   = vfstest.RunInBackground
	begin     = vfstest.Begin
	isKind    = vfstest.WantKind
	excl      = vfstest.Exclusive
	shar      = vfstest.Shared
	bytesLock = vfstest.RangeLock
)

func errorOf[T any](_ T, err error) error { return err }

// flock returns an exclusive flock.
func flock(owner uint64) lock.Lock {
	l := excl(owner)
	l.Whole = true
	return l
}

func emptyTable(m *vfstest.MountPair, t *testing.T, ino meta.Ino) bool {
	tab := m.LockTable(t, ino)
	return tab.Empty()
}
