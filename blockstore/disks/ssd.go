package disks

import (
	"path/filepath"
	"slices"

	"dfs/blockstore"
	"dfs/blockstore/disk"
)

// smallExtentMax is the size up to which an extent prefers an SSD. A hard disk takes far longer to sync such an extent
// than to transfer it.
const smallExtentMax = 256 << 10

// SSDSetting corrects which disks are preferred for small extents.
type SSDSetting struct {
	Off  bool     // none is
	Dirs []string // disks in these directories are, whatever their kind
}

// Covers reports whether a directory of the setting contains dir, on the same file system. So an empty mount point says
// nothing about the disk that it lies on, and "/" nothing about other disks. It follows no links, because they may lead
// to a disk that hangs.
func (setting SSDSetting) Covers(dir string) bool {
	return slices.ContainsFunc(setting.Dirs, func(named string) bool {
		rest, err := filepath.Rel(named, dir)
		if err != nil || !filepath.IsLocal(rest) {
			return false
		}
		return rest == "." || disk.FileSystemOf(named) == disk.FileSystemOf(dir)
	})
}

// detectKind examines the hardware of a disk that is being opened.
func (s *Store) detectKind(d *diskWithOpenStore) {
	d.kind = s.opts.Kind(d.dir)
	d.countsAsSSD = !s.opts.SSD.Off && (d.kind.IsSSD() || s.opts.SSD.Covers(d.dir))
}

// preferredDisksLocked returns the disks that small extents go to first: the SSDs that answer, and are less than half
// full. It returns none unless another sort of disk takes new data, too.
func (s *Store) preferredDisksLocked() (preferred []*diskWithOpenStore) {
	hasSlowDisk := false
	for _, d := range s.layout.Load().usable {
		if d.Removal != nil {
			continue
		}
		if !d.countsAsSSD {
			hasSlowDisk = true
			continue
		}

		detector := s.hangDetectorOf(d)
		if d.isStalled() || (detector != nil && detector.WriteWait() >= 2*checkInterval) {
			continue
		}
		if space := d.space(); space.liveBytes < space.capacity/2 && space.freeBytes > 0 {
			preferred = append(preferred, d)
		}
	}

	if !hasSlowDisk {
		return nil
	}
	return preferred
}

// groupBySize divides a batch into its small and its large extents if they go to different disks. Otherwise it stays
// whole, and shares a sync.
func (s *Store) groupBySize(extents []blockstore.Extent) [][]blockstore.Extent {
	s.mu.Lock()
	preferred := s.preferredDisksLocked()
	s.mu.Unlock()
	if len(preferred) == 0 {
		return [][]blockstore.Extent{extents}
	}

	var small, large []blockstore.Extent
	for _, extent := range extents {
		if isSmall(len(extent.Sums)) {
			small = append(small, extent)
		} else {
			large = append(large, extent)
		}
	}
	return [][]blockstore.Extent{small, large}
}

func isSmall(blocks int) bool { return blocks <= smallExtentMax/blockstore.Size }
