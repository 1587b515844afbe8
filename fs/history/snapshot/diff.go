package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"dfs/fs/meta"
	"dfs/net/fault"
)

// Kinds of differences. They are in the output of dfsctl.
const (
	Added      = "added"
	Removed    = "removed"
	Modified   = "modified"   // its bytes were written
	Replaced   = "replaced"   // the name belongs to another file, whose bytes may be the same
	Attributes = "attributes" // only its owner, mode, time or extended attributes differ
	Unreadable = "unreadable" // a directory that the user may not list, or one with a path beyond pathMax
	Excluded   = "excluded"   // a directory that one of the snapshots leaves out
)

// pathMax limits the depth of a comparison, whose memory grows with the square of the depth.
const pathMax = 8192

// Difference is a path that differs between two trees.
type Difference struct {
	Kind string
	Path string // below the tops of the trees; "": the tops themselves
	Type meta.InodeType
}

// SameBytes reports whether two inodes are one file with the same contents.
func SameBytes(a, b meta.Inode) bool {
	return meta.LiveIno(a.Ino) == meta.LiveIno(b.Ino) && a.DataGen == b.DataGen && a.Size == b.Size &&
		a.TruncGen == b.TruncGen
}

// TreeComparison compares two trees by their metadata. It reads no bytes.
type TreeComparison struct {
	View     *meta.StateView
	MayList  func(meta.Inode) (bool, error)
	Excluded []meta.Ino // live numbers of the directories that either tree leaves out
	// Found gets the differences in the order of their paths, until it returns false. Of a directory that only one tree
	// has, it does not get the entries.
	Found func(Difference) bool

	inodeBuffer []meta.Inode // findEqualFiles reuses it
}

// errStopEarly ends a comparison early.
var errStopEarly = errors.New("enough")

// Run compares a with b. If after is set, it continues after the difference with that path.
func (c *TreeComparison) Run(ctx context.Context, a, b meta.Inode, after *string) error {
	var skip []string
	if after != nil {
		skip = append([]string{""}, strings.FieldsFunc(*after, func(r rune) bool { return r == '/' })...)
	}
	if err := c.compare(ctx, "", a, b, skip); !errors.Is(err, errStopEarly) {
		return err
	}
	return nil
}

func (c *TreeComparison) report(kind, path string, t meta.InodeType) error {
	if kind != "" && !c.Found(Difference{kind, path, t}) {
		return errStopEarly
	}
	return nil
}

// compare compares one path. skip is empty, or the rest of the path that was reported last, beginning with this name.
func (c *TreeComparison) compare(ctx context.Context, path string, a, b meta.Inode, skip []string) error {
	kind, err := c.differenceKind(a, b)
	if len(path) > pathMax && a.Type == meta.Dir && b.Type == meta.Dir {
		kind = Unreadable
	}

	if err == nil && len(skip) == 0 {
		err = c.report(kind, path, cmp.Or(b.Type, a.Type))
	}
	if err != nil || a.Type != meta.Dir || b.Type != meta.Dir || kind == Unreadable {
		return err
	}

	pairs, err := c.pairEntries(a, b)
	if err != nil {
		return err
	}
	pairs = slices.DeleteFunc(pairs, func(p entryPair) bool { return len(skip) > 1 && p.name < skip[1] })
	pairs, err = c.withoutEqualFiles(ctx, pairs)
	if err != nil {
		return err
	}
	slices.SortFunc(pairs, func(x, y entryPair) int { return strings.Compare(x.name, y.name) })

	for _, p := range pairs {
		var rest []string
		if len(skip) > 1 && p.name == skip[1] {
			rest = skip[1:]
		}

		if err := checkContext(ctx); err != nil {
			return err
		}

		var sides [2]meta.Inode
		for i, ino := range p.inos {
			if ino != 0 && err == nil {
				sides[i], err = c.View.Stat(ino)
			}
		}
		if err == nil {
			err = c.compare(ctx, strings.TrimPrefix(path+"/"+p.name, "/"), sides[0], sides[1], rest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkContext(ctx context.Context) error {
	if ctx.Err() != nil {
		return fault.WrapKind("snapshot diff", fault.KindOfContext(ctx), ctx.Err())
	}
	return nil
}

// entryPair is a name in two directories. An inode is 0 where the name is missing.
type entryPair struct {
	name  string
	inos  [2]meta.Ino
	isDir bool // the second inode is a directory
}

// pairEntries returns the names of two directories.
func (c *TreeComparison) pairEntries(a, b meta.Inode) ([]entryPair, error) {
	same, err := c.View.HaveSameEntries(a.Ino, b.Ino)
	if err != nil {
		return nil, err
	}

	pairs := make([]entryPair, 0, b.Size)
	err = c.eachEntry(b.Ino, func(e *meta.Dentry) {
		pair := entryPair{name: e.Name, inos: [2]meta.Ino{1: e.Inode.Ino}, isDir: e.Inode.Type == meta.Dir}
		if same {
			pair.inos[0] = e.Inode.Ino.InTreeOf(a.Ino)
		}
		pairs = append(pairs, pair)
	})
	if err != nil || same {
		return pairs, err
	}

	indexOf := make(map[string]int, len(pairs))
	for i, p := range pairs {
		indexOf[p.name] = i
	}
	err = c.eachEntry(a.Ino, func(e *meta.Dentry) {
		if i, known := indexOf[e.Name]; known {
			pairs[i].inos[0] = e.Inode.Ino
		} else {
			pairs = append(pairs, entryPair{name: e.Name, inos: [2]meta.Ino{0: e.Inode.Ino}})
		}
	})
	return pairs, err
}

func (c *TreeComparison) eachEntry(dir meta.Ino, fn func(*meta.Dentry)) error {
	const page = 4096
	for after := meta.DirCursor(0); ; {
		list, err := c.View.Entries(dir, after, page)
		if err != nil {
			return err
		}
		for i := range list {
			fn(&list[i])
		}
		if len(list) < page {
			return nil
		}
		after = list[page-1].Cursor
	}
}

// statBatch is the number of files whose inodes a comparison reads at once.
const statBatch = 1024

// withoutEqualFiles returns the pairs that are directories or differ, in any order. Most files are unchanged, and
// reading them in the order of their numbers is several times faster than in that of their names.
func (c *TreeComparison) withoutEqualFiles(ctx context.Context, pairs []entryPair) (rest []entryPair, _ error) {
	sameInode := make([]entryPair, 0, len(pairs))
	for _, p := range pairs {
		if !p.isDir && meta.LiveIno(p.inos[0]) == meta.LiveIno(p.inos[1]) {
			sameInode = append(sameInode, p)
		} else {
			rest = append(rest, p)
		}
	}
	slices.SortFunc(sameInode, func(x, y entryPair) int { return cmp.Compare(x.inos[0], y.inos[0]) })

	for batch := range slices.Chunk(sameInode, statBatch) {
		if err := checkContext(ctx); err != nil {
			return nil, err
		}
		batch, err := c.keepMaybeChanged(batch)
		if err != nil {
			return nil, err
		}
		isEqual, err := c.findEqualFiles(batch)
		if err != nil {
			return nil, err
		}
		for i, p := range batch {
			if !isEqual[i] {
				rest = append(rest, p)
			}
		}
	}
	return rest, nil
}

// keepMaybeChanged removes the files that the history shows to be untouched. There must be at least one pair, and the
// inodes must be in ascending order.
func (c *TreeComparison) keepMaybeChanged(pairs []entryPair) ([]entryPair, error) {
	files := make([]meta.Ino, len(pairs))
	for i, p := range pairs {
		files[i] = meta.LiveIno(p.inos[0])
	}
	changed, err := c.View.MaybeChanged(pairs[0].inos[0], pairs[0].inos[1], files)
	if err != nil {
		return nil, err
	}

	return slices.DeleteFunc(pairs, func(p entryPair) bool {
		_, found := slices.BinarySearch(changed, meta.LiveIno(p.inos[0]))
		return !found
	}), nil
}

// findEqualFiles reports for each pair of files whether it has no difference. The inodes must be in ascending order.
func (c *TreeComparison) findEqualFiles(pairs []entryPair) (isEqual []bool, firstErr error) {
	var inos [2][]meta.Ino
	for _, p := range pairs {
		inos[0] = append(inos[0], p.inos[0])
		inos[1] = append(inos[1], p.inos[1])
	}

	before := slices.Grow(c.inodeBuffer[:0], len(pairs))[:len(pairs)]
	clear(before)
	c.inodeBuffer = before
	if err := c.View.StatEach(inos[0], func(i int, n meta.Inode) { before[i] = n }); err != nil {
		return nil, err
	}

	isEqual = make([]bool, len(pairs))
	err := c.View.StatEach(inos[1], func(i int, n meta.Inode) {
		kind, err := c.differenceKind(before[i], n)
		isEqual[i] = kind == ""
		firstErr = cmp.Or(firstErr, err)
	})
	return isEqual, cmp.Or(err, firstErr)
}

// differenceKind returns how two inodes differ, or "". The time and the number of a directory do not count.
func (c *TreeComparison) differenceKind(a, b meta.Inode) (string, error) {
	switch dirs := a.Type == meta.Dir && b.Type == meta.Dir; {
	case (a.Ino == 0 || b.Ino == 0) && slices.Contains(c.Excluded, meta.LiveIno(cmp.Or(a.Ino, b.Ino))):
		return Excluded, nil
	case a.Ino == 0:
		return Added, nil
	case b.Ino == 0:
		return Removed, nil
	case dirs:
		for _, d := range []meta.Inode{a, b} {
			if ok, err := c.MayList(d); err != nil || !ok {
				return Unreadable, err
			}
		}
	case meta.LiveIno(a.Ino) != meta.LiveIno(b.Ino):
		return Replaced, nil
	case !SameBytes(a, b):
		return Modified, nil
	case a.Mtime != b.Mtime:
		return Attributes, nil
	}

	if a.Mode != b.Mode || a.UID != b.UID || a.GID != b.GID || a.Flags != b.Flags || a.Xattrs != b.Xattrs {
		return Attributes, nil
	}
	if a.Xattrs == 0 || (meta.LiveIno(a.Ino) == meta.LiveIno(b.Ino) && a.Ctime == b.Ctime) {
		return "", nil
	}

	names, err := c.View.Xattrs(a.Ino)
	for _, name := range names {
		x, errA := c.View.Xattr(a.Ino, name)
		y, errB := c.View.Xattr(b.Ino, name)
		if errors.Is(errB, fault.NotExist) {
			return Attributes, nil
		}
		if err := cmp.Or(errA, errB); err != nil || !bytes.Equal(x, y) {
			return Attributes, err
		}
	}
	return "", err
}
