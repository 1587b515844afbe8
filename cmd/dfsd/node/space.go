package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"dfs/blockstore/pool"
	"dfs/blockstore/segment"
	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/cluster/placement"
	"dfs/fs/meta"
)

// offer returns the default capacity: nine tenths of the disk's free bytes plus the bytes that the peer already uses. A
// new peer is refused if its disk is too small. A peer with data starts, however full its disk has become.
func (d *directory) offer() (int64, error) {
	free, err := FreeSpace(d.path)
	if err != nil {
		return 0, fault.Wrap("capacity", err)
	}
	var held int64
	err = filepath.WalkDir(d.at("blocks"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files that were deleted meanwhile take no space
		}
		if info, err := d.Info(); err == nil {
			held += info.Size()
		}
		return nil
	})
	_, fresh := os.Stat(d.at("blocks"))
	if have := free + held; have < 2*diskReserve && errors.Is(fresh, fs.ErrNotExist) {
		return 0, fault.New("capacity", fault.NoSpace,
			"%d MiB are free at %s; a new peer needs %d MiB, for its log, its state and data: choose another --data",
			have>>20, d.path, 2*diskReserve>>20)
	}
	return max(1, (free+held)/10*9), err
}

// volume computes how large the drive is, and how much this peer can store.
type volume struct {
	offer  int64 // what this peer offers to the cluster, in bytes
	blocks *segment.Store
	pool   *pool.Pool
	store  *store
}

// capacity returns how many bytes this peer can store now. That is its offer, or less if other files have filled its
// disk or the disk has failed.
func (v *volume) capacity(live int64) int64 {
	if v.blocks.Failed() != nil {
		return live
	}
	left, err := v.blocks.Left()
	if err != nil {
		return v.offer
	}
	return min(v.offer, live+max(0, left))
}

// space returns the drive's size under the root's layout, and how much of that can still be written.
func (v *volume) space() (total, free int64) { return v.spaceFor(meta.Root) }

// spaceFor is space under the layout of an inode: the figures of df.
func (v *volume) spaceFor(ino meta.Ino) (total, free int64) {
	members := v.pool.View()
	return drive(members.Peers, v.inodeLayout(ino))
}

// drive computes space for given peers and a layout, whose copies or shards are on different peers. Peers that are away
// or leaving take nothing. If too few peers have room for all copies, writes make fewer copies, and drive assumes the
// same. For a layout with parity it assumes that files are stored as stripes, provided that enough peers have room for
// the shards.
func drive(peers []cluster.Peer, w placement.Layout) (total, free int64) {
	var stored int64
	var rooms []int64
	members := 0
	for i := range peers {
		p := &peers[i]
		if p.Counts() {
			stored += p.Stored
			members++
		}
		if room := p.Capacity - p.Reserve - p.Stored - p.InFlight; room > 0 && p.Available() &&
			p.State != cluster.Draining {
			rooms = append(rooms, room)
		}
	}
	data, pieces := int64(1), placement.Target(w, members)
	if shards := int(w.Data) + int(w.Parity); w.Striped() && shards <= len(rooms) {
		data, pieces = int64(w.Data), shards
	}
	free = data * spread(rooms, min(pieces, len(rooms)))
	return data*stored/int64(max(1, min(pieces, members))) + free, free
}

// spread returns how many bytes fit into rooms if each byte needs copies in that many different rooms. A large enough
// room takes one copy of everything, and the other copies must fit into the rest.
func spread(rooms []int64, copies int) int64 {
	if copies == 0 {
		return 0
	}
	slices.Sort(rooms)
	var sum int64
	for _, r := range rooms {
		sum += r
	}
	most := sum / int64(copies)
	for k := 1; k < copies; k++ {
		sum -= rooms[len(rooms)-k]
		most = min(most, sum/int64(copies-k))
	}
	return most
}

// rootCopies returns how many copies the root's layout asks for with this number of members, at least 1.
func (v *volume) rootCopies(members int) int {
	return max(1, placement.Target(v.inodeLayout(meta.Root), members))
}

// inodeLayout returns the layout of an inode, or the default if the inode cannot be read.
func (v *volume) inodeLayout(ino meta.Ino) placement.Layout {
	now := v.store.image(0)
	defer now.Close()
	i, err := now.Stat(ino)
	if err != nil {
		return placement.Layout{}
	}
	return i.Layout
}
