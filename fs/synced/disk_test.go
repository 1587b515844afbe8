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

// disk is a file system in memory that can lose power. Changes of names become durable in their order, as with a
// journal. The bytes of each file become durable on their own. Numbers of inodes are used again.
type disk struct {
	root    *inode
	era     string
	tick    int64
	lastIno uint64
	free    []uint64
	journal []nameChange // not yet durable
	shared  []string
	size    int64
}

type inode struct {
	contents
	durable contents
	kids    map[string]*inode
	writers int
	cloned  bool // it is a draft that began as a clone
}

type contents struct {
	FileInfo
	data    string
	version uint64
}

// link is a name with its inode, or with nil.
type link struct {
	dir  *inode
	name string
	to   *inode
}

// nameChange has the links as they were before one atomic change.
type nameChange []link

var _ Tree = (*disk)(nil)

func newDisk(clock int64) *disk {
	d := &disk{tick: clock, size: 1 << 40}
	d.root = d.newInode(FileInfo{Kind: Dir, Perm: 0o755})
	return d
}

func (d *disk) now() int64 {
	d.tick++
	return d.tick
}

func (d *disk) newInode(as FileInfo) *inode {
	n := &inode{contents: contents{FileInfo: FileInfo{Kind: as.Kind, Perm: as.Perm, Mtime: d.now(), Ctime: d.now()}}}
	if len(d.free) > 0 {
		n.Ino, d.free = d.free[0], d.free[1:]
	} else {
		d.lastIno++
		n.Ino = d.lastIno
	}
	n.durable = n.contents
	if as.Kind == Dir {
		n.kids = map[string]*inode{}
	}
	return n
}

func (d *disk) find(p string) *inode {
	n := d.root
	for name := range strings.SplitSeq(p, "/") {
		if n != nil && name != "." {
			n = n.kids[name]
		}
	}
	return n
}

func (d *disk) link(p string) (link, error) {
	dir := d.find(path.Dir(p))
	if dir == nil || dir.Kind != Dir {
		return link{}, fs.ErrNotExist
	}
	if len(path.Base(p)) > 255 {
		return link{}, syscall.ENAMETOOLONG
	}
	return link{dir, path.Base(p), dir.kids[path.Base(p)]}, nil
}

func (l link) set(n *inode) {
	delete(l.dir.kids, l.name)
	if n != nil {
		l.dir.kids[l.name] = n
	}
}

func (d *disk) change(links nameChange, to ...*inode) {
	d.journal = append(d.journal, links)
	for i, l := range links {
		l.set(to[i])
		if to[i] != nil {
			to[i].Ctime = d.now()
		}
	}
}

func (d *disk) fill(n *inode, data string) {
	n.data = data
	n.Size = int64(len(data))
	n.Mtime = d.now()
	n.Ctime = d.now()
	n.version = uint64(d.tick)
}

func (n *inode) walk(p string, visit func(string, *inode)) {
	visit(p, n)
	if len(n.kids) > 0 {
		for _, name := range sortedKeys(n.kids) {
			n.kids[name].walk(join(p, name), visit)
		}
	}
}

// cutPower drops a part of the unsynced state, or all of it without rng.
func (d *disk) cutPower(rng *rand.Rand) {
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

	d.root.walk(".", func(_ string, n *inode) {
		switch tail, grown := strings.CutPrefix(n.data, n.durable.data); {
		case n.Kind != File, rng != nil && rng.IntN(3) == 0:
		case rng != nil && grown && tail != "":
			d.fill(n, n.durable.data+tail[:rng.IntN(len(tail))])
		default:
			n.contents = n.durable
		}
		n.durable = n.contents
		n.writers = 0
	})
}

// clone returns a backup.
func (n *inode) clone() *inode {
	c := &inode{contents: n.contents, durable: n.contents, kids: maps.Clone(n.kids)}
	for name, kid := range c.kids {
		c.kids[name] = kid.clone()
	}
	return c
}

func (d *disk) restore(backup *inode) {
	d.root = backup.clone()
	d.journal = nil
	d.free = nil
}

func (d *disk) Era() string  { return d.era }
func (d *disk) Close() error { return nil }

func (d *disk) SharedFolders() ([]string, error) { return d.shared, nil }

func (d *disk) Denied(string) (uint16, error) { return 0, nil }

func (d *disk) Free() (int64, error) {
	free := d.size
	d.root.walk(".", func(_ string, n *inode) { free -= n.Size })
	return free, nil
}

func (d *disk) Versions(paths []string) []uint64 {
	versions := make([]uint64, len(paths))
	for i, p := range paths {
		if n := d.find(p); n != nil {
			versions[i] = n.version
		}
	}
	return versions
}

func (d *disk) with(p string, use func(*inode) error) error {
	if n := d.find(p); n != nil {
		return use(n)
	}
	return fs.ErrNotExist
}

func (d *disk) Stat(p string) (FileInfo, error) {
	if n := d.find(p); n != nil {
		return n.FileInfo, nil
	}
	return FileInfo{}, fs.ErrNotExist
}

func (d *disk) List(p string) (map[string]FileInfo, error) {
	dir := d.find(p)
	entries := map[string]FileInfo{}
	if dir == nil || dir.Kind != Dir {
		return nil, fs.ErrNotExist
	}
	for name, n := range dir.kids {
		entries[name] = n.FileInfo
	}
	return entries, nil
}

func (d *disk) Read(p string, use func(io.Reader) error) error {
	return d.with(p, func(n *inode) error {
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

func (d *disk) writer(p string) error {
	return d.with(p, func(n *inode) error {
		if n.writers > 0 {
			return ErrWriter
		}
		return nil
	})
}

func (d *disk) sync(p string) error {
	return d.with(p, func(n *inode) error {
		n.durable = n.contents
		for i, links := range slices.Backward(d.journal) {
			if slices.ContainsFunc(links, func(l link) bool { return l.dir == n }) {
				d.journal = d.journal[i+1:]
				break
			}
		}
		return nil
	})
}

func (d *disk) Writers(paths []string) []error { return forEach(paths, d.writer) }
func (d *disk) Sync(paths []string) []error    { return forEach(paths, d.sync) }

func (d *disk) Create(p string, as FileInfo, replaces string, content io.Reader) error {
	l, err := d.link(p)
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
	d.change(nameChange{l}, n)

	if !as.hasBytes() {
		return nil
	}

	data, err := io.ReadAll(content)
	d.fill(n, string(data))
	n.Mtime = as.Mtime
	return err
}

func (d *disk) WriteAt(p string, data []byte, off int64) error {
	return d.with(p, func(n *inode) error {
		d.fill(n, overwritten(n.data, int(off), string(data)))
		return nil
	})
}

func (d *disk) SetAttrs(p string, perm uint16, mtime int64) error {
	return d.with(p, func(n *inode) error {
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

func (d *disk) Rename(from, to string, how RenameMode) error {
	a, _ := d.link(from)
	b, err := d.link(to)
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
		d.change(nameChange{a, b}, b.to, a.to)
	default:
		d.change(nameChange{a, b}, nil, a.to)
	}
	return nil
}

func (d *disk) Unlink(p string) error { return d.removeName(p, false) }
func (d *disk) Rmdir(p string) error  { return d.removeName(p, true) }

func (d *disk) removeName(p string, dir bool) error {
	switch l, _ := d.link(p); {
	case l.to == nil:
		return fs.ErrNotExist
	case (l.to.Kind == Dir) != dir:
		return fs.ErrInvalid
	case len(l.to.kids) > 0:
		return fs.ErrExist
	default:
		d.change(nameChange{l}, nil)
		return nil
	}
}
