package vfs_test

import (
	"context"

	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
)

var (
	bg         = context.Background()
	readWrite  = vfs.OpenMode{Read: true, Write: true}
	appendMode = vfs.OpenMode{Read: true, Write: true, Append: true}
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
	rangeLock       = vfstest.RangeLock
)

func errorOf[T any](_ T, err error) error { return err }
