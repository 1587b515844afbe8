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
	o, err := fs.Open(bg, ino, readWrite)
	must(t, err)
	defer fs.Release(o.Handle)
	return fs.Fsync(bg, o.Handle)
}

func TestDroppedBytesBreakHandlesAndFailTheNextFsync(t *testing.T) {
	for name, drop := range map[string]func(*vfstest.MountPair, meta.Ino, vfs.Handle){
		"lost locks": func(m *vfstest.MountPair, _ meta.Ino, h vfs.Handle) {
			must(t, m.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
			m.A.Locks().RevokeAll()
		},
		"a conflict copy": func(m *vfstest.MountPair, ino meta.Ino, _ vfs.Handle) {
			m.A.Overtaken(bg, meta.LastKnownFileAttrs{}, []meta.Commit{{Ino: ino}}, true, func() {})
		},
		"refused pages": func(m *vfstest.MountPair, _ meta.Ino, h vfs.Handle) {
			_, err := m.A.WriteMapped(bg, h, meta.SizeMax, []byte("x"), false)
			requireKind(t, err, fault.TooBig)
		},
		"pages through a failed handle": func(m *vfstest.MountPair, ino meta.Ino, h vfs.Handle) {
			must(t, m.A.Fsync(bg, h))
			o, err := m.A.Open(bg, ino, readWrite)
			must(t, err)
			must(t, m.A.Locks().Lock(bg, o.Handle, exclusiveLock(1), false, nil))
			m.A.Locks().RevokeAll()
			_, err = m.A.WriteMapped(bg, o.Handle, 0, []byte("x"), false)
			requireKind(t, err, fault.Ended)
		},
		"a recall on a full drive": func(m *vfstest.MountPair, ino meta.Ino, h vfs.Handle) {
			m.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			o, err := m.B.Open(bg, ino, readWrite)
			must(t, err)
			m.Blocks.OnWrite = nil
			writeString(t, m.B, o.Handle, 0, "newer")
			must(t, m.B.Flush(bg, o.Handle))
			requireKind(t, m.A.Flush(bg, h), fault.Conflict)
		},
	} {
		t.Log(name)
		m := vfstest.NewMountPair(t)
		ino, h := createFile(t, m.A, "f")
		idle, err := m.A.Open(bg, ino, readWrite)
		must(t, err)
		writeString(t, m.A, h, 0, "dropped")

		drop(m, ino, h)
		requireKind(t, fsyncWithNewHandle(t, m.A, ino), fault.Ended)
		must(t, fsyncWithNewHandle(t, m.A, ino))

		for _, h := range []vfs.Handle{h, idle.Handle, h, idle.Handle} {
			_, err := m.A.Write(bg, h, 0, []byte("x"), false)
			requireKind(t, err, fault.Ended)
			requireKind(t, m.A.Fsync(bg, h), fault.Ended)
			requireKind(t, m.A.Flush(bg, h), fault.Ended)
		}
	}
}

// The drive is full. The bytes of a closed file wait until the peer stops.
func TestDroppedBytesFailAnFsyncAfterARestart(t *testing.T) {
	for _, runs := range []time.Duration{time.Second, 10 * time.Minute} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			dir := t.TempDir()
			start := func() *vfs.FS {
				j, _, err := journal.Open(dir, d.Meta.Session(), journal.Options{})
				must(t, err)
				return d.Bare(vfs.Options{Journal: j})
			}

			fs := start()
			ino, h := createFile(t, fs, "f")
			d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			writeString(t, fs, h, 0, "dropped")
			requireKind(t, fs.Flush(bg, h), fault.NoSpace)
			fs.Release(h)

			ctx, stop := context.WithTimeout(bg, runs)
			defer stop()
			must(t, fs.Run(ctx))

			requireKind(t, fsyncWithNewHandle(t, start(), ino), fault.Ended)
			must(t, fsyncWithNewHandle(t, start(), ino))
		})
	}
}
