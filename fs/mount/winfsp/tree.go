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

// pathFS answers requests by path from a vfs.FS, which works with inodes. It does not depend on cgofuse. Paths begin
// with a slash. Handles are those of vfs; noHandle means none. It is safe for concurrent use.
type pathFS struct {
	fs               *vfs.FS
	ctx              context.Context // context of every request; it ends when the mount is given up
	usesWindowsRules bool
	squash           func() bool                // see Options.Squash
	person           *mount.WindowsUserIdentity // see Options.Person
	paths            *inodeToPathCache

	driverPath  func() string             // see driverRequest.path
	driverReads func(meta.InodeType) bool // see driverRequest.readsContents
	driverUser  func() meta.Actor         // of the current request, where that has a Unix number

	createdFiles  recentMap[meta.Ino, *newFileInitialPerms]
	writtenFiles  recentMap[meta.Ino, bool] // files that were opened for writing
	clearedFlags  recentMap[meta.Ino, suppressedFileAttributes]
	formerFiles   recentMap[foldedName, formerFilePerms]
	caseConflicts sync.Map // see noteCaseConflict; at most one foldedName for each pair of files, and never forgotten

	mu           sync.Mutex           // taken before paths.mu
	openByHandle map[uint64]*openFile // by handle
	openByPath   map[string][]*openFile
}

// noHandle is the handle that cgofuse passes if a request has none.
const noHandle = ^uint64(0)

func newPathFS(ctx context.Context, fs *vfs.FS, windows bool) *pathFS {
	return &pathFS{
		fs:               fs,
		ctx:              ctx,
		usesWindowsRules: windows,
		paths:            newPathCache(),
		openByHandle:     map[uint64]*openFile{},
		openByPath:       map[string][]*openFile{},
		driverPath:       func() string { return "" },
		driverReads:      func(meta.InodeType) bool { return true },
		driverUser:       func() meta.Actor { return 0 },
	}
}

// actorCtx returns the context for a call that may put a file into the trash. Without a person, Windows accounts have
// no number on the drive.
func (pf *pathFS) actorCtx() context.Context {
	switch {
	case !pf.usesWindowsRules:
		return vfs.WithActor(pf.ctx, pf.driverUser())
	case pf.person != nil:
		return vfs.WithActor(pf.ctx, meta.ActorOf(pf.person.UID))
	}
	return pf.ctx
}

// resolvedPath is the result of resolving a path.
type resolvedPath struct {
	dir           meta.Inode // the directory with the name; Ino 0 for the root
	name          string     // the name on the drive, or the name that a new file would get
	requestedName string     // the name in the spelling of the request
	node          meta.Inode // the inode under the name; Ino 0 if there is none
	shownPath     string     // the path with all names as shown
	createErr     error      // why a file with this name cannot be created
}

// walk resolves a path. If the name does not exist, it returns the position of a new file. If a directory on the path
// does not exist, it returns fault.NotExist; if it is not a directory, fault.NotDir.
func (pf *pathFS) walk(path string) (resolvedPath, error) {
	a, err := pf.fs.Getattr(pf.ctx, meta.Root)
	if err != nil {
		return resolvedPath{}, err
	}

	p := resolvedPath{node: a.Inode}
	pf.paths.add(meta.Root, "/")
	for _, name := range strings.Split(path, "/") {
		if name == "" {
			continue
		}
		if p, err = pf.resolveChild(p, name); err != nil {
			return resolvedPath{}, err
		}
	}

	p.shownPath = cmp.Or(p.shownPath, "/")
	if p.node.Ino != 0 {
		pf.paths.add(p.node.Ino, p.shownPath)
	}
	return p, nil
}

// resolveChild resolves one more name, below p.
func (pf *pathFS) resolveChild(p resolvedPath, name string) (resolvedPath, error) {
	switch {
	case p.node.Ino == 0:
		return resolvedPath{}, fault.New("walk", fault.NotExist, "%s", p.shownPath)
	case p.node.Type != meta.Dir && pf.usesWindowsRules:
		// After any other error WinFsp does not look for symbolic links on the path.
		return resolvedPath{}, fault.New("walk", fault.NotExist, "%s is no directory", p.shownPath)
	case p.node.Type != meta.Dir:
		return resolvedPath{}, fault.New("walk", fault.NotDir, "%s", p.shownPath)
	}

	if err := pf.checkAccess(&p.node, mayEnter); err != nil {
		return resolvedPath{}, err
	}

	next := resolvedPath{dir: p.node, name: name, requestedName: name}
	if pf.usesWindowsRules {
		driveName, ok := fromWindows(name)
		if !ok {
			next.shownPath = p.shownPath + "/" + name
			next.createErr = fault.New("name", fault.Invalid, "%q is not a valid name", name)
			return next, nil
		}
		next.name = driveName
		next.requestedName = driveName
	}

	err := pf.findChild(&next)
	pf.avoidCaseConflict(&next)
	next.shownPath = p.shownPath + "/" + pf.shownName(next.name)
	next.createErr = pf.checkOutsideRecycleBin(next.shownPath)
	return next, err
}

func (pf *pathFS) shownName(name string) string {
	if pf.usesWindowsRules {
		return toWindows(name)
	}
	return name
}

// findTries limits the look-ups of a name that is renamed all the time.
const findTries = 8

// findChild looks up the name of p. On Windows, if it does not exist as asked, findChild looks for another spelling.
func (pf *pathFS) findChild(p *resolvedPath) error {
	for range findTries {
		e, err := pf.fs.Lookup(pf.ctx, p.dir.Ino, p.name, nil)
		p.node = e.Inode
		if err != nil || e.Inode.Ino != 0 || !pf.usesWindowsRules {
			return err
		}

		p.name = p.requestedName
		driveName, err := pf.fs.LookupSpelling(pf.ctx, p.dir.Ino, p.requestedName)
		switch {
		case errors.Is(err, fault.NotExist):
			return nil
		case err != nil:
			return err
		}
		p.name = driveName
	}
	return fault.New("walk", fault.Busy, "%q is renamed all the time", p.requestedName)
}

// walkExisting is walk for a path that must exist. Otherwise it returns fault.NotExist.
func (pf *pathFS) walkExisting(path string) (resolvedPath, error) {
	p, err := pf.walk(path)
	if err == nil && p.node.Ino == 0 {
		err = fault.New("walk", fault.NotExist, "%s", path)
	}
	return p, err
}

// walkNewName is walk for a new name. If the name exists it returns fault.Exist, if it is invalid fault.Invalid.
func (pf *pathFS) walkNewName(path string) (resolvedPath, error) {
	p, err := pf.walk(path)
	switch {
	case err != nil:
	case p.createErr != nil:
		err = p.createErr
	case p.node.Ino != 0:
		err = fault.New("create", fault.Exist, "%s", path)
	default:
		err = pf.checkNameChange(p)
	}
	return p, err
}

// stat returns a file's attributes.
func (pf *pathFS) stat(path string, fh uint64) (meta.Inode, error) {
	if fh == noHandle {
		p, err := pf.walkExisting(path)
		return p.node, err
	}
	ino, err := pf.targetInode(path, fh)
	if err != nil {
		return meta.Inode{}, err
	}
	a, err := pf.fs.Getattr(pf.ctx, ino)
	return a.Inode, err
}

func (pf *pathFS) mknod(c vfs.Caller, path string, typ meta.InodeType, mode, rdev uint32) error {
	p, err := pf.walkNewName(path)
	if err == nil && pf.person != nil && (typ == meta.CharDev || typ == meta.BlockDev) {
		err = fault.New("mknod", fault.Refused, "only root may create a device")
	}
	if err == nil {
		_, err = pf.fs.Mknod(pf.ctx, pf.newFileOwner(c, p), p.dir.Ino, p.name, typ, pf.newFileMode(p, mode, 0o644),
			rdev, nil)
	}
	return err
}

func (pf *pathFS) mkdir(c vfs.Caller, path string, mode uint32) error {
	p, err := pf.walkNewName(path)
	if err == nil {
		_, err = pf.fs.Mkdir(pf.ctx, pf.newFileOwner(c, p), p.dir.Ino, p.name, pf.newFileMode(p, mode, 0o755), nil)
	}
	return err
}

func (pf *pathFS) unlink(path string) error {
	p, err := pf.resolveOpenName(path)
	if err == nil && p.dir.Ino == 0 {
		err = fault.New("unlink", fault.IsDir, "the root")
	}
	if err == nil {
		err = pf.checkNameChange(p)
	}
	if err == nil {
		err = pf.vacateName(p, false, func() error { return pf.fs.Unlink(pf.actorCtx(), p.dir.Ino, p.name) })
	}
	return err
}

func (pf *pathFS) rmdir(path string) error {
	p, err := pf.resolveOpenName(path)
	if err == nil && p.dir.Ino == 0 {
		err = fault.New("rmdir", fault.Busy, "the root")
	}
	if err == nil {
		err = pf.checkNameChange(p)
	}
	if err == nil {
		err = pf.fs.Rmdir(pf.actorCtx(), p.dir.Ino, p.name)
	}
	return err
}

// rename renames a file, by the rules and flags of meta.Rename. If the target exists in another spelling, that spelling
// stays. If a file is renamed to another spelling of its own name, it gets that spelling.
func (pf *pathFS) rename(c vfs.Caller, from, to string, flags uint32) error {
	source, err := pf.resolveOpenName(from)
	if err != nil {
		return err
	}

	target, err := pf.walk(to)
	switch {
	case err != nil:
		return err
	case target.createErr != nil:
		return target.createErr
	case source.dir.Ino == 0 || target.dir.Ino == 0:
		return fault.New("rename", fault.Busy, "the root")
	}

	// Both paths lead to one name, so the rename can only change its spelling.
	if source.dir.Ino == target.dir.Ino && source.name == target.name {
		target.name = target.requestedName
		if pf.usesWindowsRules && source.name == target.name {
			return nil
		}
	}

	if err := pf.checkMove(source, target); err != nil {
		return err
	}

	// A document keeps its identity only if the same user moves it aside and fills its name.
	c = pf.newFileOwner(c, target)
	rename := func() error {
		return pf.fs.RenameAs(pf.actorCtx(), c, source.dir.Ino, source.name, target.dir.Ino, target.name, flags)
	}
	if flags&meta.RenameExchange == 0 {
		err = pf.vacateName(source, true, func() error { return pf.renameKeepingRights(source, target, rename) })
	} else if err = pf.checkMove(target, source); err == nil {
		err = rename()
	}

	if err == nil {
		pf.noteRenamed(from, source.node.Ino, target)
	}
	return err
}

func (pf *pathFS) link(old, path string) error {
	source, err := pf.walkExisting(old)
	if err != nil {
		return err
	}
	p, err := pf.walkNewName(path)
	if err == nil && !pf.owns(&source.node) {
		err = pf.checkUserRights(&source.node, mayRead|mayWrite)
	}
	if err == nil {
		_, err = pf.fs.Link(pf.ctx, source.node.Ino, p.dir.Ino, p.name, nil)
	}
	return err
}

func (pf *pathFS) symlink(c vfs.Caller, target, path string) error {
	p, err := pf.walkNewName(path)
	if err != nil {
		return err
	}

	if pf.usesWindowsRules {
		names := strings.Split(target, "/")
		for i, name := range names {
			driveName, ok := fromWindows(name)
			if !ok {
				return fault.New("symlink", fault.Invalid, "%q is not a valid name", name)
			}
			names[i] = driveName
		}
		target = strings.Join(names, "/")
	}

	_, err = pf.fs.Symlink(pf.ctx, pf.newFileOwner(c, p), p.dir.Ino, p.name, target, nil)
	return err
}

func (pf *pathFS) readlink(path string) (string, error) {
	p, err := pf.walkExisting(path)
	if err == nil && p.node.Ino.InSnapshot() {
		err = pf.checkAccess(&p.node, mayRead)
	}
	if err != nil {
		return "", err
	}

	target, err := pf.fs.Readlink(pf.ctx, p.node.Ino)
	if err != nil || !pf.usesWindowsRules {
		return target, err
	}

	names := strings.Split(target, "/")
	for i, name := range names {
		if name != "." && name != ".." {
			names[i] = toWindows(name)
		}
	}
	target = strings.Join(names, "/")
	return target, pf.checkPathLength(target)
}

// setAttr changes attributes. It sets s.Time itself.
func (pf *pathFS) setAttr(path string, fh uint64, s meta.SetAttr) error {
	ino, err := pf.targetInode(path, fh)
	if err == nil {
		err = pf.checkSetAttr(ino, s)
	}
	if err != nil {
		return err
	}

	s.Time = now()
	if s.Mask&meta.SetSize != 0 && pf.fileOfHandle(fh) != nil { // the handle tells a save from the reuse of a journal
		_, err = pf.fs.Fsetattr(pf.actorCtx(), vfs.Handle(fh), s)
	} else {
		_, err = pf.fs.Setattr(pf.actorCtx(), ino, s)
	}
	return err
}

// dotAttrs returns the attributes of a directory and of its parent, for "." and ".." in its listing. They are nil if
// they cannot be read.
func (pf *pathFS) dotAttrs(ino meta.Ino) (self, parent *meta.Inode) {
	a, err := pf.fs.Getattr(pf.ctx, ino)
	if err != nil {
		return nil, nil
	}
	parentIno, err := pf.fs.Parent(pf.ctx, ino)
	if err != nil {
		return &a.Inode, nil
	}
	b, err := pf.fs.Getattr(pf.ctx, parentIno)
	if err != nil {
		return &a.Inode, nil
	}
	return &a.Inode, &b.Inode
}

func now() meta.Time { return meta.Time(time.Now().UnixNano()) }

// truncate sets a file's size. killPriv removes the file's setuid and setgid bits.
func (pf *pathFS) truncate(path string, fh uint64, size int64, killPriv bool) error {
	s := meta.SetAttr{Mask: meta.SetSize, Size: size}
	if killPriv {
		s.Mask |= meta.KillPriv
	}

	if fh == noHandle {
		p, err := pf.walkExisting(path)
		if err != nil {
			return err
		}
		if p.node.Type == meta.Dir {
			return fault.New("truncate", fault.IsDir, "%s", path)
		}
	}

	if f := pf.fileOfHandle(fh); f == nil || f.readOnly { // WinFsp overwrites a file through any handle
		ino, err := pf.targetInode(path, fh)
		if err == nil {
			err = pf.checkUserRightsByIno(ino, mayWrite)
		}
		if err != nil {
			return err
		}
	}
	return pf.setAttr(path, fh, s)
}

// create creates a file and opens it. If the name exists, create opens that file, unless m.Excl is set.
func (pf *pathFS) create(c vfs.Caller, path string, mode uint32, m vfs.OpenMode) (uint64, vfs.OpenResult, error) {
	began := time.Now() // a wait for the cluster must not make a save late
	p, err := pf.walk(path)
	switch {
	case err != nil:
		return noHandle, vfs.OpenResult{}, err
	case p.createErr != nil:
		return noHandle, vfs.OpenResult{}, p.createErr
	case p.dir.Ino == 0:
		return noHandle, vfs.OpenResult{}, fault.New("create", fault.IsDir, "the root")
	case p.node.Ino != 0 && pf.person != nil && m.Excl:
		return noHandle, vfs.OpenResult{}, fault.New("create", fault.Exist, "%s", path)
	case p.node.Ino != 0 && pf.person != nil:
		return pf.open(path, m)
	}

	if err := pf.checkNameChange(p); err != nil {
		return noHandle, vfs.OpenResult{}, err
	}
	entry, opened, err := pf.fs.Create(pf.ctx, pf.newFileOwner(c, p), p.dir.Ino, p.name, pf.newFileMode(p, mode, 0o644),
		m, nil)
	if err != nil {
		return noHandle, vfs.OpenResult{}, err
	}

	isNew := p.node.Ino == 0
	p.node = entry.Inode
	if isNew {
		if err := pf.noteCreated(p, began); err != nil {
			pf.fs.Release(opened.Handle)
			return noHandle, vfs.OpenResult{}, err
		}
	}
	return pf.addOpenFile(opened.Handle, path, p, handleAccessDenials{readOnly: !m.Write}), opened, nil
}

func (pf *pathFS) open(path string, m vfs.OpenMode) (uint64, vfs.OpenResult, error) {
	p, err := pf.walkExisting(path)
	if err == nil && p.node.Type == meta.Dir && m.Write {
		err = fault.New("open", fault.IsDir, "%s", path)
	}

	denials := handleAccessDenials{readOnly: !m.Write}
	switch writes := m.Write || m.Trunc; {
	case err != nil:
	case writes && m.Read: // one entry of an ACL must give both
		err = pf.checkAccess(&p.node, mayRead|mayWrite)
	case writes:
		err = pf.checkAccess(&p.node, mayWrite)
	case m.Read:
		denials.unreadable, err = pf.checkReadOpen(&p.node)
	}

	if err != nil {
		return noHandle, vfs.OpenResult{}, err
	}

	o, err := pf.fs.Open(pf.actorCtx(), p.node.Ino, m)
	if err != nil {
		return noHandle, vfs.OpenResult{}, err
	}
	return pf.addOpenFile(o.Handle, path, p, denials), o, nil
}

func (pf *pathFS) readAt(fh uint64, off int64, p []byte) (int, error) {
	if f := pf.fileOfHandle(fh); f != nil && f.unreadable {
		return 0, errDenied
	}
	return pf.fs.Read(pf.ctx, vfs.Handle(fh), off, p)
}

// writeAt writes all of p through a handle, or returns an error. WinFsp would report a short write as a success, and
// Windows programs do not check the count.
//
// Windows writes the changed pages of a file through the handle that mapped it first, even if that handle can only
// read. The pages of an earlier writer need no right, so that a chmod does not lose them.
func (pf *pathFS) writeAt(fh uint64, off int64, p []byte, killPriv bool) (int, error) {
	h := vfs.Handle(fh)
	if f := pf.fileOfHandle(fh); pf.usesWindowsRules && f != nil && f.readOnly {
		if err := pf.checkUserRightsByIno(f.ino, mayWrite); err != nil && !pf.writtenFiles.get(f.ino) {
			return 0, err
		}
		o, err := pf.fs.Open(pf.ctx, f.ino, vfs.OpenMode{Read: true, Write: true})
		if err != nil {
			return 0, err
		}
		h = o.Handle
		defer pf.fs.Release(h) // flushes in the background
	}

	// A short write has no error. The write of the rest returns it, unless its cause has passed.
	for done := 0; ; {
		n, err := pf.fs.WriteMaybeMapped(pf.ctx, h, off+int64(done), p[done:], killPriv)
		done += n
		if err != nil || done == len(p) {
			return done, err
		}
	}
}

func (pf *pathFS) opendir(path string) (uint64, error) {
	p, err := pf.walkExisting(path)
	var denials handleAccessDenials
	if err == nil {
		denials.unreadable, err = pf.checkReadOpen(&p.node)
	}
	if err != nil {
		return noHandle, err
	}
	h, err := pf.fs.Opendir(pf.ctx, p.node.Ino)
	if err != nil {
		return noHandle, err
	}
	return pf.addOpenFile(h, path, p, denials), nil
}

// Offsets in a listing: 0 is the start, 1 is after ".", 2 is after "..". Every larger value is a cursor; a cursor is
// never 1 or 2.
const (
	afterDot    = 1
	afterDotDot = 2
	listBatch   = 256 // entries per request to vfs
)

// list calls fill for the entries from offset on until fill reports that there is no more room. st is nil if the
// attributes are unknown; on Linux it then has at least number and type.
func (pf *pathFS) list(
	path string, fh uint64, offset int64, fill func(name string, st *meta.Inode, next int64) bool,
) error {
	dir := pf.fileOfHandle(fh)
	if dir == nil {
		return fault.New("list", fault.Invalid, "%s is not open", path)
	}
	if dir.unreadable {
		return errDenied
	}

	err := pf.checkUserRightsByIno(dir.ino, mayEnter)
	onlyNames := errors.Is(err, fault.Permission)
	if err != nil && !onlyNames {
		return err
	}

	if offset < afterDotDot {
		self, parent := pf.dotAttrs(dir.ino)
		if (offset < afterDot && !fill(".", self, afterDot)) || !fill("..", parent, afterDotDot) {
			return nil
		}
	}

	after := meta.DirCursor(0)
	if offset > afterDotDot {
		after = meta.DirCursor(offset)
	}

	for {
		entries, err := pf.fs.Readdir(pf.ctx, vfs.Handle(fh), after, listBatch, true, nil)
		if err != nil {
			return err
		}
		for i := range entries {
			l := &entries[i]
			st := &l.Inode
			if onlyNames {
				st = &meta.Inode{Ino: st.Ino, Type: st.Type}
			} else if !l.Full && pf.usesWindowsRules {
				st = nil
			}

			name := pf.shownName(l.Name)
			if !fill(name, st, int64(l.Cursor)) {
				return nil
			}
			// Explorer shows its size and time
			pf.paths.add(l.Inode.Ino, strings.TrimSuffix(dir.shownPath, "/")+"/"+name)
			after = l.Cursor
		}
		if len(entries) < listBatch {
			return nil
		}
	}
}
