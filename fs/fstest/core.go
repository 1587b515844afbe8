package fstest

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// RunCore runs the conformance cases on fs, in this process. It omits cases with calls that only a kernel has, and
// those with an exception for place "core".
func RunCore(t *testing.T, fs *vfs.FS) {
	for i, s := range mustLoadScripts(t) {
		dir := fmt.Sprint("case", i)
		runner := &scriptRunner{systemCalls: vfsCalls{vfsTree{fs}, dir}}
		if !s.appliesTo("core") || runner.unsupportedVerb(s) != "" ||
			slices.ContainsFunc(s.steps, func(st scriptStep) bool { return st.credentials != nil }) {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			must(t, "mkdir", vfsTree{fs}.Mkdir(dir))
			if err := runner.runScript(s); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// vfsCalls makes the calls on a vfs.FS. It behaves like a kernel that caches nothing and permits everything. It does
// not follow symbolic links.
type vfsCalls struct {
	vfsTree
	dir string // directory at which paths begin
}

var _ systemCalls = vfsCalls{}

func (c vfsCalls) fullPath(p string) string { return path.Join(c.dir, p) }

// typeNames are the names of types in scripts.
var typeNames = map[meta.InodeType]string{
	meta.File:     "file",
	meta.Dir:      "dir",
	meta.Symlink:  "link",
	meta.Fifo:     "fifo",
	meta.Socket:   "socket",
	meta.CharDev:  "char",
	meta.BlockDev: "block",
}

func (c vfsCalls) open(p string, flags []string, mode uint32) (openFile, error) {
	hasFlag := func(f string) bool { return slices.Contains(flags, f) }
	openMode := vfs.OpenMode{
		Read:   !hasFlag("wronly"),
		Write:  hasFlag("wronly") || hasFlag("rdwr"),
		Append: hasFlag("append"),
		Trunc:  hasFlag("trunc"),
		Excl:   hasFlag("excl"),
		Sync:   hasFlag("sync") || hasFlag("dsync"),
	}

	st, err := c.walk(c.fullPath(p))
	if errors.Is(err, fault.NotExist) && hasFlag("creat") {
		dir, name, err := c.parent(c.fullPath(p))
		if err != nil {
			return nil, err
		}
		entry, opened, err := c.fs.Create(ctx, vfs.Caller{}, dir, name, mode, openMode, nil)
		return c.file(opened, entry.Inode.Ino, openMode), err
	}

	switch {
	case err != nil:
		return nil, err
	case hasFlag("creat") && hasFlag("excl"):
		return nil, fault.New("open", fault.Exist, "%s", p)
	case st.Type == meta.Dir && (openMode.Write || hasFlag("creat")):
		return nil, fault.New("open", fault.IsDir, "%s", p)
	case st.Type != meta.Dir && hasFlag("directory"):
		return nil, fault.New("open", fault.NotDir, "%s", p)
	}

	opened, err := c.fs.Open(ctx, st.Ino, openMode)
	return c.file(opened, st.Ino, openMode), err
}

func (c vfsCalls) file(o vfs.OpenResult, ino meta.Ino, m vfs.OpenMode) openFile {
	return &coreFile{pathFile: pathFile{c.fs, o.Handle, ino, m.Append}}
}

func (c vfsCalls) mkdir(p string, mode uint32) error {
	dir, name, err := c.parent(c.fullPath(p))
	if err == nil {
		_, err = c.fs.Mkdir(ctx, vfs.Caller{}, dir, name, mode, nil)
	}
	return err
}

func (c vfsCalls) mknod(p, kind string, mode, dev uint32) error {
	dir, name, err := c.parent(c.fullPath(p))
	if err != nil {
		return err
	}
	for t, n := range typeNames {
		if n == kind {
			_, err = c.fs.Mknod(ctx, vfs.Caller{}, dir, name, t, mode, dev, nil)
			return err
		}
	}
	return errUsage("type %s", kind)
}

func (c vfsCalls) link(old, p string) error          { return c.Link(c.fullPath(old), c.fullPath(p)) }
func (c vfsCalls) symlink(target, p string) error    { return c.Symlink(target, c.fullPath(p)) }
func (c vfsCalls) readlink(p string) (string, error) { return c.Readlink(c.fullPath(p)) }
func (c vfsCalls) unlink(p string) error             { return c.Remove(c.fullPath(p)) }
func (c vfsCalls) rmdir(p string) error              { return c.Rmdir(c.fullPath(p)) }
func (c vfsCalls) list(p string) ([]string, error)   { return c.List(c.fullPath(p)) }
func (c vfsCalls) truncate(p string, size int64) error {
	return c.setAttrsNow(p, meta.SetAttr{Mask: meta.SetSize, Size: size})
}
func (c vfsCalls) chmod(p string, mode uint32) error {
	return c.setAttrsNow(p, meta.SetAttr{Mask: meta.SetMode, Mode: mode})
}
func (c vfsCalls) setAttrsNow(p string, s meta.SetAttr) error {
	s.Time = meta.Time(time.Now().UnixNano())
	return c.setAttrs(c.fullPath(p), s)
}

func (c vfsCalls) rename(old, p string, flags []string) error {
	from, oldName, err := c.parent(c.fullPath(old))
	if err != nil {
		return err
	}
	to, name, err := c.parent(c.fullPath(p))
	if err != nil {
		return err
	}

	bits := uint32(0)
	for _, f := range flags {
		bits |= map[string]uint32{
			"noreplace": meta.RenameNoReplace,
			"exchange":  meta.RenameExchange,
			"whiteout":  meta.RenameWhiteout,
		}[f]
	}
	return c.fs.Rename(ctx, from, oldName, to, name, bits)
}

func (c vfsCalls) chown(p string, uid, gid int64) error {
	var s meta.SetAttr
	if uid >= 0 {
		s.Mask = s.Mask | meta.SetUID
		s.UID = uint32(uid)
	}
	if gid >= 0 {
		s.Mask = s.Mask | meta.SetGID
		s.GID = uint32(gid)
	}
	return c.setAttrsNow(p, s)
}

func (c vfsCalls) utimens(p string, atime, mtime timeArg) error {
	now := time.Now()
	var s meta.SetAttr
	setTime := func(arg timeArg, bit uint32, field *meta.Time) {
		if arg.now {
			arg.at = now
		}
		if !arg.omit {
			s.Mask |= bit
			*field = meta.Time(arg.at.UnixNano())
		}
	}
	setTime(atime, meta.SetAtime, &s.Atime)
	setTime(mtime, meta.SetMtime, &s.Mtime)
	s.Time = meta.Time(now.UnixNano())
	return c.setAttrs(c.fullPath(p), s)
}

func (c vfsCalls) stat(p string, _ bool) (statResult, error) {
	st, err := c.walk(c.fullPath(p))
	return attrsOf(st), err
}

func attrsOf(st meta.Inode) statResult {
	toTime := func(t meta.Time) time.Time { return time.Unix(0, int64(t)) }
	return statResult{
		kind:   typeNames[st.Type],
		mode:   st.Mode,
		nlink:  uint64(st.Nlink),
		uid:    st.UID,
		gid:    st.GID,
		rdev:   uint64(st.Rdev),
		size:   st.Size,
		blocks: st.Blocks,
		ino:    uint64(st.Ino),
		atime:  toTime(st.Atime),
		mtime:  toTime(st.Mtime),
		ctime:  toTime(st.Ctime),
		btime:  toTime(st.Btime),
	}
}

func (c vfsCalls) tick(after time.Time) {
	for !time.Now().After(after) {
	}
}

// coreFile is a handle of a vfs.FS with a file offset, which a kernel would store.
type coreFile struct {
	pathFile
	offset int64
}

func (f *coreFile) pread(n int, off int64) ([]byte, error) {
	p := make([]byte, n)
	got, err := f.fs.Read(ctx, f.h, off, p)
	return p[:got], err
}

func (f *coreFile) pwrite(p []byte, off int64) (int, error) { return f.WriteAt(p, off) }

func (f *coreFile) write(p []byte) (int, error) {
	n, err := f.WriteAt(p, f.offset)
	f.offset += int64(n)
	return n, err
}

func (f *coreFile) truncate(size int64) error {
	_, err := f.fs.Fsetattr(ctx, f.h,
		meta.SetAttr{Mask: meta.SetSize, Size: size, Time: meta.Time(time.Now().UnixNano())})
	return err
}

func (f *coreFile) stat() (statResult, error) {
	a, err := f.fs.Getattr(ctx, f.ino)
	return attrsOf(a.Inode), err
}

func (f *coreFile) sync() error  { return f.Sync() }
func (f *coreFile) close() error { return f.Close() }

func (f *coreFile) seek(off int64, whence string) (int64, error) {
	switch whence {
	case "data", "hole":
		return f.fs.Seek(ctx, f.h, off, whence == "hole")
	case "set":
		f.offset = off
	case "cur":
		f.offset += off
	case "end":
		a, err := f.fs.Getattr(ctx, f.ino)
		if err != nil {
			return 0, err
		}
		f.offset = a.Inode.Size + off
	}
	return f.offset, nil
}
