package disks

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"

	"dfs/blockstore/disk"
	"dfs/net/cluster"
)

var kernelBootID = sync.OnceValue(disk.KernelBootID)

// Volumes describes the file systems that take new data, as of the last Measure. Cloned machines have equal ids of
// hosts, devices and file systems. So an ID also depends on the run of the kernel, and without that there is none.
func (s *Store) Volumes(host string) (volumes cluster.Volumes) {
	if kernelBootID() == "" {
		return volumes
	}
	for _, d := range s.layout.Load().usable {
		sum := sha256.Sum256([]byte(kernelBootID() + "\x00" + host + "\x00" + d.fileSystem))
		id := binary.BigEndian.Uint64(sum[:])
		i := slices.IndexFunc(volumes[:], func(v cluster.Volume) bool { return v.ID == id || v.ID == 0 })
		if i < 0 || s.removalOf(d) != nil {
			continue
		}
		space := d.space()
		left := max(volumes[i].Left, space.sharedFreeBytes())
		volumes[i] = cluster.Volume{ID: id, Room: min(left, volumes[i].Room+space.freeBytes), Left: left}
	}
	return volumes
}
