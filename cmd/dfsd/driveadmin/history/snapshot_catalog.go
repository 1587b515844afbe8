package history

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"dfs/cluster/admin"
	"dfs/cluster/people"
	"dfs/cmd/dfsd/driveadmin/access"
	"dfs/fs/acl"
	"dfs/fs/history/snapshot"
	"dfs/fs/meta"
	"dfs/net/fault"
	"dfs/net/fspath"
)

// Catalog finds snapshots by paths and names, in one state and for one user. A user sees a snapshot if the
// mount would let that user reach it.
//
// A snapshot belongs to the present path of its directory. It is also found under the path that was recorded when it
// was taken, because the directory may have been renamed or removed since.
type Catalog struct {
	op                 string
	view               *meta.StateView
	user               access.User
	visibleEntries     []catalogEntry // the oldest first
	unreachableEntries []catalogEntry // those that the user took, and cannot reach any more
	locations          map[meta.Ino]snapshottedDirPath
}

// catalogEntry is a snapshot, and perhaps an inode in it.
type catalogEntry struct {
	meta.Snapshot
	doc admin.Snapshot

	relPath string // the path of the inode, relative to the top
	inode   meta.Inode
}

// snapshottedDirPath is where a directory with snapshots or a schedule is.
type snapshottedDirPath struct {
	path      string // the recorded one if it is gone
	isRemoved bool
	isVisible bool // by the user
}

// NewCatalog reads the snapshots of v. Its errors name the operation op.
func NewCatalog(
	op string, v *meta.StateView, user access.User, users *people.Map,
) (*Catalog, error) {
	c := &Catalog{op: op, view: v, user: user, locations: map[meta.Ino]snapshottedDirPath{}}
	all, err := v.Snapshots()
	for _, s := range all {
		location, err := c.locationOf(s.Dir, s.Path)
		if err != nil {
			return nil, err
		}
		// Its owner must be able to delete it, but need not learn where it is now.
		if !location.isVisible && s.Owner == user.UID {
			location.path = s.Path
		}
		if entry := (catalogEntry{
			Snapshot: s,
			doc:      describeSnapshot(s, location.path, location.isRemoved, users),
		}); location.isVisible {
			entry.doc.Excluded, err = c.excludedPaths(s)
			if err != nil {
				return nil, err
			}
			c.visibleEntries = append(c.visibleEntries, entry)
		} else if s.Owner == user.UID {
			c.unreachableEntries = append(c.unreachableEntries, entry)
		}
	}
	return c, err
}

func describeSnapshot(s meta.Snapshot, dir string, gone bool, users *people.Map) admin.Snapshot {
	snapshotsDir := path.Join(dir, meta.SnapshotsName)
	if gone {
		snapshotsDir = "/" + meta.RemovedSnapshotsName(s.Dir)
	}
	return admin.Snapshot{
		ID:        snapshot.ID(s),
		Name:      s.Name,
		Dir:       admin.Path(dir),
		Gone:      gone,
		At:        admin.Path(path.Join(snapshotsDir, s.Name)),
		Time:      time.Unix(0, int64(s.Time)).UTC(),
		Scheduled: s.Scheduled,
		Owner:     users.Here(s.Owner),
	}
}

// locationOf returns where a directory is that once had the recorded path.
func (c *Catalog) locationOf(dir meta.Ino, recordedPath string) (location snapshottedDirPath, err error) {
	location, known := c.locations[dir]
	if !known {
		if location, err = c.locate(dir); err != nil {
			return location, err
		}
		c.locations[dir] = location
	}
	location.path = cmp.Or(location.path, recordedPath)
	return location, nil
}

func (c *Catalog) locate(dir meta.Ino) (location snapshottedDirPath, err error) {
	location.isRemoved, err = snapshot.IsRemoved(c.view, dir)
	if err != nil {
		return location, err
	}
	lookupPath := "/" + meta.RemovedSnapshotsName(dir)
	if !location.isRemoved {
		paths, err := c.view.Paths(dir)
		if err != nil {
			return location, err
		}
		location.path = paths[0]
		lookupPath = paths[0]
	}
	location.isVisible = c.user.UID == 0
	if location.isVisible || lookupPath == "" {
		return location, nil
	}
	n, err := c.lookupBelow(meta.Root, lookupPath)
	if err == nil && n.Ino != 0 {
		location.isVisible, err = c.user.CanAccess(c.view, n, acl.MaySearch)
	}
	return location, err
}

// lookupBelow returns the inode at a path below a directory. Its number is 0 if there is none that the user may see. It
// follows no symbolic link, because that could lead out of a snapshot.
func (c *Catalog) lookupBelow(top meta.Ino, relPath string) (meta.Inode, error) {
	n, err := c.view.Stat(top)
	for name := range strings.FieldsFuncSeq(relPath, func(r rune) bool { return r == '/' }) {
		if err == nil {
			n, err = c.user.View(c.view).Lookup(n.Ino, name)
		}
	}
	if errors.Is(err, fault.NotExist) || errors.Is(err, fault.NotDir) || errors.Is(err, fault.Permission) {
		return meta.Inode{}, nil
	}
	return n, err
}

// liveInode returns the live inode at a path, as lookupBelow does.
func (c *Catalog) liveInode(targetPath string) (meta.Inode, error) {
	n, err := c.lookupBelow(meta.Root, targetPath)
	if err == nil && n.Ino.InSnapshot() {
		err = errInSnapshot(c.op, targetPath)
	}
	return n, err
}

// relativePath returns a path relative to dir, and whether it is dir or lies below it.
func relativePath(dir, targetPath string) (string, bool) {
	rest, ok := strings.CutPrefix(targetPath+"/", strings.TrimSuffix(dir, "/")+"/")
	return strings.TrimSuffix(rest, "/"), ok
}

// snapshotsWithPath returns the snapshots that have a clean path, with its inodes.
func (c *Catalog) snapshotsWithPath(targetPath string) (list []catalogEntry, err error) {
	for _, entry := range c.visibleEntries {
		for _, dir := range []string{string(entry.doc.Dir), entry.Path} {
			var covers bool
			entry.relPath, covers = relativePath(dir, targetPath)
			if !covers {
				continue
			}
			entry.inode, err = c.lookupBelow(entry.Root(), entry.relPath)
			if err != nil {
				return nil, err
			}
			if entry.inode.Ino != 0 {
				list = append(list, entry)
				break
			}
		}
	}
	return list, nil
}

// snapshotsOfDir returns the snapshots of the directory at a path, and of removed directories that had this path.
func (c *Catalog) snapshotsOfDir(dir string) ([]catalogEntry, error) {
	dir = path.Clean(dir)
	_, err := c.liveInode(dir)
	return slices.DeleteFunc(slices.Concat(c.visibleEntries, c.unreachableEntries), func(f catalogEntry) bool {
		return string(f.doc.Dir) != dir
	}), err
}

func (f catalogEntry) matches(name string) bool { return f.Name == name || f.doc.ID == name }

// pickByName returns the one snapshot of a list that has a name or ID. The list was made for the given path.
func (c *Catalog) pickByName(
	list []catalogEntry, targetPath, name string,
) (catalogEntry, error) {
	list = slices.DeleteFunc(slices.Clone(list), func(f catalogEntry) bool { return !f.matches(name) })
	switch len(list) {
	case 0:
		return catalogEntry{},
			fault.Advise(fault.New(c.op, fault.NotExist, "%q has no snapshot %q", targetPath, name),
				"dfsctl snapshot list")
	case 1:
		return list[0], nil
	}
	var choices []string
	for _, f := range list[:min(len(list), 5)] {
		choices = append(choices, fmt.Sprintf("%s (%q at %s)", f.doc.ID, f.doc.Dir, f.doc.Time.Format(time.RFC3339)))
	}
	return catalogEntry{},
		fault.Advise(fault.New(c.op, fault.Conflict, "%q has %d snapshots with the name %q", targetPath, len(list),
			name), "the same command with %s in place of the name", strings.Join(choices, " or "))
}

// find returns a path in the snapshot with a name or ID.
func (c *Catalog) find(targetPath, name string) (catalogEntry, error) {
	if _, err := c.liveInode(targetPath); err != nil {
		return catalogEntry{}, err
	}
	list, err := c.snapshotsWithPath(targetPath)
	if err != nil {
		return catalogEntry{}, err
	}
	if !slices.ContainsFunc(list, func(f catalogEntry) bool { return f.matches(name) }) {
		for _, f := range c.visibleEntries {
			if fspath.IsWithin(targetPath, string(f.doc.Dir)) && f.matches(name) {
				return catalogEntry{},
					fault.Advise(c.missingPathError(f, targetPath, name), "dfsctl snapshot list PATH")
			}
		}
	}
	return c.pickByName(list, targetPath, name)
}

// missingPathError says why entry, which the user knows under this name, lacks a path.
func (c *Catalog) missingPathError(entry catalogEntry, targetPath, name string) error {
	for _, below := range entry.doc.Excluded {
		if dir := path.Join(string(entry.doc.Dir), string(below)); fspath.IsWithin(targetPath, dir) {
			return fault.New(c.op, fault.NotExist, "the snapshot %q leaves out %q", name, dir)
		}
	}
	return fault.New(c.op, fault.NotExist, "%q is not in the snapshot %q, or you may not see it there", targetPath,
		name)
}

// PathOfShadowExtent returns the path of an extent's file in the newest snapshot that reads the extent, and in which
// the user may see the file and accept returns true for it. The result is "" if there is no such snapshot.
func (c *Catalog) PathOfShadowExtent(
	e meta.UnderReplicated, accept func(meta.Inode) bool,
) (admin.Path, error) {
	ino, after, upto, err := c.view.SnapshotsReading(e)
	if err != nil {
		return "", err
	}
	for _, entry := range slices.Backward(c.visibleEntries) {
		if entry.Number <= after || entry.Number > upto {
			continue
		}
		relPath, found, err := c.view.PathIn(entry.Snapshot, ino)
		if err != nil {
			return "", err
		}
		if !found {
			continue
		}

		file, err := c.lookupBelow(entry.Root(), relPath)
		if err != nil {
			return "", err
		}
		if file.Ino != 0 && accept(file) {
			return admin.Path(path.Join(string(entry.doc.At), relPath)), nil
		}
	}
	return "", nil
}

func (f catalogEntry) version() admin.Version {
	return admin.Version{
		Snapshot: f.doc,
		At:       admin.Path(path.Join(string(f.doc.At), f.relPath)),
		Ino:      f.inode.ShownIno(),
		Type:     access.TypeName(f.inode.Type),
		Size:     f.inode.Size,
		Mtime:    time.Unix(0, int64(f.inode.Mtime)).UTC(),
	}
}
