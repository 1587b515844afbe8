package vfs_test

import (
	"context"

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
	bytesLock = vfstest.RangeLock
)

func errorOf[T any](_ T, err error) error { return err }
