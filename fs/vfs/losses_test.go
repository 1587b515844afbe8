package vfs_test

import (
	"context"
	"testing"
	"time"

	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// fsyncWithNewHandle syncs a file through a new handle.
func fsyncWithNewHandle(t *testing.T, fs *vfs.FS, ino meta.Ino) error {
	opened, err := fs.Open(bg, ino, readWrite)
	must(t, err)
	defer fs.Release(opened.Handle)
	return fs.Fsync(bg, opened.Handle)
}

func TestDroppedBytesBreakHandlesAndFailTheNextFsync(t *testing.T) {
	for name, drop := range map[string]func(*vfstest.MountPair, meta.Ino, vfs.Handle){
		"lost locks": func(mounts *vfstest.MountPair, _ meta.Ino, h vfs.Handle) {
			must(t, mounts.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
			mounts.A.Locks().RevokeAll()
		},
		"a conflict copy": func(mounts *vfstest.MountPair, ino meta.Ino, _ vfs.Handle) {
			mounts.A.Overtaken(bg, meta.LastKnownFileAttrs{}, []meta.Commit{{Ino: ino}}, true, func() {})
		},
		"refused pages": func(mounts *vfstest.MountPair, _ meta.Ino, h vfs.Handle) {
			_, err := mounts.A.WriteMapped(bg, h, meta.SizeMax, []byte("x"), false)
			requireKind(t, err, fault.TooBig)
		},
		"pages through a failed handle": func(mounts *vfstest.MountPair, ino meta.Ino, h vfs.Handle) {
			must(t, mounts.A.Fsync(bg, h))
			opened, err := mounts.A.Open(bg, ino, readWrite)
			must(t, err)
			must(t, mounts.A.Locks().Lock(bg, opened.Handle, exclusiveLock(1), false, nil))
			mounts.A.Locks().RevokeAll()
			_, err = mounts.A.WriteMapped(bg, opened.Handle, 0, []byte("x"), false)
			requireKind(t, err, fault.Ended)
		},
		"a recall on a full drive": func(mounts *vfstest.MountPair, ino meta.Ino, h vfs.Handle) {
			mounts.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			opened, err := mounts.B.Open(bg, ino, readWrite)
			must(t, err)
			mounts.Blocks.OnWrite = nil
			writeString(t, mounts.B, opened.Handle, 0, "newer")
			must(t, mounts.B.Flush(bg, opened.Handle))
			requireKind(t, mounts.A.Flush(bg, h), fault.Conflict)
		},
	} {
		t.Log(name)
		mounts := vfstest.NewMountPair(t)
		ino, h := createFile(t, mounts.A, "f")
		idle, err := mounts.A.Open(bg, ino, readWrite)
		must(t, err)
		writeString(t, mounts.A, h, 0, "dropped")

		drop(mounts, ino, h)
		requireKind(t, fsyncWithNewHandle(t, mounts.A, ino), fault.Ended)
		must(t, fsyncWithNewHandle(t, mounts.A, ino))

		for _, h := range []vfs.Handle{h, idle.Handle, h, idle.Handle} {
			_, err := mounts.A.Write(bg, h, 0, []byte("x"), false)
			requireKind(t, err, fault.Ended)
			requireKind(t, mounts.A.Fsync(bg, h), fault.Ended)
			requireKind(t, mounts.A.Flush(bg, h), fault.Ended)
		}
	}
}

// The drive is full. The bytes of a closed file wait until the peer stops.
func TestDroppedBytesFailAnFsyncAfterARestart(t *testing.T) {
	for _, runTime := range []time.Duration{time.Second, 10 * time.Minute} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			dir := t.TempDir()
			startFS := func() *vfs.FS {
				j, _, err := journal.Open(dir, d.Meta.Session(), journal.Options{})
				must(t, err)
				return d.NewPlainFS(vfs.Options{Journal: j})
			}

			fs := startFS()
			ino, h := createFile(t, fs, "f")
			d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			writeString(t, fs, h, 0, "dropped")
			requireKind(t, fs.Flush(bg, h), fault.NoSpace)
			fs.Release(h)

			ctx, stop := context.WithTimeout(bg, runTime)
			defer stop()
			must(t, fs.Run(ctx))

			requireKind(t, fsyncWithNewHandle(t, startFS(), ino), fault.Ended)
			must(t, fsyncWithNewHandle(t, startFS(), ino))
		})
	}
}
