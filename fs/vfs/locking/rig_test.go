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
	bg        = context.Background()
	readWrite = vfs.OpenMode{Read: true, Write: true}
)

// Shorthands.
var (
	must            = vfstest.Must
	createFile      = vfstest.Create
	writeString     = vfstest.WriteString
	readContent     = vfstest.Content
	readHandle      = vfstest.Read
	runInBackground = vfstest.RunInBackground
	startAsync      = vfstest.StartAsync
	requireKind     = vfstest.WantKind
	exclusiveLock   = vfstest.Exclusive
	sharedLock      = vfstest.Shared
	rangeLock       = vfstest.RangeLock
)

func errorOf[T any](_ T, err error) error { return err }

// exclusiveFlock returns an exclusive flock.
func exclusiveFlock(owner uint64) lock.Lock {
	l := exclusiveLock(owner)
	l.Whole = true
	return l
}

func hasNoLocks(mounts *vfstest.MountPair, t *testing.T, ino meta.Ino) bool {
	table := mounts.LockTable(t, ino)
	return table.Empty()
}
