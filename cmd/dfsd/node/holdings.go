package node

import (
	"fmt"
	"slices"

	"dfs/cluster"
	"dfs/fs/meta"
)

// holdings finds out from the replicated state which data depends on which member.
type holdings struct {
	store  *store
	roster *roster
}

var _ dependents = (*holdings)(nil)

// Without implements member.Holdings.
func (h *holdings) Without(id cluster.PeerID) (all, there removalEffect, err error) {
	v, err := h.store.newest()
	if err != nil {
		return all, there, err
	}
	defer v.Close()
	without := func(stay []cluster.PeerID) (removalEffect, error) {
		e, err := v.Without([]cluster.PeerID{id}, stay)
		return removalEffect{Held: amount(e.Held), Only: amount(e.Only), Less: amount(e.Less)}, err
	}
	members := h.roster.view()
	stay, present := others(&members, id)
	if all, err = without(stay); err == nil {
		there, err = without(present)
	}
	return all, there, err
}

// LostWithout implements member.Holdings.
func (h *holdings) LostWithout(gone, stay []cluster.PeerID, limit int) (amount, []string, error) {
	v, err := h.store.newest()
	if err != nil {
		return amount{}, nil, err
	}
	defer v.Close()
	e, err := v.Without(gone, stay)
	if err != nil || e.Only.Extents == 0 {
		return amount{}, nil, err
	}
	paths, err := filesWithoutReplica(v, stay, limit)
	return amount(e.Only), paths, err
}

// others returns the other members whose replicas count, and those that can be read now. A member that is being emptied
// can be read.
func others(v *cluster.View, id cluster.PeerID) (stay, there []cluster.PeerID) {
	for _, p := range v.Peers {
		if p.ID == id {
			continue
		}
		if p.Counts() {
			stay = append(stay, p.ID)
		}
		if p.Available() {
			there = append(there, p.ID)
		}
	}
	return stay, there
}

// FilesLostWith implements member.Holdings.
func (h *holdings) FilesLostWith(id cluster.PeerID, limit int) (paths []string, err error) {
	v, err := h.store.newest()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	members := h.roster.view()
	_, there := others(&members, id)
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

const pathsLook = 1 << 18 // names to search for paths; files beyond that are given as inode numbers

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
		looked < pathsLook; todo = todo[1:] {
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
