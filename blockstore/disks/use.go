package disks

import (
	"context"
	"time"

	"dfs/blockstore"
)

// inUseWindow is how long a disk counts as in use after a read or write. It covers the time between two photos that a
// person looks at.
const inUseWindow = 30 * time.Second

// UsableCount returns the number of disks that work.
func (s *Store) UsableCount() int { return len(s.layout.Load().usable) }

// DiskOf returns the number of the usable disk that has an extent. If none has, it returns 0, as for the first disk.
// Directories in one file system share a number. It serves only to spread reads: the numbers change when a disk comes
// or goes.
func (s *Store) DiskOf(ctx context.Context, id blockstore.ID) int {
	usable := s.layout.Load().usable
	for i := len(usable) - 1; i > 0; i-- {
		if live, _ := usable[i].Live(ctx, id); len(live) == 0 { // the read reports errors
			continue
		}
		for first := range i {
			if usable[first].fileSystem == usable[i].fileSystem {
				return first
			}
		}
		return i
	}
	return 0
}

// InUse reports whether blocks were read or written lately on the disk with a number of DiskOf. Examine does not count.
func (s *Store) InUse(disk int) bool {
	usable := s.layout.Load().usable
	for _, d := range usable {
		if disk < len(usable) && d.fileSystem == usable[disk].fileSystem &&
			time.Since(time.Unix(0, d.usedAt.Load())).Abs() < inUseWindow {
			return true
		}
	}
	return false
}

func (d *diskWithOpenStore) markUsed() { d.usedAt.Store(time.Now().UnixNano()) }
