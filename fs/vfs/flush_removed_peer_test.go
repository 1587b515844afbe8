package vfs_test

import (
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/cluster"
)

// If the only peer that has the bytes is removed before the commit, they are written to another one, and close and
// fsync succeed.
func TestBytesOnARemovedPeerAreWrittenAgain(t *testing.T) {
	for name, finish := range map[string]func(*vfs.FS, vfs.Handle) error{
		"close":  func(fs *vfs.FS, h vfs.Handle) error { return fs.Flush(bg, h) },
		"fsync":  func(fs *vfs.FS, h vfs.Handle) error { return fs.Fsync(bg, h) },
		"append": func(fs *vfs.FS, h vfs.Handle) error { return fs.Flush(bg, h) },
	} {
		t.Run(name, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			ino, h := createFile(t, d.FS, "f")
			if name == "append" {
				appender, err := d.FS.Open(bg, ino, appendMode)
				must(t, err)
				h = appender.Handle
			}
			writeString(t, d.FS, h, 0, "precious")

			member := d.Blocks.Peer
			d.Blocks.Peer = cluster.PeerID{9}
			writes := 0
			d.Blocks.OnWrite = func([]byte) error {
				writes++
				if writes > 1 {
					d.Blocks.Peer = member
				}
				return nil
			}

			must(t, finish(d.FS, h))
			v, err := d.Meta.At(0)
			must(t, err)
			defer v.Close()
			m, err := v.Extents(ino, 0, meta.SizeMax)
			must(t, err)
			if len(m) != 1 || !slices.Equal(m[0].Location.Peers, []cluster.PeerID{member}) || writes != 2 {
				t.Errorf("after %d writes it lies in %v", writes, m)
			}
			if got := readContent(t, d.FS, ino); got != "precious" {
				t.Errorf("got %q", got)
			}
		})
	}
}
