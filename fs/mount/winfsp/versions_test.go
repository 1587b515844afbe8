package winfsp

import (
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// WinFsp overwrites a file by a truncation through a new handle.
func TestOnlyTheFirstTruncationOfAHandleKeepsAVersion(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	f := forest{newPathFS(t.Context(), d.FS, true), t}
	_, err := d.Meta.Apply(f.ctx, meta.SetTrashRetention{Dir: meta.Root, Keep: 3600})
	f.ok("set the trash", err)
	f.write("/f", "first")
	fh, _, err := f.open("/f", vfs.OpenMode{Write: true})
	f.ok("open", err)
	defer f.release(fh)
	for range 3 {
		f.ok("truncate", f.truncate("/f", fh, 0, false))
		_, err = f.fs.Write(f.ctx, vfs.Handle(fh), 0, []byte("next"), false)
		f.ok("write", err)
		f.ok("sync", f.fs.Fsync(f.ctx, vfs.Handle(fh)))
	}
	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	if trash, err := v.Trash(); trash.Entries != 1 {
		t.Errorf("%d versions (%v)", trash.Entries, err)
	}
}
