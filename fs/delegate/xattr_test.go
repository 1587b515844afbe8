package delegate_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/fs/acl"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// sampleDefaultACL gives user 7 all rights.
var sampleDefaultACL = acl.ACL{{Tag: acl.UserObj, Perm: 7, ID: acl.NoID}, {Tag: acl.User, Perm: 7, ID: 7},
	{Tag: acl.GroupObj, Perm: 5, ID: acl.NoID}, {Tag: acl.Mask, Perm: 7, ID: acl.NoID},
	{Tag: acl.Other, Perm: 0, ID: acl.NoID}}

// xattrsOf lists the extended attributes of an inode.
func xattrsOf(t *testing.T, fs *vfs.FS, ino meta.Ino) (all []string) {
	t.Helper()
	names, err := fs.Listxattr(t.Context(), vfs.Caller{}, ino)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		value, err := fs.Getxattr(t.Context(), ino, name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, fmt.Sprintf("%s=%x", name, value))
	}
	return all
}

// Extended attributes are set and ACLs are inherited here, like all other changes, and a crash of the daemon loses none
// of them.
func TestXattrsAreQueuedAndSurviveACrash(t *testing.T) {
	dir := t.TempDir()
	mount := newMount(t, dir)
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	ownDir, err := mount.fs.Mkdir(ctx, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	must(err)
	_, err = mount.fs.Mkdir(ctx, vfs.Caller{}, ownDir.Inode.Ino, "first", 0o755, nil) // reserves inode numbers
	must(err)
	must(mount.manager.BeginJournal(ctx, mount.log.Session()))
	must(mount.manager.WaitLogged(ctx))

	mount.log.mu.Lock()
	directOps := mount.log.directOps
	mount.log.mu.Unlock()
	mount.log.freeze()

	setXattr := func(ino meta.Ino, name string, value []byte) {
		t.Helper()
		must(mount.fs.Setxattr(ctx, vfs.Caller{}, ino, meta.SetXattr{Name: name, Value: value}))
	}
	setXattr(ownDir.Inode.Ino, meta.DefaultACL, sampleDefaultACL.Append(nil))
	file, opened, err := mount.fs.Create(ctx, vfs.Caller{Umask: 0o77}, ownDir.Inode.Ino, "f", 0o664,
		vfs.OpenMode{Write: true}, nil)
	must(err)
	if file.Inode.Mode != 0o660 {
		t.Errorf("created with mode %o", file.Inode.Mode)
	}

	setXattr(file.Inode.Ino, "user.a", []byte("1"))
	setXattr(file.Inode.Ino, "user.b", []byte("2"))
	must(mount.fs.Removexattr(ctx, file.Inode.Ino, "user.b"))
	must(mount.fs.Flush(ctx, opened.Handle))
	mount.fs.Release(opened.Handle)
	want := xattrsOf(t, mount.fs, file.Inode.Ino)
	if len(want) != 2 {
		t.Errorf("attributes %q", want)
	}

	mount.log.mu.Lock()
	if mount.log.directOps != directOps {
		t.Errorf("%d ops went to the log without a batch", mount.log.directOps-directOps)
	}
	mount.log.dead = true // with all ops that were not sent
	mount.log.mu.Unlock()

	leftovers := mount.readLeftovers(dir)
	successor := mount.startSuccessor("")
	replayJournal(t, successor, leftovers)
	if got := xattrsOf(t, successor.fs, file.Inode.Ino); !slices.Equal(got, want) {
		t.Errorf("after the crash %q, before %q", got, want)
	}
	if attr, err := successor.fs.Getattr(ctx, file.Inode.Ino); err != nil || attr.Inode.Mode != 0o660 {
		t.Errorf("after the crash: mode %o, %v", attr.Inode.Mode, err)
	}
	mount.log.setPaused(false) // the log ignores later batches of the dead daemon, because of their numbers
}

// A caller may reuse the buffer of a value after the call, though the op is still queued. A FUSE server uses its
// buffers for the next request.
func TestSetxattrCopiesItsValue(t *testing.T) {
	mount := newMount(t, "")
	ctx := t.Context()
	ownDir, err := mount.fs.Mkdir(ctx, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		t.Fatal(err)
	}
	value := []byte("blue")
	if err := mount.fs.Setxattr(ctx, vfs.Caller{}, ownDir.Inode.Ino,
		meta.SetXattr{Name: "user.a", Value: value}); err != nil {
		t.Fatal(err)
	}

	copy(value, "next")
	if err := mount.manager.WaitLogged(ctx); err != nil {
		t.Fatal(err)
	}
	if got, err := mount.fs.Getxattr(ctx, ownDir.Inode.Ino, "user.a"); err != nil || string(got) != "blue" {
		t.Errorf("%q, %v", got, err)
	}
}

// The queue is bounded in bytes, too.
func TestQueueIsBoundedInBytes(t *testing.T) {
	mount := newMount(t, "")
	ownDir, err := mount.fs.Mkdir(t.Context(), vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		t.Fatal(err)
	}

	mount.log.freeze()
	defer mount.log.setPaused(false)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	op := meta.SetXattr{Name: "user.a", Value: make([]byte, meta.XattrValueMax)}
	for err == nil {
		err = mount.fs.Setxattr(ctx, vfs.Caller{}, ownDir.Inode.Ino, op)
	}

	if n := mount.manager.Status().Queue; n == 0 || n > 260 {
		t.Errorf("%d ops of 64 KiB are queued", n)
	}
}
