package winfsp

import (
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// refusesName checks every way to create a name. /Private and /Private/diary must exist.
func (f forest) refusesName(path string) {
	f.t.Helper()
	var c vfs.Caller
	_, _, err := f.create(c, path, 0, vfs.OpenMode{Write: true})
	f.want("create "+path, err, fault.Permission)
	f.want("mkdir "+path, f.mkdir(c, path, 0), fault.Permission)
	f.want("mknod "+path, f.mknod(c, path, meta.Fifo, 0, 0), fault.Permission)
	f.want("symlink "+path, f.symlink(c, "Private", path), fault.Permission)
	f.want("link "+path, f.link("/Private/diary", path), fault.Permission)
	f.want("move a file to "+path, f.rename(c, "/Private/diary", path, 0), fault.Permission)
	f.want("move a directory to "+path, f.rename(c, "/Private", path, 0), fault.Permission)
}

func TestWindowsCannotCreateRecycleBin(t *testing.T) {
	f := newForest(t, true)
	f.ok("mkdir", f.mkdir(vfs.Caller{}, "/Private", 0))
	f.write("/Private/diary", "secret")

	for _, path := range []string{"/$RECYCLE.BIN", "/$Recycle.Bin", "/$recycle.bin"} {
		f.refusesName(path)
	}

	f.ok("a longer name", f.mkdir(vfs.Caller{}, "/$RECYCLE.BIN.old", 0))
	f.ok("the copy of another disk's bin", f.mkdir(vfs.Caller{}, "/Private/$RECYCLE.BIN", 0))
	if got := f.names("/"); !slices.Equal(got, []string{"$RECYCLE.BIN.old", "Private"}) {
		t.Errorf("the root has %q", got)
	}
}

func TestExistingRecycleBinKeepsItsFilesAndTakesNoMore(t *testing.T) {
	linux := newForest(t, false)
	for _, dir := range []string{"/Private", "/$Recycle.Bin", "/$Recycle.Bin/S-1"} {
		linux.ok("mkdir", linux.mkdir(vfs.Caller{}, dir, 0o755))
	}
	linux.write("/Private/diary", "secret")
	linux.write("/$Recycle.Bin/S-1/$R1", "wanted")
	linux.write("/$Recycle.Bin/S-1/$R2", "unwanted")
	f := forest{newPathFS(t.Context(), linux.fs, true), t}

	for _, path := range []string{"/$RECYCLE.BIN/S-2", "/$RECYCLE.BIN/S-1/$R3", "/$RECYCLE.BIN/S-1/$R1"} {
		f.refusesName(path)
	}

	if got := f.read("/$RECYCLE.BIN/S-1/$R1"); got != "wanted" {
		t.Errorf("a file in the bin holds %q", got)
	}
	f.ok("move a file out", f.rename(vfs.Caller{}, "/$RECYCLE.BIN/S-1/$R1", "/Private/letter", 0))
	f.ok("delete a file", f.unlink("/$RECYCLE.BIN/S-1/$R2"))
	f.ok("delete a directory", f.rmdir("/$RECYCLE.BIN/S-1"))
	f.ok("delete the bin", f.rmdir("/$RECYCLE.BIN"))
}
