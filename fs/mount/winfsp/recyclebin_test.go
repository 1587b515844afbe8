package winfsp

import (
	"slices"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// requireNameRefused checks every way to create a name. /Private and /Private/diary must exist.
func (f pathFixture) requireNameRefused(path string) {
	f.t.Helper()
	var c vfs.Caller
	_, _, err := f.create(c, path, 0, vfs.OpenMode{Write: true})
	f.requireKind("create "+path, err, fault.Permission)
	f.requireKind("mkdir "+path, f.mkdir(c, path, 0), fault.Permission)
	f.requireKind("mknod "+path, f.mknod(c, path, meta.Fifo, 0, 0), fault.Permission)
	f.requireKind("symlink "+path, f.symlink(c, "Private", path), fault.Permission)
	f.requireKind("link "+path, f.link("/Private/diary", path), fault.Permission)
	f.requireKind("move a file to "+path, f.rename(c, "/Private/diary", path, 0), fault.Permission)
	f.requireKind("move a directory to "+path, f.rename(c, "/Private", path, 0), fault.Permission)
}

func TestWindowsCannotCreateRecycleBin(t *testing.T) {
	f := newPathFixture(t, true)
	f.must("mkdir", f.mkdir(vfs.Caller{}, "/Private", 0))
	f.writeFile("/Private/diary", "secret")

	for _, path := range []string{"/$RECYCLE.BIN", "/$Recycle.Bin", "/$recycle.bin"} {
		f.requireNameRefused(path)
	}

	f.must("a longer name", f.mkdir(vfs.Caller{}, "/$RECYCLE.BIN.old", 0))
	f.must("the copy of another disk's bin", f.mkdir(vfs.Caller{}, "/Private/$RECYCLE.BIN", 0))
	if got := f.listNames("/"); !slices.Equal(got, []string{"$RECYCLE.BIN.old", "Private"}) {
		t.Errorf("the root has %q", got)
	}
}

func TestExistingRecycleBinKeepsItsFilesAndTakesNoMore(t *testing.T) {
	linux := newPathFixture(t, false)
	for _, dir := range []string{"/Private", "/$Recycle.Bin", "/$Recycle.Bin/S-1"} {
		linux.must("mkdir", linux.mkdir(vfs.Caller{}, dir, 0o755))
	}
	linux.writeFile("/Private/diary", "secret")
	linux.writeFile("/$Recycle.Bin/S-1/$R1", "wanted")
	linux.writeFile("/$Recycle.Bin/S-1/$R2", "unwanted")
	f := pathFixture{newPathFS(t.Context(), linux.fs, true), t}

	for _, path := range []string{"/$RECYCLE.BIN/S-2", "/$RECYCLE.BIN/S-1/$R3", "/$RECYCLE.BIN/S-1/$R1"} {
		f.requireNameRefused(path)
	}

	if got := f.readFile("/$RECYCLE.BIN/S-1/$R1"); got != "wanted" {
		t.Errorf("a file in the bin holds %q", got)
	}
	f.must("move a file out", f.rename(vfs.Caller{}, "/$RECYCLE.BIN/S-1/$R1", "/Private/letter", 0))
	f.must("delete a file", f.unlink("/$RECYCLE.BIN/S-1/$R2"))
	f.must("delete a directory", f.rmdir("/$RECYCLE.BIN/S-1"))
	f.must("delete the bin", f.rmdir("/$RECYCLE.BIN"))
}
