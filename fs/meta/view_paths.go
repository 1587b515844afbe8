package meta

import (
	"slices"
	"strings"

	"dfs/net/fault"
)

// Names returns the names of an inode. complete is false if some are missing, because they are older than backlinks;
// see AllBacklinked. The root and orphans have no names. The error is fault.NotExist if the inode is gone.
func (v *StateView) Names(ino Ino) (names []NameInDir, complete bool, err error) {
	n, err := v.Stat(ino)
	if err != nil {
		return nil, false, err
	}
	if n.Parent.slot() == snapshotDirSlot { // the top of a snapshot has the backlink of the live directory
		return nil, false, nil
	}

	list, complete, err := backlinks(v.r, &n)
	if err != nil {
		return nil, false, err
	}
	for _, l := range list {
		l.dir = ino.slot().inoOf(l.dir)
		name, err := v.nameAt(ino, l, list)
		if err != nil {
			return nil, false, err
		}
		names = append(names, NameInDir{l.dir, name})
	}
	return names, complete, nil
}

// nameAt returns the name to which the backlink l leads. links has all backlinks of ino, l among them.
func (v *StateView) nameAt(ino Ino, l backlink, links []backlink) (string, error) {
	e, err := l.findDentry(v.r, ino, links)
	if err == nil && e.ino != ino {
		err = fault.New("names", fault.Corrupt, "inode %d is not where it says in directory %d", ino, l.dir)
	}
	return e.name, err
}

// Path returns one path of an inode, such as "/docs/a.txt". It returns "" if the inode is gone, or if it or a directory
// above it has no name that Names knows.
func (v *StateView) Path(ino Ino) (string, error) {
	if ino.slot() != liveSlot {
		return v.snapshotPath(ino)
	}

	var names []string
	for ino != Root {
		n, ok, err := getInode(v.r, ino)
		if err != nil || !ok || len(names) == depthMax {
			return "", err
		}

		list, _, err := backlinks(v.r, &n)
		if err != nil || len(list) == 0 {
			return "", err
		}
		name, err := v.nameAt(ino, list[0], list)
		if err != nil {
			return "", err
		}
		names = append(names, name)
		ino = list[0].dir
	}

	slices.Reverse(names)
	return "/" + strings.Join(names, "/"), nil
}

// pathsSearchMax is the most directory entries that Paths reads in its search.
const pathsSearchMax = 1 << 18

// Paths is Path for several inodes. While older names lack backlinks, it also searches a limited part of the tree.
func (v *StateView) Paths(inos ...Ino) ([]string, error) {
	paths := make([]string, len(inos))
	for i, ino := range inos {
		var err error
		paths[i], err = v.Path(ino)
		if err != nil {
			return nil, err
		}
	}

	if complete, err := v.AllBacklinked(); err != nil || complete {
		return paths, err
	}

	// Older names have no backlinks, so only a search from the root finds them.
	type dir struct {
		ino  Ino
		path string
	}
	examined := 0
	for todo := []dir{{Root, "/"}}; len(todo) > 0 && slices.Contains(paths, "") &&
		examined < pathsSearchMax; todo = todo[1:] {
		list, err := v.Entries(todo[0].ino, 0, pathsSearchMax-examined)
		if err != nil {
			return nil, err
		}
		examined += len(list)
		for _, e := range list {
			if e.Inode.Type == Dir {
				todo = append(todo, dir{e.Inode.Ino, todo[0].path + e.Name + "/"})
			}
			if i := slices.Index(inos, e.Inode.Ino); i >= 0 {
				paths[i] = todo[0].path + e.Name
			}
		}
	}
	return paths, nil
}
