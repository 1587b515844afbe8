package synced

import (
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
)

// memDisk is a file system in memory that can lose power. Changes of names become durable in their order, as with a
// journal. The bytes of each file become durable on their own. Numbers of inodes are used again.
type memDisk struct {
	root    *memInode
	era     string
	tick    int64
	lastIno uint64
	free    []uint64
	journal []nameChange // not yet durable
	shared  []string
	size    int64
}

type memInode struct {
	inodeContents
	durable  inodeContents
	children map[string]*memInode
	writers  int
	cloned   bool // it is a draft that began as a clone
}

type inodeContents struct {
	FileInfo
	data    string
	version uint64
}

// dirEntry is a name with its inode, or with nil.
type dirEntry struct {
	dir  *memInode
	name string
	to   *memInode
}

// nameChange has the links as they were before one atomic change.
type nameChange []dirEntry

var _ Tree = (*memDisk)(nil)

func newMemDisk(clock int64) *memDisk {
	d := &memDisk{tick: clock, size: 1 << 40}
	d.root = d.newInode(FileInfo{Kind: Dir, Perm: 0o755})
	return d
}

func (d *memDisk) now() int64 {
	d.tick++
	return d.tick
}

func (d *memDisk) newInode(as FileInfo) *memInode {
	n := &memInode{inodeContents: inodeContents{
		FileInfo: FileInfo{Kind: as.Kind, Perm: as.Perm, Mtime: d.now(), Ctime: d.now()},
	}}
	if len(d.free) > 0 {
		n.Ino, d.free = d.free[0], d.free[1:]
	} else {
		d.lastIno++
		n.Ino = d.lastIno
	}
	n.durable = n.inodeContents
	if as.Kind == Dir {
		n.children = map[string]*memInode{}
	}
	return n
}

func (d *memDisk) find(p string) *memInode {
	n := d.root
	for name := range strings.SplitSeq(p, "/") {
		if n != nil && name != "." {
			n = n.children[name]
		}
	}
	return n
}

func (d *memDisk) lookupEntry(p string) (dirEntry, error) {
	dir := d.find(path.Dir(p))
	if dir == nil || dir.Kind != Dir {
		return dirEntry{}, fs.ErrNotExist
	}
	if len(path.Base(p)) > 255 {
		return dirEntry{}, syscall.ENAMETOOLONG
	}
	return dirEntry{dir, path.Base(p), dir.children[path.Base(p)]}, nil
}

func (l dirEntry) set(n *memInode) {
	delete(l.dir.children, l.name)
	if n != nil {
		l.dir.children[l.name] = n
	}
}

func (d *memDisk) changeEntries(links nameChange, to ...*memInode) {
	d.journal = append(d.journal, links)
	for i, l := range links {
		l.set(to[i])
		if to[i] != nil {
			to[i].Ctime = d.now()
		}
	}
}

func (d *memDisk) setData(n *memInode, data string) {
	n.data = data
	n.Size = int64(len(data))
	n.Mtime = d.now()
	n.Ctime = d.now()
	n.version = uint64(d.tick)
}

func (n *memInode) walk(p string, visit func(string, *memInode)) {
	visit(p, n)
	if len(n.children) > 0 {
		for _, name := range sortedKeys(n.children) {
			n.children[name].walk(join(p, name), visit)
		}
	}
}

// cutPower drops a part of the unsynced state, or all of it without rng.
func (d *memDisk) cutPower(rng *rand.Rand) {
	kept := 0
	if rng != nil {
		kept = rng.IntN(len(d.journal) + 1)
	}

	for _, links := range slices.Backward(d.journal[kept:]) {
		for _, l := range links {
			l.set(l.to)
		}
	}
	d.journal = nil

	d.root.walk(".", func(_ string, n *memInode) {
		switch tail, grown := strings.CutPrefix(n.data, n.durable.data); {
		case n.Kind != File, rng != nil && rng.IntN(3) == 0:
		case rng != nil && grown && tail != "":
			d.setData(n, n.durable.data+tail[:rng.IntN(len(tail))])
		default:
			n.inodeContents = n.durable
		}
		n.durable = n.inodeContents
		n.writers = 0
	})
}

// clone returns a backup.
func (n *memInode) clone() *memInode {
	c := &memInode{inodeContents: n.inodeContents, durable: n.inodeContents, children: maps.Clone(n.children)}
	for name, kid := range c.children {
		c.children[name] = kid.clone()
	}
	return c
}

func (d *memDisk) restore(backup *memInode) {
	d.root = backup.clone()
	d.journal = nil
	d.free = nil
}

func (d *memDisk) Era() string  { return d.era }
func (d *memDisk) Close() error { return nil }

func (d *memDisk) SharedFolders() ([]string, error) { return d.shared, nil }

func (d *memDisk) Denied(string) (uint16, error) { return 0, nil }

func (d *memDisk) Free() (int64, error) {
	free := d.size
	d.root.walk(".", func(_ string, n *memInode) { free -= n.Size })
	return free, nil
}

func (d *memDisk) Versions(paths []string) []uint64 {
	versions := make([]uint64, len(paths))
	for i, p := range paths {
		if n := d.find(p); n != nil {
			versions[i] = n.version
		}
	}
	return versions
}

func (d *memDisk) withInode(p string, use func(*memInode) error) error {
	if n := d.find(p); n != nil {
		return use(n)
	}
	return fs.ErrNotExist
}

func (d *memDisk) Stat(p string) (FileInfo, error) {
	if n := d.find(p); n != nil {
		return n.FileInfo, nil
	}
	return FileInfo{}, fs.ErrNotExist
}

func (d *memDisk) List(p string) (map[string]FileInfo, error) {
	dir := d.find(p)
	entries := map[string]FileInfo{}
	if dir == nil || dir.Kind != Dir {
		return nil, fs.ErrNotExist
	}
	for name, n := range dir.children {
		entries[name] = n.FileInfo
	}
	return entries, nil
}

func (d *memDisk) Read(p string, use func(io.Reader) error) error {
	return d.withInode(p, func(n *memInode) error {
		if n.Kind == Dir {
			return syscall.EISDIR
		}
		return use(io.NewSectionReader(liveFile{n}, 0, 1<<40))
	})
}

func forEach(paths []string, call func(string) error) (errs []error) {
	for _, p := range paths {
		errs = append(errs, call(p))
	}
	return errs
}

func (d *memDisk) checkNoWriter(p string) error {
	return d.withInode(p, func(n *memInode) error {
		if n.writers > 0 {
			return ErrWriter
		}
		return nil
	})
}

func (d *memDisk) sync(p string) error {
	return d.withInode(p, func(n *memInode) error {
		n.durable = n.inodeContents
		for i, links := range slices.Backward(d.journal) {
			if slices.ContainsFunc(links, func(l dirEntry) bool { return l.dir == n }) {
				d.journal = d.journal[i+1:]
				break
			}
		}
		return nil
	})
}

func (d *memDisk) Writers(paths []string) []error { return forEach(paths, d.checkNoWriter) }
func (d *memDisk) Sync(paths []string) []error    { return forEach(paths, d.sync) }

func (d *memDisk) Create(p string, as FileInfo, replaces string, content io.Reader) error {
	l, err := d.lookupEntry(p)
	if err != nil {
		return err
	}
	if l.to != nil {
		return fs.ErrExist
	}

	if old := d.find(replaces); old != nil {
		as.Perm = WithExecutable(old.Perm, as)
	}
	n := d.newInode(as)
	d.changeEntries(nameChange{l}, n)

	if !as.hasBytes() {
		return nil
	}

	data, err := io.ReadAll(content)
	d.setData(n, string(data))
	n.Mtime = as.Mtime
	return err
}

func (d *memDisk) WriteAt(p string, data []byte, off int64) error {
	return d.withInode(p, func(n *memInode) error {
		d.setData(n, overwritten(n.data, int(off), string(data)))
		return nil
	})
}

func (d *memDisk) SetAttrs(p string, perm uint16, mtime int64) error {
	return d.withInode(p, func(n *memInode) error {
		if n.Foreign {
			return fs.ErrPermission
		}
		if n.Kind == File {
			n.Perm = perm & (n.Perm | 0o311)
			n.Mtime = mtime
			n.Ctime = d.now()
		} else if n.Kind == Dir {
			n.Perm &= perm | 0o700
		}
		return nil
	})
}

func (d *memDisk) Rename(from, to string, how RenameMode) error {
	a, _ := d.lookupEntry(from)
	b, err := d.lookupEntry(to)
	switch {
	case err != nil:
		return err
	case a.to == nil, how == Exchange && b.to == nil:
		return fs.ErrNotExist
	case how == NoReplace && b.to != nil:
		return fs.ErrExist
	case strings.HasPrefix(to+"/", from+"/"):
		return fs.ErrInvalid
	case how == Exchange:
		d.changeEntries(nameChange{a, b}, b.to, a.to)
	default:
		d.changeEntries(nameChange{a, b}, nil, a.to)
	}
	return nil
}

func (d *memDisk) Unlink(p string) error { return d.removeName(p, false) }
func (d *memDisk) Rmdir(p string) error  { return d.removeName(p, true) }

func (d *memDisk) removeName(p string, dir bool) error {
	switch l, _ := d.lookupEntry(p); {
	case l.to == nil:
		return fs.ErrNotExist
	case (l.to.Kind == Dir) != dir:
		return fs.ErrInvalid
	case len(l.to.children) > 0:
		return fs.ErrExist
	default:
		d.changeEntries(nameChange{l}, nil)
		return nil
	}
}
