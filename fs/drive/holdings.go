package drive

import (
	"fmt"
	"slices"

	"dfs/cluster"
	"dfs/cluster/member"
	"dfs/cluster/roster"
	"dfs/fs/meta"
)

// Holdings finds out from the replicated state which data depends on which member.
type Holdings struct {
	Store  *Store
	Roster *roster.Roster
}

var _ member.Holdings = (*Holdings)(nil)

// Without implements member.Holdings.
func (h *Holdings) Without(id cluster.PeerID) (all, there member.RemovalEffect, err error) {
	v, err := h.Store.NewestImage()
	if err != nil {
		return all, there, err
	}
	defer v.Close()
	without := func(stay []cluster.PeerID) (member.RemovalEffect, error) {
		e, err := v.Without([]cluster.PeerID{id}, stay)
		return member.RemovalEffect{Held: member.Amount(e.Held), Only: member.Amount(e.Only),
			Less: member.Amount(e.Less)}, err
	}
	members := h.Roster.View()
	stay, present := roster.Others(&members, id)
	if all, err = without(stay); err == nil {
		there, err = without(present)
	}
	return all, there, err
}

// LostWithout implements member.Holdings.
func (h *Holdings) LostWithout(gone, stay []cluster.PeerID, limit int) (member.Amount, []string, error) {
	v, err := h.Store.NewestImage()
	if err != nil {
		return member.Amount{}, nil, err
	}
	defer v.Close()
	e, err := v.Without(gone, stay)
	if err != nil || e.Only.Extents == 0 {
		return member.Amount{}, nil, err
	}
	paths, err := filesWithoutReplica(v, stay, limit)
	return member.Amount(e.Only), paths, err
}

// FilesLostWith implements member.Holdings.
func (h *Holdings) FilesLostWith(id cluster.PeerID, limit int) (paths []string, err error) {
	v, err := h.Store.NewestImage()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	members := h.Roster.View()
	_, there := roster.Others(&members, id)
	return filesWithoutReplica(v, there, limit)
}

// filesWithoutReplica returns the paths of up to limit files with an extent that has no replica on any of the given
// peers.
func filesWithoutReplica(v *meta.Image, there []cluster.PeerID, limit int) (paths []string, err error) {
	var inos []meta.Ino
	for at, done := (meta.Place{}), false; !done && len(inos) < limit; {
		var more []meta.Ino
		if more, at, done, err = v.WithoutReplicaOn(there, at, 1<<16, limit-len(inos)); err != nil {
			return nil, err
		}
		for _, ino := range more {
			if !slices.Contains(inos, ino) {
				inos = append(inos, ino)
			}
		}
	}
	return pathsTo(v, inos)
}

const PathsLook = 1 << 18 // names to search for paths; files beyond that are given as inode numbers

// pathsTo returns the paths of files. For a file that it does not find, or that has no name any more, it returns the
// inode number.
func pathsTo(v meta.View, inos []meta.Ino) ([]string, error) {
	found := map[meta.Ino]string{}
	type dir struct {
		ino  meta.Ino
		path string
	}
	looked := 0
	for todo := []dir{{meta.Root, "/"}}; len(todo) > 0 && len(found) < len(inos) &&
		looked < PathsLook; todo = todo[1:] {
		for after, more := meta.Cursor(0), true; more; {
			list, err := v.List(todo[0].ino, after, 1024)
			if err != nil {
				return nil, err
			}
			more = len(list) == 1024
			looked += len(list)
			for _, e := range list {
				after = e.Cursor
				switch {
				case e.Inode.Type == meta.Dir:
					todo = append(todo, dir{e.Inode.Ino, todo[0].path + e.Name + "/"})
				case slices.Contains(inos, e.Inode.Ino):
					found[e.Inode.Ino] = todo[0].path + e.Name
				}
			}
		}
	}
	paths := make([]string, len(inos))
	for i, ino := range inos {
		if paths[i] = found[ino]; paths[i] == "" {
			paths[i] = fmt.Sprintf("inode %d", ino)
		}
	}
	return paths, nil
}
