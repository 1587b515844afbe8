package winfsp

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"dfs/fs/meta"
	"dfs/fs/mount"
	"dfs/fs/vfs"
	"dfs/net/fault"
)

// tree answers requests by path from a vfs.FS, which works with inodes. It does not depend on cgofuse. Paths begin with
// a slash. Handles are those of vfs; noHandle means none. It is safe for concurrent use.
type tree struct {
	fs      *vfs.FS
	ctx     context.Context // context of every request; it ends when the mount is given up
	windows bool
	squash  func() bool   // see Options.Squash
	person  *mount.Person // see Options.Person
	seen    *seen

	driverPath  func() string        // see request.path
	driverReads func(meta.Type) bool // see request.reads

	created recent[meta.Ino, *newFile]
	written recent[meta.Ino, bool] // files that were opened for writing
	cleared recent[meta.Ino, clearedFlags]
	vacated recent[foldedName, vacancy]
	twins   sync.Map // see noteTwin; at most one foldedName for each pair of files, and never forgotten

	mu     sync.Mutex           // taken before seen.mu
	opens  map[uint64]*openFile // by handle
	byPath map[string][]*openFile
}

// noHandle is the handle that cgofuse passes if a request has none.
const noHandle = ^uint64(0)

func newTree(ctx context.Context, fs *vfs.FS, windows bool) *tree {
	return &tree{fs: fs, ctx: ctx, windows: windows, seen: newSeen(), opens: map[uint64]*openFile{},
		byPath: map[string][]*openFile{}, driverPath: func() string { return "" },
		driverReads: func(meta.Type) bool { return true }}
}

// place is the result of resolving a path.
type place struct {
	dir   meta.Inode // the directory with the name; Ino 0 for the root
	name  string     // the name on the drive, or the name that a new file would get
	asked string     // the name in the spelling of the request
	node  meta.Inode // the inode under the name; Ino 0 if there is none
	shown string     // the path with all names as shown
	never error      // why a file with this name cannot be created
}

// walk resolves a path. If the name does not exist, it returns the place for a new file. If a directory on the path
// does not exist, it returns fault.NotExist; if it is not a directory, fault.NotDir.
func (t *tree) walk(path string) (place, error) {
	a, err := t.fs.Getattr(t.ctx, meta.Root)
	if err != nil {
		return place{}, err
	}

	p := place{node: a.Inode}
	t.seen.add(meta.Root, "/")
	for _, name := range strings.Split(path, "/") {
		if name == "" {
			continue
		}
		if p, err = t.step(p, name); err != nil {
			return place{}, err
		}
	}

	p.shown = cmp.Or(p.shown, "/")
	if p.node.Ino != 0 {
		t.seen.add(p.node.Ino, p.shown)
	}
	return p, nil
}

// step resolves one more name, below p.
func (t *tree) step(p place, name string) (place, error) {
	switch {
	case p.node.Ino == 0:
		return place{}, fault.New("walk", fault.NotExist, "%s", p.shown)
	case p.node.Type != meta.Dir && t.windows:
		// After any other error WinFsp does not look for symbolic links on the path.
		return place{}, fault.New("walk", fault.NotExist, "%s is no directory", p.shown)
	case p.node.Type != meta.Dir:
		return place{}, fault.New("walk", fault.NotDir, "%s", p.shown)
	}

	if err := t.permit(&p.node, mayEnter); err != nil {
		return place{}, err
	}

	next := place{dir: p.node, name: name, asked: name}
	if t.windows {
		real, ok := fromWindows(name)
		if !ok {
			next.shown = p.shown + "/" + name
			next.never = fault.New("name", fault.Invalid, "%q is not a valid name", name)
			return next, nil
		}
		next.name = real
		next.asked = real
	}

	err := t.find(&next)
	t.spareTwin(&next)
	next.shown = p.shown + "/" + t.shown(next.name)
	return next, err
}

func (t *tree) shown(name string) string {
	if t.windows {
		return toWindows(name)
	}
	return name
}

// findTries limits the look-ups of a name that is renamed all the time.
const findTries = 8

// find looks up the name of p. On Windows, if it does not exist as asked, find looks for another spelling.
func (t *tree) find(p *place) error {
	for range findTries {
		e, err := t.fs.Lookup(t.ctx, p.dir.Ino, p.name, nil)
		p.node = e.Inode
		if err != nil || e.Inode.Ino != 0 || !t.windows {
			return err
		}

		p.name = p.asked
		real, err := t.fs.Spelling(t.ctx, p.dir.Ino, p.asked)
		switch {
		case errors.Is(err, fault.NotExist):
			return nil
		case err != nil:
			return err
		}
		p.name = real
	}
	return fault.New("walk", fault.Busy, "%q is renamed all the time", p.asked)
}

// existing is walk for a path that must exist. Otherwise it returns fault.NotExist.
func (t *tree) existing(path string) (place, error) {
	p, err := t.walk(path)
	if err == nil && p.node.Ino == 0 {
		err = fault.New("walk", fault.NotExist, "%s", path)
	}
	return p, err
}

// vacant is walk for a new name. If the name exists it returns fault.Exist, if it is invalid fault.Invalid.
func (t *tree) vacant(path string) (place, error) {
	p, err := t.walk(path)
	switch {
	case err != nil:
	case p.never != nil:
		err = p.never
	case p.node.Ino != 0:
		err = fault.New("create", fault.Exist, "%s", path)
	default:
		err = t.mayName(p)
	}
	return p, err
}

// stat returns a file's attributes.
func (t *tree) stat(path string, fh uint64) (meta.Inode, error) {
	if fh == noHandle {
		p, err := t.existing(path)
		return p.node, err
	}
	ino, err := t.inode(path, fh)
	if err != nil {
		return meta.Inode{}, err
	}
	a, err := t.fs.Getattr(t.ctx, ino)
	return a.Inode, err
}

func (t *tree) mknod(c vfs.Caller, path string, typ meta.Type, mode, rdev uint32) error {
	p, err := t.vacant(path)
	if err == nil && t.person != nil && (typ == meta.CharDev || typ == meta.BlockDev) {
		err = fault.New("mknod", fault.Refused, "only root may create a device")
	}
	if err == nil {
		_, err = t.fs.Mknod(t.ctx, t.owner(c, p), p.dir.Ino, p.name, typ, t.permissions(p, mode, 0o644), rdev, nil)
	}
	return err
}

func (t *tree) mkdir(c vfs.Caller, path string, mode uint32) error {
	p, err := t.vacant(path)
	if err == nil {
		_, err = t.fs.Mkdir(t.ctx, t.owner(c, p), p.dir.Ino, p.name, t.permissions(p, mode, 0o755), nil)
	}
	return err
}

func (t *tree) unlink(path string) error {
	p, err := t.named(path)
	if err == nil && p.dir.Ino == 0 {
		err = fault.New("unlink", fault.IsDir, "the root")
	}
	if err == nil {
		err = t.mayName(p)
	}
	if err == nil {
		err = t.vacate(p, false, func() error { return t.fs.Unlink(t.ctx, p.dir.Ino, p.name) })
	}
	return err
}

func (t *tree) rmdir(path string) error {
	p, err := t.named(path)
	if err == nil && p.dir.Ino == 0 {
		err = fault.New("rmdir", fault.Busy, "the root")
	}
	if err == nil {
		err = t.mayName(p)
	}
	if err == nil {
		err = t.fs.Rmdir(t.ctx, p.dir.Ino, p.name)
	}
	return err
}

// rename renames a file, by the rules and flags of meta.Rename. If the target exists in another spelling, that spelling
// stays. If a file is renamed to another spelling of its own name, it gets that spelling.
func (t *tree) rename(c vfs.Caller, from, to string, flags uint32) error {
	a, err := t.named(from)
	if err != nil {
		return err
	}

	b, err := t.walk(to)
	switch {
	case err != nil:
		return err
	case b.never != nil:
		return b.never
	case a.dir.Ino == 0 || b.dir.Ino == 0:
		return fault.New("rename", fault.Busy, "the root")
	}

	// Both paths lead to one name, so the rename can only change its spelling.
	if a.dir.Ino == b.dir.Ino && a.name == b.name {
		b.name = b.asked
		if t.windows && a.name == b.name {
			return nil
		}
	}

	if err := t.mayMove(a, b); err != nil {
		return err
	}

	c = t.owner(c, b) // a document keeps its identity only if the same user moves it aside and fills its name
	rename := func() error { return t.fs.RenameAs(t.ctx, c, a.dir.Ino, a.name, b.dir.Ino, b.name, flags) }
	if flags&meta.RenameExchange == 0 {
		err = t.vacate(a, true, func() error { return t.save(a, b, rename) })
	} else if err = t.mayMove(b, a); err == nil {
		err = rename()
	}

	if err == nil {
		t.renamed(from, a.node.Ino, b)
	}
	return err
}

func (t *tree) link(old, path string) error {
	a, err := t.existing(old)
	if err != nil {
		return err
	}
	p, err := t.vacant(path)
	if err == nil && !t.owns(&a.node) {
		err = t.may(&a.node, mayRead|mayWrite)
	}
	if err == nil {
		_, err = t.fs.Link(t.ctx, a.node.Ino, p.dir.Ino, p.name, nil)
	}
	return err
}

func (t *tree) symlink(c vfs.Caller, target, path string) error {
	p, err := t.vacant(path)
	if err != nil {
		return err
	}

	if t.windows {
		names := strings.Split(target, "/")
		for i, name := range names {
			real, ok := fromWindows(name)
			if !ok {
				return fault.New("symlink", fault.Invalid, "%q is not a valid name", name)
			}
			names[i] = real
		}
		target = strings.Join(names, "/")
	}

	_, err = t.fs.Symlink(t.ctx, t.owner(c, p), p.dir.Ino, p.name, target, nil)
	return err
}

func (t *tree) readlink(path string) (string, error) {
	p, err := t.existing(path)
	if err != nil {
		return "", err
	}

	target, err := t.fs.Readlink(t.ctx, p.node.Ino)
	if err != nil || !t.windows {
		return target, err
	}

	names := strings.Split(target, "/")
	for i, name := range names {
		if name != "." && name != ".." {
			names[i] = toWindows(name)
		}
	}
	target = strings.Join(names, "/")
	return target, t.fits(target)
}

// set changes attributes. It sets s.Time itself.
func (t *tree) set(path string, fh uint64, s meta.SetAttr) error {
	ino, err := t.inode(path, fh)
	if err == nil {
		err = t.maySet(ino, s)
	}
	if err != nil {
		return err
	}

	s.Time = now()
	if s.Mask&meta.SetSize != 0 && t.file(fh) != nil { // the handle tells a save from the reuse of a journal
		_, err = t.fs.Fsetattr(t.ctx, vfs.Handle(fh), s)
	} else {
		_, err = t.fs.Setattr(t.ctx, ino, s)
	}
	return err
}

// dots returns the attributes of a directory and of its parent, for "." and ".." in its listing. They are nil if they
// cannot be read.
func (t *tree) dots(ino meta.Ino) (self, above *meta.Inode) {
	a, err := t.fs.Getattr(t.ctx, ino)
	if err != nil {
		return nil, nil
	}
	up, err := t.fs.Parent(t.ctx, ino)
	if err != nil {
		return &a.Inode, nil
	}
	b, err := t.fs.Getattr(t.ctx, up)
	if err != nil {
		return &a.Inode, nil
	}
	return &a.Inode, &b.Inode
}

func now() meta.Time { return meta.Time(time.Now().UnixNano()) }

// truncate sets a file's size. killPriv removes the file's setuid and setgid bits.
func (t *tree) truncate(path string, fh uint64, size int64, killPriv bool) error {
	s := meta.SetAttr{Mask: meta.SetSize, Size: size}
	if killPriv {
		s.Mask |= meta.KillPriv
	}

	if fh == noHandle {
		p, err := t.existing(path)
		if err != nil {
			return err
		}
		if p.node.Type == meta.Dir {
			return fault.New("truncate", fault.IsDir, "%s", path)
		}
	}

	if f := t.file(fh); f == nil || f.readOnly { // WinFsp overwrites a file through any handle
		ino, err := t.inode(path, fh)
		if err == nil {
			err = t.mayUse(ino, mayWrite)
		}
		if err != nil {
			return err
		}
	}
	return t.set(path, fh, s)
}

// create creates a file and opens it. If the name exists, create opens that file, unless m.Excl is set.
func (t *tree) create(c vfs.Caller, path string, mode uint32, m vfs.Mode) (uint64, vfs.Opened, error) {
	asked := time.Now() // a wait for the cluster must not make a save late
	p, err := t.walk(path)
	switch {
	case err != nil:
		return noHandle, vfs.Opened{}, err
	case p.never != nil:
		return noHandle, vfs.Opened{}, p.never
	case p.dir.Ino == 0:
		return noHandle, vfs.Opened{}, fault.New("create", fault.IsDir, "the root")
	case p.node.Ino != 0 && t.person != nil && m.Excl:
		return noHandle, vfs.Opened{}, fault.New("create", fault.Exist, "%s", path)
	case p.node.Ino != 0 && t.person != nil:
		return t.open(path, m)
	}

	if err := t.mayName(p); err != nil {
		return noHandle, vfs.Opened{}, err
	}
	e, o, err := t.fs.Create(t.ctx, t.owner(c, p), p.dir.Ino, p.name, t.permissions(p, mode, 0o644), m, nil)
	if err != nil {
		return noHandle, vfs.Opened{}, err
	}

	isNew := p.node.Ino == 0
	p.node = e.Inode
	if isNew {
		if err := t.noteCreated(p, asked); err != nil {
			t.fs.Release(o.Handle)
			return noHandle, vfs.Opened{}, err
		}
	}
	return t.opened(o.Handle, path, p, limits{readOnly: !m.Write}), o, nil
}

func (t *tree) open(path string, m vfs.Mode) (uint64, vfs.Opened, error) {
	p, err := t.existing(path)
	if err == nil && p.node.Type == meta.Dir && m.Write {
		err = fault.New("open", fault.IsDir, "%s", path)
	}

	l := limits{readOnly: !m.Write}
	switch writes := m.Write || m.Trunc; {
	case err != nil:
	case writes && m.Read: // one entry of an ACL must give both
		err = t.permit(&p.node, mayRead|mayWrite)
	case writes:
		err = t.permit(&p.node, mayWrite)
	case m.Read:
		l.unreadable, err = t.permitReading(&p.node)
	}

	if err != nil {
		return noHandle, vfs.Opened{}, err
	}

	o, err := t.fs.Open(t.ctx, p.node.Ino, m)
	if err != nil {
		return noHandle, vfs.Opened{}, err
	}
	return t.opened(o.Handle, path, p, l), o, nil
}

func (t *tree) readAt(fh uint64, off int64, p []byte) (int, error) {
	if f := t.file(fh); f != nil && f.unreadable {
		return 0, errDenied
	}
	return t.fs.Read(t.ctx, vfs.Handle(fh), off, p)
}

// writeAt writes through a handle. Windows writes the changed pages of a file through the handle that mapped it first,
// even if that handle can only read. The pages of an earlier writer need no right, so that a chmod does not lose them.
func (t *tree) writeAt(fh uint64, off int64, p []byte, killPriv bool) (int, error) {
	h := vfs.Handle(fh)
	if f := t.file(fh); t.windows && f != nil && f.readOnly {
		if err := t.mayUse(f.ino, mayWrite); err != nil && !t.written.get(f.ino) {
			return 0, err
		}
		o, err := t.fs.Open(t.ctx, f.ino, vfs.Mode{Read: true, Write: true})
		if err != nil {
			return 0, err
		}
		h = o.Handle
		defer t.fs.Release(h) // flushes in the background
	}
	return t.fs.WriteMaybeMapped(t.ctx, h, off, p, killPriv)
}

func (t *tree) opendir(path string) (uint64, error) {
	p, err := t.existing(path)
	var l limits
	if err == nil {
		l.unreadable, err = t.permitReading(&p.node)
	}
	if err != nil {
		return noHandle, err
	}
	h, err := t.fs.Opendir(t.ctx, p.node.Ino)
	if err != nil {
		return noHandle, err
	}
	return t.opened(h, path, p, l), nil
}

// Offsets in a listing: 0 is the start, 1 is after ".", 2 is after "..". Every larger value is a cursor; a cursor is
// never 1 or 2.
const (
	afterDot    = 1
	afterDotDot = 2
	listStep    = 256 // entries per request to vfs
)

// list calls fill for the entries from at on until fill reports that there is no more room. st is nil if the attributes
// are unknown; on Linux it then has at least number and type.
func (t *tree) list(path string, fh uint64, at int64, fill func(name string, st *meta.Inode, next int64) bool) error {
	dir := t.file(fh)
	if dir == nil {
		return fault.New("list", fault.Invalid, "%s is not open", path)
	}
	if dir.unreadable {
		return errDenied
	}

	err := t.mayUse(dir.ino, mayEnter)
	onlyNames := errors.Is(err, fault.Permission)
	if err != nil && !onlyNames {
		return err
	}

	if at < afterDotDot {
		self, above := t.dots(dir.ino)
		if (at < afterDot && !fill(".", self, afterDot)) || !fill("..", above, afterDotDot) {
			return nil
		}
	}

	after := meta.Cursor(0)
	if at > afterDotDot {
		after = meta.Cursor(at)
	}

	for {
		ls, err := t.fs.Readdir(t.ctx, vfs.Handle(fh), after, listStep, true, nil)
		if err != nil {
			return err
		}
		for i := range ls {
			l := &ls[i]
			st := &l.Inode
			if onlyNames {
				st = &meta.Inode{Ino: st.Ino, Type: st.Type}
			} else if !l.Full && t.windows {
				st = nil
			}

			name := t.shown(l.Name)
			if !fill(name, st, int64(l.Cursor)) {
				return nil
			}
			t.seen.add(l.Inode.Ino, strings.TrimSuffix(dir.shown, "/")+"/"+name) // Explorer shows its size and time
			after = l.Cursor
		}
		if len(ls) < listStep {
			return nil
		}
	}
}
