package disks

import (
	"context"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/disk"
	"dfs/net/fault"
)

var _ blockstore.UsageReporter = (*Store)(nil)

// diskSpace is how much a disk can store, in bytes.
type diskSpace struct {
	capacity       int64 // its limit, or less if other files have filled its file system
	freeBytes      int64 // for more blocks
	liveBytes      int64 // of blocks
	excessBytes    int64 // of liveBytes: it must be freed before there is room
	fileSystemFree int64 // of its file system, for all stores on it

	allowanceLeft int64 // the rest of its allowance for saves
}

// sharedFreeBytes returns the bytes of blocks that all stores on the disk's file system can take together.
func (s diskSpace) sharedFreeBytes() int64 {
	return max(s.freeBytes, s.fileSystemFree-s.fileSystemFree/64)
}

// DefaultCapacity returns the capacity of a disk that was given none, from the free bytes of its file system and the
// bytes that its store takes.
func DefaultCapacity(free, usedBytes int64) int64 { return max(1, (free+usedBytes)/10*9) }

// initialCapacity returns the capacity with which a store is opened. It sets the least size of its segments.
func (s *Store) initialCapacity(setting DiskSpec) int64 {
	if setting.Limit > 0 {
		return setting.Limit
	}
	free, _ := s.opts.Free(setting.Path) // measure tries again
	return DefaultCapacity(free, 0)
}

// RaiseCapacity sets the limit of the first disk until Close; 0 follows the free space. It refuses a lower limit, for
// which the segments may be too large.
func (s *Store) RaiseCapacity(limit int64) error {
	if limit != 0 && limit < s.first.openDisk.Usage().Capacity {
		return fault.New("capacity", fault.Refused, "only a reload can lower it")
	}
	s.mu.Lock()
	s.first.Limit = limit
	s.mu.Unlock()
	s.measureSpace(s.first.openDisk)
	return nil
}

// measureSpace renews d.lastSpace. A default capacity is adjusted to the file system first.
func (s *Store) measureSpace(d *diskWithOpenStore) {
	s.mu.Lock()
	limit := d.Limit
	s.mu.Unlock()
	if limit > 0 {
		d.SetCapacity(limit)
	} else if free, err := s.opts.Free(d.dir); err == nil {
		d.SetCapacity(DefaultCapacity(d.FreeAfterRemoval(free), d.Usage().Disk))
	}

	u := d.Usage()
	allowance := d.Allowance()
	space := diskSpace{capacity: u.Capacity, liveBytes: u.Live, excessBytes: max(0, u.Live-u.Capacity)}
	if left, err := d.DiskLeft(); err == nil {
		left -= allowance
		space.fileSystemFree = min(max(0, left), 1<<61)
		space.capacity = min(space.capacity, u.Disk+space.fileSystemFree)
		space.excessBytes = min(u.Live, max(space.excessBytes, u.Live-u.Disk-min(0, left)))
	}

	var err error
	space.freeBytes, err = d.Room()
	if err != nil || d.Failed() != nil {
		space.capacity = u.Live
		space.freeBytes = 0
	} else {
		// borrowed room is paid back first
		space.excessBytes = max(space.excessBytes, min(u.Live, allowance-space.freeBytes))
		space.allowanceLeft = min(space.freeBytes, allowance-space.excessBytes)
		space.freeBytes = max(0, space.freeBytes-allowance)
	}
	d.lastSpace.Store(&space)
}

// space returns the last measurement, corrected by the blocks that were stored since. It does not use the disk.
func (d *diskWithOpenStore) space() diskSpace {
	current := *d.lastSpace.Load()
	live := d.Usage().Live
	current.freeBytes = max(0, current.freeBytes-max(0, live-current.liveBytes))
	current.liveBytes = live
	current.capacity = max(current.capacity, live)
	return current
}

// totalSpace adds up the disks that take new data, without one that may be nil. Disks on one file system share its free
// space, and the data of disks that are being removed needs room on the others.
func (s *Store) totalSpace(excluded *diskWithOpenStore) (sum diskSpace) {
	type fileSystemShare struct{ room, limit int64 }
	shares := map[string]fileSystemShare{}
	var bytesToMove int64
	for _, d := range s.layout.Load().usable {
		if d == excluded {
			continue
		}

		space := d.space()
		sum.liveBytes += space.liveBytes
		if s.removalOf(d) != nil {
			bytesToMove += space.liveBytes
			continue
		}

		if len(shares) == 0 || space.excessBytes < sum.excessBytes {
			sum.excessBytes = space.excessBytes
		}
		if len(shares) == 0 || space.allowanceLeft > sum.allowanceLeft {
			sum.allowanceLeft = space.allowanceLeft
		}
		share := shares[d.fileSystem]
		shares[d.fileSystem] = fileSystemShare{share.room + space.freeBytes, max(share.limit, space.sharedFreeBytes())}
		sum.capacity += space.capacity
	}

	for _, share := range shares {
		sum.freeBytes += min(share.room, share.limit)
		sum.capacity -= share.room - min(share.room, share.limit)
	}

	sum.excessBytes += max(0, bytesToMove-sum.freeBytes)
	sum.freeBytes = max(0, sum.freeBytes-bytesToMove)
	return sum
}

func (s *Store) removalOf(d *diskWithOpenStore) *diskDrainRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return d.Removal
}

// Measure returns how many bytes the store has, how many it offers, and how many of these can never hold blocks. It
// offers less than its limits if other files have filled its disks, and nothing of a disk that is out of use. It never
// waits for a further disk.
func (s *Store) Measure() (stored, capacity, reserve int64) {
	s.measureSpace(s.first.openDisk)
	sum := s.totalSpace(nil)
	capacity = max(sum.capacity, sum.liveBytes, 1) // other peers take 0 for unknown
	return sum.liveBytes, capacity, max(0, capacity-sum.liveBytes-sum.freeBytes) + sum.excessBytes
}

// Allowance returns how much of the reserve of the last Measure saves may borrow, with the part that they have taken.
func (s *Store) Allowance() int64 {
	sum := s.totalSpace(nil)
	return max(0, sum.allowanceLeft+sum.excessBytes)
}

// PredictGain is segment.Store.PredictGain for the usable disks.
func (s *Store) PredictGain(ctx context.Context, spans []blockstore.Span) (bytes int64, useful []bool, err error) {
	reset := func() {
		bytes = 0
		useful = make([]bool, len(spans))
	}
	reset()
	err = s.forEachUsable(reset, func(d *diskWithOpenStore) error {
		gain, usefulOnDisk, err := d.PredictGain(ctx, spans)
		bytes += gain
		for i, isUseful := range usefulOnDisk {
			useful[i] = useful[i] || isUseful
		}
		return err
	})
	return bytes, useful, err
}

// Usage implements blockstore.UsageReporter for the usable disks.
func (s *Store) Usage() (sum blockstore.Usage) {
	for _, d := range s.layout.Load().usable {
		u := d.Usage()
		sum.Live += u.Live
		sum.Disk += u.Disk
		sum.Capacity += u.Capacity
	}
	return sum
}

// DiskInfo describes a disk. Sizes are in bytes, and 0 if the disk is out of use.
type DiskInfo struct {
	ID string
	DiskSpec
	First   bool // it is the data directory
	State   DiskState
	Problem string // why it is out of use, or why its removal does not go on
	Hangs   bool   // it does not answer, but is still in use
	Shares  string // the path of an earlier disk on the same file system, or ""

	Kind disk.Kind // "" if it is out of use
	SSD  bool      // it counts as an SSD, by its kind or by the setting

	Rebuilds bool // it is out of use until its index is rebuilt; Problem has the progress
	Copied   bool // it is out of use until a person adds the copy that is in its place

	Stored, Capacity int64
	Removed          int64     // moved off it so far
	Since            time.Time // when it was lost
	RepairAt         time.Time // when its copies are made again; zero unless it is awaited
}

// Disks describes all disks, the data directory first. It uses none of them.
func (s *Store) Disks() []DiskInfo {
	s.mu.Lock()
	defer s.mu.Unlock()

	var infos []DiskInfo
	fileSystems := map[string]string{}
	for _, m := range s.members {
		info := DiskInfo{
			ID:       m.Store.String(),
			DiskSpec: m.DiskSpec,
			First:    m == s.first,
			State:    m.state,
			Problem:  m.problem,
		}
		switch d := m.openDisk; {
		case m.state != OK:
			info.Since = m.lostAt
			info.RepairAt = s.repairAtLocked(m)
			if m.state == "" {
				info.State = Missing
			}
			info.Copied = m.problem == problemCopied && m.rebuild == nil
			info.Rebuilds = s.isRebuildingLocked(m)
			if info.Rebuilds {
				info.Problem = "its index is being rebuilt: " + m.rebuild.String()
				info.RepairAt = time.Time{}
			}
		case d == nil:
			info.State = Removing
		case d.Failed() != nil:
			info.State = Failed
			info.Problem = rootCauseText(d.Failed())
		default:
			space := d.space()
			info.Kind = d.kind
			info.SSD = d.countsAsSSD
			info.Stored = space.liveBytes
			info.Capacity = space.capacity
			info.Shares = fileSystems[d.fileSystem]
			if info.Shares == "" {
				fileSystems[d.fileSystem] = m.Path
			}
			info.Hangs = d.isHanging()
			if info.Hangs {
				info.Problem = problemNoAnswer
			}
			if m.Removal != nil {
				info.State = Removing
				info.Removed = max(0, m.Removal.Bytes-info.Stored)
			}
		}
		infos = append(infos, info)
	}
	return infos
}
