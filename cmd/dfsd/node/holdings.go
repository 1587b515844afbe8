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

// without returns the data that would be lost, or lack copies, without member id. It assumes that all other members
// remain, and also that only the present ones remain.
func (h *holdings) without(id cluster.PeerID) (all, there meta.RemovalEffect, err error) {
	v, err := h.store.newest()
	if err != nil {
		return all, there, err
	}
	defer v.Close()
	members := h.roster.view()
	stay, present := others(&members, id)
	if all, err = v.Without([]cluster.PeerID{id}, stay); err == nil {
		there, err = v.Without([]cluster.PeerID{id}, present)
	}
	return all, there, err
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

// filesLostWith returns the paths of up to limit files that would lose data with member id.
func (h *holdings) filesLostWith(id cluster.PeerID, limit int) (paths []string, err error) {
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
