//go:build linux

package home

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"

	"dfs/cluster/admin"
	"dfs/fs/meta"
	"dfs/fs/synced"
	"dfs/net/fault"
)

// syncedDir is the folder of the drive that all laptops sync.
const syncedDir = "/documents"

// driveTree makes the system calls of folder.Drive on a Mount. It knows only files and directories.
type driveTree struct {
	mount        Mount
	era          string
	beforeRename func() // is called before each rename
	clones       *atomic.Int64
}

var _ synced.Tree = driveTree{}

func (f *syncedFolder) openDrive(ctx context.Context) (synced.Tree, error) {
	status, err := f.mount.daemon.machine.Status()
	if err == nil && !status.Self.Ready {
		err = errors.New(status.Self.Reason)
	}
	era := synced.Era(status.Cluster.ID, status.Cluster.Epoch, status.Cluster.Losses)
	return driveTree{Mount{ctx, f.mount.daemon}, era, func() { f.announceEditing(f.machine) }, &f.clones}, err
}

func (driveTree) Denied(string) (uint16, error) { return 0, nil } // these files have no ACLs

func syncedPath(p string) string { return path.Join(syncedDir, p) }

// treeError translates the errors that synced.Tree defines.
func treeError(err error) error {
	switch {
	case errors.Is(err, fault.NotExist), errors.Is(err, fault.NotDir):
		return fs.ErrNotExist
	case errors.Is(err, fault.Exist), errors.Is(err, fault.NotEmpty):
		return fs.ErrExist
	}
	return err
}

func (t driveTree) Era() string           { return t.era }
func (t driveTree) Close() error          { return nil }
func (t driveTree) Unlink(p string) error { return treeError(t.mount.Unlink(syncedPath(p))) }
func (t driveTree) Rmdir(p string) error  { return treeError(t.mount.Rmdir(syncedPath(p))) }

func (t driveTree) Stat(p string) (synced.FileInfo, error) {
	st, err := t.mount.Stat(syncedPath(p))
	if err != nil {
		return synced.FileInfo{Kind: synced.Unknown}, treeError(err)
	}

	info := synced.FileInfo{
		Kind:  synced.File,
		Ino:   uint64(st.Ino),
		Size:  st.Size,
		Perm:  uint16(st.Mode & 0o777),
		Mtime: int64(st.Mtime),
		Ctime: int64(st.Ctime),
	}
	if st.Type == meta.Dir {
		info.Kind = synced.Dir
	}
	return info, nil
}

func (t driveTree) List(dir string) (map[string]synced.FileInfo, error) {
	names, err := t.mount.List(syncedPath(dir))
	if err != nil {
		return nil, treeError(err)
	}
	entries := map[string]synced.FileInfo{}
	for _, name := range names {
		entries[name], _ = t.Stat(path.Join(dir, name))
	}
	return entries, nil
}

func (t driveTree) Read(p string, use func(io.Reader) error) error {
	data, err := t.mount.ReadFile(syncedPath(p))
	if err != nil {
		return treeError(err)
	}
	return use(bytes.NewReader(data))
}

func (driveTree) SharedFolders() ([]string, error) { return nil, nil }
func (driveTree) Free() (int64, error)             { return 0, errors.ErrUnsupported }

func (t driveTree) Versions(paths []string) (versions []uint64) {
	answers, _ := t.queryWriters(paths)
	for _, a := range answers {
		versions = append(versions, a.Written)
	}
	return versions
}

func (t driveTree) queryWriters(paths []string) ([]admin.Writing, error) {
	var fullPaths []string
	for _, p := range paths {
		fullPaths = append(fullPaths, syncedPath(p))
	}
	t.mount.enterKernel()
	return t.mount.daemon.node.Writers(t.mount.ctx, fullPaths)
}

func (t driveTree) Writers(paths []string) []error {
	answers, err := t.queryWriters(paths)
	errs := slices.Repeat([]error{err}, len(paths))
	for i, a := range answers {
		switch a.State {
		case admin.WriterNone:
		case admin.WriterOpen:
			errs[i] = synced.ErrWriter
		case admin.WriterAbsent:
			errs[i] = fs.ErrNotExist
		default:
			errs[i] = errors.New(a.Reason)
		}
	}
	return errs
}

func (t driveTree) Create(p string, info synced.FileInfo, _ string, content io.Reader) error {
	if info.Kind == synced.Dir {
		return treeError(t.mount.Mkdir(syncedPath(p)))
	}
	return treeError(t.mount.Create(syncedPath(p), func(f File) error {
		data, err := io.ReadAll(content)
		return cmp.Or(err, f.WriteAt(data, 0), t.SetAttrs(p, info.Perm, info.Mtime))
	}))
}

func (t driveTree) CloneSource(p, draft string) synced.ContentID {
	t.mount.enterKernel()
	source, err := t.mount.daemon.node.CloneSource(t.mount.ctx, syncedPath(p), syncedPath(draft))
	status, statusErr := t.mount.daemon.machine.Status()
	if err != nil || statusErr != nil || source.Written == 0 {
		return synced.ContentID{}
	}
	era := synced.Era(status.Cluster.ID, status.Cluster.Epoch, status.Cluster.Losses)
	return synced.ContentID{Era: era, Ino: source.Ino, Version: source.Written}
}

func (t driveTree) CreateInParts(p string, info synced.FileInfo, replaces string, fill func(synced.Draft) error) error {
	return treeError(t.mount.Create(syncedPath(p), func(f File) error {
		return cmp.Or(fill(driveDraft{f, syncedPath(replaces), t.clones}), t.SetAttrs(p, info.Perm, info.Mtime))
	}))
}

type driveDraft struct {
	file     File
	replaces string
	clones   *atomic.Int64
}

func (d driveDraft) WriteAt(data []byte, off int64) (int, error) {
	return len(data), d.file.WriteAt(data, int(off))
}

func (d driveDraft) Sync() error { return d.file.Sync() }

func (d driveDraft) Clone(ino uint64, off, bytes int64) error {
	m := d.file.mount
	defer m.daemon.attrs.drop(d.file.ino)
	return m.Open(d.replaces, func(old File) error {
		if uint64(old.ino) != ino {
			return errors.New("it is another file")
		}
		for end := off + bytes; off < end; {
			n, err := m.enterKernel().fs.CopyRange(m.ctx, old.handle, off, d.file.handle, off, end-off, false)
			if n == 0 || err != nil {
				return cmp.Or(err, io.ErrUnexpectedEOF)
			}
			off += n
		}
		d.clones.Add(1)
		m.daemon.machine.home.Logf("    %s: sync has cloned %s", m.daemon.machine, d.replaces)
		return nil
	})
}

func (t driveTree) WriteAt(p string, data []byte, off int64) error {
	return treeError(t.mount.Edit(syncedPath(p), func(f File) error { return f.WriteAt(data, int(off)) }))
}

func (t driveTree) SetAttrs(p string, perm uint16, mtime int64) error {
	attrs := meta.SetAttr{Mask: meta.SetMode | meta.SetMtime, Mode: uint32(perm), Mtime: meta.Time(mtime)}
	return treeError(t.mount.setattr(syncedPath(p), attrs))
}

func (t driveTree) Sync(paths []string) []error {
	errs := make([]error, len(paths))
	synced.InParallel(len(paths), len(paths), func(i int) {
		info, err := t.Stat(paths[i])
		switch info.Kind {
		case synced.Dir:
			err = t.mount.SyncDir(syncedPath(paths[i]))
		case synced.File:
			err = t.mount.Open(syncedPath(paths[i]), File.Sync)
		}
		errs[i] = treeError(err)
	})
	return errs
}

func (t driveTree) Rename(from, to string, mode synced.RenameMode) error {
	t.beforeRename()
	defer t.mount.daemon.attrs.dropAll() // a kernel knows that the ctimes have moved
	err := t.mount.Rename(syncedPath(from), syncedPath(to), uint32(mode))
	t.mount.daemon.machine.home.Logf("    %s: sync renames %s to %s: %v", t.mount.daemon.machine, from, to, err)
	return treeError(err)
}
