package vfs_test

import (
	"context"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

func TestOpenForWritingEndsTheNoWritersPromise(t *testing.T) {
	var promised bool
	var refusalErr error
	fs := fstest.NewDrive(t, vfs.Options{SetNoWriters: func(_ context.Context, on bool) error {
		if refusalErr == nil {
			promised = on
		}
		return refusalErr
	}}).FS
	promiseNoWriters := func() { must(t, fs.PromiseNoWriters(bg, func() bool { return false })) }
	requirePromise := func(want bool, after string) {
		t.Helper()
		if promised != want {
			t.Fatalf("after %s, the promise stands: %v", after, promised)
		}
	}

	promiseNoWriters()
	ino, h := createFile(t, fs, "f")
	requirePromise(false, "a create")
	promiseNoWriters()
	requirePromise(false, "a promise beside a writer")
	must(t, fs.Flush(bg, h))
	fs.Release(h)

	promiseNoWriters()
	_, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
	must(t, err)
	requirePromise(true, "an open for reading")

	refusalErr = fault.Timeout
	_, err = fs.Open(bg, ino, readWrite)
	requireKind(t, err, fault.Timeout)
	refusalErr = nil
	_, err = fs.Open(bg, ino, readWrite)
	must(t, err)
	requirePromise(false, "an open for writing")
}
