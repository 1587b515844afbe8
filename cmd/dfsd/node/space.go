package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/blockstore/placement"
	"dfs/blockstore/segment"
	"dfs/cluster/fault"
	"dfs/fs/meta"
)

// offer returns the default capacity at the start. A new peer is refused if its disk is too small. A peer with data
// starts, however full its disk has become.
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
	return defaultOffer(free, held), err
}

// CheckRoom returns fault.NoSpace if the disk of a data directory is too full for its peer to start.
func CheckRoom(data string) error {
	if err := (&directory{path: data}).hasRoom(); errors.Is(err, fault.NoSpace) {
		return err
	}
	return nil
}

// defaultOffer returns the capacity of a peer that was given none, from the free bytes of its disk and the bytes that
// its block store takes.
func defaultOffer(free, held int64) int64 { return max(1, (free+held)/10*9) }

// volume computes how much this peer can store.
type volume struct {
	given  int64 // the capacity that this peer was given; 0: it follows the disk
	data   *directory
	blocks *segment.Store
	store  *store
}

// measure returns how many bytes this peer stores, how many it offers, and how many of these can never hold blocks.
// It offers less than its capacity if other files have filled its disk, and no more if the disk has failed. A default
// capacity is adjusted to the disk first.
func (v *volume) measure() (stored, capacity, reserve int64) {
	if free, err := v.data.left("blocks"); v.given == 0 && err == nil {
		v.blocks.SetCapacity(defaultOffer(free, v.blocks.Usage().Disk))
	}
	u := v.blocks.Usage()
	capacity = u.Capacity
	if left, err := v.blocks.Left(); err == nil {
		capacity = min(capacity, u.Disk+max(0, left))
	}
	room, err := v.blocks.Room()
	if err != nil || v.blocks.Failed() != nil {
		capacity, room = u.Live, 0
	}
	capacity = max(capacity, u.Live, 1) // the others take 0 for unknown
	return u.Live, capacity, max(0, capacity-u.Live-room)
}

// rootCopies returns how many copies the root's layout asks for with this number of members, at least 1.
func (v *volume) rootCopies(members int) int {
	now := v.store.image(0)
	defer now.Close()
	root, _ := now.Stat(meta.Root) // without a state, the layout is the default
	return max(1, placement.Target(root.Layout, members))
}
