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
	root          *memInode
	era           string
	tick          int64
	lastIno       uint64
	freeInos      []uint64
	journal       []nameChange // not yet durable
	sharedFolders []string
	capacity      int64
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
	dir   *memInode
	name  string
	inode *memInode
}

// nameChange has the directory entries as they were before one atomic change.
type nameChange []dirEntry

var _ Tree = (*memDisk)(nil)

func newMemDisk(clock int64) *memDisk {
	d := &memDisk{tick: clock, capacity: 1 << 40}
	d.root = d.newInode(FileInfo{Kind: Dir, Perm: 0o755})
	return d
}

func (d *memDisk) now() int64 {
	d.tick++
	return d.tick
}

func (d *memDisk) newInode(info FileInfo) *memInode {
	n := &memInode{inodeContents: inodeContents{
		FileInfo: FileInfo{Kind: info.Kind, Perm: info.Perm, Mtime: d.now(), Ctime: d.now()},
	}}
	if len(d.freeInos) > 0 {
		n.Ino, d.freeInos = d.freeInos[0], d.freeInos[1:]
	} else {
		d.lastIno++
		n.Ino = d.lastIno
	}
	n.durable = n.inodeContents
	if info.Kind == Dir {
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

func (e dirEntry) set(n *memInode) {
	delete(e.dir.children, e.name)
	if n != nil {
		e.dir.children[e.name] = n
	}
}

func (d *memDisk) changeEntries(entries nameChange, inodes ...*memInode) {
	d.journal = append(d.journal, entries)
	for i, entry := range entries {
		entry.set(inodes[i])
		if inodes[i] != nil {
			inodes[i].Ctime = d.now()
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
	keptChanges := 0
	if rng != nil {
		keptChanges = rng.IntN(len(d.journal) + 1)
	}

	for _, entries := range slices.Backward(d.journal[keptChanges:]) {
		for _, entry := range entries {
			entry.set(entry.inode)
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
	for name, child := range c.children {
		c.children[name] = child.clone()
	}
	return c
}

func (d *memDisk) restore(backup *memInode) {
	d.root = backup.clone()
	d.journal = nil
	d.freeInos = nil
}

func (d *memDisk) Era() string  { return d.era }
func (d *memDisk) Close() error { return nil }

func (d *memDisk) SharedFolders() ([]string, error) { return d.sharedFolders, nil }

func (d *memDisk) Denied(string) (uint16, error) { return 0, nil }

func (d *memDisk) Free() (int64, error) {
	free := d.capacity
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

func callForEachPath(paths []string, call func(string) error) (errs []error) {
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
		for i, entries := range slices.Backward(d.journal) {
			if slices.ContainsFunc(entries, func(entry dirEntry) bool { return entry.dir == n }) {
				d.journal = d.journal[i+1:]
				break
			}
		}
		return nil
	})
}

func (d *memDisk) Writers(paths []string) []error { return callForEachPath(paths, d.checkNoWriter) }
func (d *memDisk) Sync(paths []string) []error    { return callForEachPath(paths, d.sync) }

func (d *memDisk) Create(p string, info FileInfo, replaces string, content io.Reader) error {
	entry, err := d.lookupEntry(p)
	if err != nil {
		return err
	}
	if entry.inode != nil {
		return fs.ErrExist
	}

	if old := d.find(replaces); old != nil {
		info.Perm = WithExecutable(old.Perm, info)
	}
	n := d.newInode(info)
	d.changeEntries(nameChange{entry}, n)

	if !info.hasBytes() {
		return nil
	}

	data, err := io.ReadAll(content)
	d.setData(n, string(data))
	n.Mtime = info.Mtime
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

func (d *memDisk) Rename(from, to string, mode RenameMode) error {
	source, _ := d.lookupEntry(from)
	target, err := d.lookupEntry(to)
	switch {
	case err != nil:
		return err
	case source.inode == nil, mode == Exchange && target.inode == nil:
		return fs.ErrNotExist
	case mode == NoReplace && target.inode != nil:
		return fs.ErrExist
	case strings.HasPrefix(to+"/", from+"/"):
		return fs.ErrInvalid
	case mode == Exchange:
		d.changeEntries(nameChange{source, target}, target.inode, source.inode)
	default:
		d.changeEntries(nameChange{source, target}, nil, source.inode)
	}
	return nil
}

func (d *memDisk) Unlink(p string) error { return d.removeName(p, false) }
func (d *memDisk) Rmdir(p string) error  { return d.removeName(p, true) }

func (d *memDisk) removeName(p string, isDir bool) error {
	switch entry, _ := d.lookupEntry(p); {
	case entry.inode == nil:
		return fs.ErrNotExist
	case (entry.inode.Kind == Dir) != isDir:
		return fs.ErrInvalid
	case len(entry.inode.children) > 0:
		return fs.ErrExist
	default:
		d.changeEntries(nameChange{entry}, nil)
		return nil
	}
}
