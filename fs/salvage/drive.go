package salvage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"

	"dfs/blockstore"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/writeback"
	"dfs/net/fault"
)

// recoveredMetadata is the metadata of the files to copy.
type recoveredMetadata struct {
	view            *meta.StateView
	journaledWrites map[meta.Ino][]writeback.Changes // bytes that only a journal has, the oldest first
	doubtReasons    map[meta.Ino]string              // files that may not be whole, with the reason
	// sessions whose journal is absent, damaged or cannot be decrypted
	unreadSessions map[uint64]bool

	mayBeOutdated bool // the cluster may have had later changes
	// if so: the newest extent of each file that was written after its ctime
	laterExtents map[meta.Ino]extentWithWriteTime

	checkpointTime int64             // Report.Checkpoint, or 0
	unknownFiles   map[meta.Ino]bool // unknown files with extents from after that time

	gaps          *kvStoreWithLostKeys // nil: the state is whole
	visitedInodes map[meta.Ino]bool    // with gaps: the inodes that the present walk has reached
}

// pageSize is the number of names or extents that are read at once.
const pageSize = 256

// findDirectory returns the directory at a path of the drive.
func (m *recoveredMetadata) findDirectory(path string) (meta.Inode, error) {
	start, rest := m.resolvePathStart(path)
	st := m.stat(start, meta.Dir)
	err := error(nil)
	for name := range strings.SplitSeq(rest, "/") {
		if err == nil && name != "" && name != "." {
			st, err = m.view.Lookup(st.Ino, name)
		}
	}
	if err == nil && st.Type != meta.Dir {
		err = fault.NotDir
	}
	return st, fault.Advise(fault.Wrap(op+": "+printable(path), err),
		"give --only a directory as seen from the top of the drive, such as /photos")
}

// stat returns an inode. If that is lost, the result has no type, or is a private directory if typ asks for one.
func (m *recoveredMetadata) stat(ino meta.Ino, typ meta.InodeType) (st meta.Inode) {
	var err error
	if m.gaps.hitsGapDuring(func() { st, err = m.view.Stat(ino) }) {
		m.doubtReasons[ino] = damagedMetadataCause
	}
	switch {
	case err == nil:
		return st
	case typ == meta.Dir:
		return meta.Inode{Ino: ino, Type: meta.Dir, Mode: 0o700, Nlink: 2}
	}
	return meta.Inode{Ino: ino}
}

// beginWalk must precede each walk of the tree. Old entries in a gap may form a cycle of directories.
func (m *recoveredMetadata) beginWalk(top meta.Ino) {
	if m.gaps != nil {
		m.visitedInodes = map[meta.Ino]bool{top: true}
	}
}

// forEachEntry calls fn for the entries of a directory. whole is false if some may be lost.
func (m *recoveredMetadata) forEachEntry(
	ctx context.Context, dir meta.Ino, fn func(meta.Dentry) error,
) (whole bool, err error) {
	whole = true
	for after := meta.DirCursor(0); ; {
		var list []meta.Dentry
		if m.gaps.hitsGapDuring(func() { list, err = m.view.Entries(dir, after, pageSize) }) {
			whole = false
		}

		for _, e := range list {
			if after, err = e.Cursor, cmp.Or(err, ctx.Err()); err != nil {
				break
			}

			// Old entries in a gap may form a cycle, so each directory is entered only once.
			if e.Inode.Type == meta.Dir && m.visitedInodes[e.Inode.Ino] {
				continue
			}
			if m.visitedInodes != nil {
				m.visitedInodes[e.Inode.Ino] = true
			}
			e.Inode = m.stat(e.Inode.Ino, e.Inode.Type)
			err = fn(e)
		}

		if err != nil || len(list) < pageSize {
			return whole, err
		}
	}
}

// treeBytes returns the bytes of the files below dir, without holes. linked collects the files with several names.
func (m *recoveredMetadata) treeBytes(
	ctx context.Context, dir meta.Ino, linked map[meta.Ino]bool,
) (sum int64, err error) {
	_, err = m.forEachEntry(ctx, dir, func(e meta.Dentry) error {
		st := e.Inode
		if st.Type == meta.Dir {
			n, err := m.treeBytes(ctx, st.Ino, linked)
			sum += n
			return err
		}
		if st.Type != meta.File || linked[st.Ino] {
			return nil
		}
		if st.Nlink > 1 {
			linked[st.Ino] = true
		}

		blocks, err := m.view.Blocks(st)
		sum += min(int64(blocks)*blockstore.Size, st.Size)
		return err
	})
	return sum, err
}

// extentWithWriteTime is an extent on a disk.
type extentWithWriteTime struct {
	id   blockstore.ID
	time int64
}

// noteStoredExtent collects the extents that may belong to changes which the metadata lacks.
func (m *recoveredMetadata) noteStoredExtent(id blockstore.ID, n blockstore.ExtentOwner) {
	ino := meta.Ino(n.Ino)
	if st, err := m.view.Stat(ino); err == nil && n.Time > max(int64(st.Ctime), m.laterExtents[ino].time) {
		m.laterExtents[ino] = extentWithWriteTime{id, n.Time}
	} else if errors.Is(err, fault.NotExist) && ino != 0 && m.checkpointTime != 0 && n.Time > m.checkpointTime {
		m.unknownFiles[ino] = true
	}
}

// noteMapped records that the map of a file has e. So no extent up to the age of e is a later change, also if a stripe
// has replaced it.
func (m *recoveredMetadata) noteMapped(ino meta.Ino, e extent.Extent) {
	const clock = 6 // bytes at the start of an ID
	if w, ok := m.laterExtents[ino]; ok && e.Inline == "" && bytes.Compare(w.id[:clock], e.Span.Extent[:clock]) <= 0 {
		delete(m.laterExtents, ino)
	}
}

// doubtReason returns the reason why a file whose extents can all be read may still lack bytes, or "". Call it after
// noteMapped.
func (m *recoveredMetadata) doubtReason(st meta.Inode) string {
	if m.journaledWrites[st.Ino] == nil {
		if _, changed := m.laterExtents[st.Ino]; changed {
			return "by the clocks it was written after the metadata ends, so it may be an old or unfinished version"
		}
		if st.DelegatedTo != 0 && st.Writer == 0 && (m.mayBeOutdated || m.unreadSessions[st.DelegatedTo]) {
			return "it has no bytes yet; if it had any, they are in a log or journal that is missing or damaged"
		}
	}
	return ""
}

// fileAttributes is everything about a file except its names and bytes.
type fileAttributes struct {
	meta.Inode
	xattrs []xattr
}

type xattr struct {
	name  string
	value []byte
}

// attributes returns those of st. ACLs come last, because they may take away the right to set other attributes.
func (m *recoveredMetadata) attributes(st meta.Inode) (a fileAttributes, err error) {
	a.Inode = st
	if st.Xattrs == 0 {
		return a, nil
	}
	names, err := m.view.Xattrs(st.Ino)
	for _, acls := range []bool{false, true} {
		for _, name := range names {
			if err == nil && meta.IsACL(name) == acls {
				x := xattr{name: name}
				x.value, err = m.view.Xattr(st.Ino, name)
				a.xattrs = append(a.xattrs, x)
			}
		}
	}
	return a, err
}
