//go:build linux

package home

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"dfs/fs/synced"
	realfolder "dfs/fs/synced/folder"
)

// localTree is a laptop's real folder. Nothing changes in it while the machine sleeps, or after its daemon was killed.
type localTree struct {
	synced.Tree
	folder *syncedFolder
}

func (f *syncedFolder) openLocal(ctx context.Context) (synced.Tree, error) {
	t, err := realfolder.Local(f.path)(ctx)
	return localTree{t, f}, err
}

func (t localTree) runIfAlive(call func() error) error {
	t.folder.mount.enterKernel()
	if t.folder.mount.daemon.killed.Load() {
		return ErrOff
	}
	return call()
}

func (t localTree) Unlink(p string) error {
	return t.runIfAlive(func() error { return t.Tree.Unlink(p) })
}
func (t localTree) Rmdir(p string) error {
	return t.runIfAlive(func() error { return t.Tree.Rmdir(p) })
}

func (t localTree) Rename(from, to string, mode synced.RenameMode) error {
	return t.runIfAlive(func() error { return t.Tree.Rename(from, to, mode) })
}

func (t localTree) SetAttrs(p string, perm uint16, mtime int64) error {
	return t.runIfAlive(func() error { return t.Tree.SetAttrs(p, perm, mtime) })
}

func (t localTree) Create(p string, info synced.FileInfo, replaces string, content io.Reader) error {
	return t.runIfAlive(func() error {
		err := t.Tree.Create(p, info, replaces, content)
		if err == nil {
			t.folder.unsynced.Store(inodeOf(t.folder.localPath(p)), int64(0))
		}
		return err
	})
}

// WriteAt is used only to append to the base.
func (t localTree) WriteAt(p string, data []byte, off int64) error {
	return t.runIfAlive(func() error {
		t.folder.unsynced.LoadOrStore(inodeOf(t.folder.localPath(p)), off)
		return t.Tree.WriteAt(p, data, off)
	})
}

func (t localTree) Sync(paths []string) (errs []error) {
	for _, p := range paths {
		errs = append(errs, t.runIfAlive(func() error {
			info, err := t.Stat(p)
			t.folder.unsynced.Delete(info.Ino)
			return err
		}))
	}
	return errs
}

// inodeOf returns 0 for a name that is missing.
func inodeOf(path string) uint64 {
	var st syscall.Stat_t
	_ = syscall.Lstat(path, &st)
	return st.Ino
}

// loseUnsynced is the effect of a power cut on the folder: all names stay, and bytes only if they were synced.
func (f *syncedFolder) loseUnsynced() {
	defer f.unsynced.Clear()
	f.Must(filepath.WalkDir(f.path, func(p string, e fs.DirEntry, err error) error {
		if size, ok := f.unsynced.Load(inodeOf(p)); ok && err == nil && !e.IsDir() {
			return os.Truncate(p, size.(int64))
		}
		return err
	}))
}
