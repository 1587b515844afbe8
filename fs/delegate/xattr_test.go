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

// defaultACL is a default ACL.
var defaultACL = acl.ACL{{Tag: acl.UserObj, Perm: 7, ID: acl.NoID}, {Tag: acl.User, Perm: 7, ID: 7},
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
	r := newMount(t, dir)
	ctx := t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	own, err := r.fs.Mkdir(ctx, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	must(err)
	_, err = r.fs.Mkdir(ctx, vfs.Caller{}, own.Inode.Ino, "first", 0o755, nil) // reserves inode numbers
	must(err)
	must(r.manager.BeginJournal(ctx, r.log.Session()))
	must(r.manager.WaitLogged(ctx))

	r.log.mu.Lock()
	throughLog := r.log.directOps
	r.log.mu.Unlock()
	r.log.freeze()

	set := func(ino meta.Ino, name string, value []byte) {
		t.Helper()
		must(r.fs.Setxattr(ctx, vfs.Caller{}, ino, meta.SetXattr{Name: name, Value: value}))
	}
	set(own.Inode.Ino, meta.DefaultACL, defaultACL.Append(nil))
	f, o, err := r.fs.Create(ctx, vfs.Caller{Umask: 0o77}, own.Inode.Ino, "f", 0o664, vfs.OpenMode{Write: true}, nil)
	must(err)
	if f.Inode.Mode != 0o660 {
		t.Errorf("created with mode %o", f.Inode.Mode)
	}

	set(f.Inode.Ino, "user.a", []byte("1"))
	set(f.Inode.Ino, "user.b", []byte("2"))
	must(r.fs.Removexattr(ctx, f.Inode.Ino, "user.b"))
	must(r.fs.Flush(ctx, o.Handle))
	r.fs.Release(o.Handle)
	want := xattrsOf(t, r.fs, f.Inode.Ino)
	if len(want) != 2 {
		t.Errorf("attributes %q", want)
	}

	r.log.mu.Lock()
	if r.log.directOps != throughLog {
		t.Errorf("%d ops went to the log without a batch", r.log.directOps-throughLog)
	}
	r.log.dead = true // with all ops that were not sent
	r.log.mu.Unlock()

	left := r.readLeftovers(dir)
	next := r.startSuccessor("")
	replayJournal(t, next, left)
	if got := xattrsOf(t, next.fs, f.Inode.Ino); !slices.Equal(got, want) {
		t.Errorf("after the crash %q, before %q", got, want)
	}
	if a, err := next.fs.Getattr(ctx, f.Inode.Ino); err != nil || a.Inode.Mode != 0o660 {
		t.Errorf("after the crash: mode %o, %v", a.Inode.Mode, err)
	}
	r.log.setPaused(false) // the log ignores later batches of the dead daemon, because of their numbers
}

// A caller may reuse the buffer of a value after the call, though the op is still queued. A FUSE server uses its
// buffers for the next request.
func TestSetxattrCopiesItsValue(t *testing.T) {
	r := newMount(t, "")
	ctx := t.Context()
	own, err := r.fs.Mkdir(ctx, vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		t.Fatal(err)
	}
	value := []byte("blue")
	if err := r.fs.Setxattr(ctx, vfs.Caller{}, own.Inode.Ino, meta.SetXattr{Name: "user.a", Value: value}); err != nil {
		t.Fatal(err)
	}

	copy(value, "next")
	if err := r.manager.WaitLogged(ctx); err != nil {
		t.Fatal(err)
	}
	if got, err := r.fs.Getxattr(ctx, own.Inode.Ino, "user.a"); err != nil || string(got) != "blue" {
		t.Errorf("%q, %v", got, err)
	}
}

// The queue is bounded in bytes, too.
func TestQueueIsBoundedInBytes(t *testing.T) {
	r := newMount(t, "")
	own, err := r.fs.Mkdir(t.Context(), vfs.Caller{}, meta.Root, "own", 0o755, nil)
	if err != nil {
		t.Fatal(err)
	}

	r.log.freeze()
	defer r.log.setPaused(false)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	op := meta.SetXattr{Name: "user.a", Value: make([]byte, meta.XattrValueMax)}
	for err == nil {
		err = r.fs.Setxattr(ctx, vfs.Caller{}, own.Inode.Ino, op)
	}

	if n := r.manager.Status().Queue; n == 0 || n > 260 {
		t.Errorf("%d ops of 64 KiB are queued", n)
	}
}
