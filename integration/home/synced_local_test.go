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
	l *syncedFolder
}

func (l *syncedFolder) openLocal(ctx context.Context) (synced.Tree, error) {
	t, err := realfolder.Local(l.path)(ctx)
	return localTree{t, l}, err
}

func (t localTree) change(call func() error) error {
	t.l.mount.enterKernel()
	if t.l.mount.d.killed.Load() {
		return ErrOff
	}
	return call()
}

func (t localTree) Unlink(p string) error { return t.change(func() error { return t.Tree.Unlink(p) }) }
func (t localTree) Rmdir(p string) error  { return t.change(func() error { return t.Tree.Rmdir(p) }) }

func (t localTree) Rename(from, to string, how synced.RenameMode) error {
	return t.change(func() error { return t.Tree.Rename(from, to, how) })
}

func (t localTree) SetAttrs(p string, perm uint16, mtime int64) error {
	return t.change(func() error { return t.Tree.SetAttrs(p, perm, mtime) })
}

func (t localTree) Create(p string, as synced.FileInfo, replaces string, content io.Reader) error {
	return t.change(func() error {
		err := t.Tree.Create(p, as, replaces, content)
		if err == nil {
			t.l.unsynced.Store(inodeOf(t.l.localPath(p)), int64(0))
		}
		return err
	})
}

// WriteAt is used only to append to the base.
func (t localTree) WriteAt(p string, data []byte, off int64) error {
	return t.change(func() error {
		t.l.unsynced.LoadOrStore(inodeOf(t.l.localPath(p)), off)
		return t.Tree.WriteAt(p, data, off)
	})
}

func (t localTree) Sync(paths []string) (errs []error) {
	for _, p := range paths {
		errs = append(errs, t.change(func() error {
			info, err := t.Stat(p)
			t.l.unsynced.Delete(info.Ino)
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
func (l *syncedFolder) loseUnsynced() {
	defer l.unsynced.Clear()
	l.Must(filepath.WalkDir(l.path, func(p string, e fs.DirEntry, err error) error {
		if size, is := l.unsynced.Load(inodeOf(p)); is && err == nil && !e.IsDir() {
			return os.Truncate(p, size.(int64))
		}
		return err
	}))
}
