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
	var refusal error
	fs := fstest.NewDrive(t, vfs.Options{SetNoWriters: func(_ context.Context, on bool) error {
		if refusal == nil {
			promised = on
		}
		return refusal
	}}).FS
	promise := func() { must(t, fs.PromiseNoWriters(bg, func() bool { return false })) }
	expect := func(want bool, after string) {
		t.Helper()
		if promised != want {
			t.Fatalf("after %s, the promise stands: %v", after, promised)
		}
	}

	promise()
	ino, h := createFile(t, fs, "f")
	expect(false, "a create")
	promise()
	expect(false, "a promise beside a writer")
	must(t, fs.Flush(bg, h))
	fs.Release(h)

	promise()
	_, err := fs.Open(bg, ino, vfs.OpenMode{Read: true})
	must(t, err)
	expect(true, "an open for reading")

	refusal = fault.Timeout
	_, err = fs.Open(bg, ino, readWrite)
	requireKind(t, err, fault.Timeout)
	refusal = nil
	_, err = fs.Open(bg, ino, readWrite)
	must(t, err)
	expect(false, "an open for writing")
}
