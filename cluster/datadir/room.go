package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"dfs/blockstore/disk"
	"dfs/blockstore/disks"
	"dfs/net/fault"
)

// Limits for a full disk, in free bytes. Between two of them there is room for deletes, and for background writes of
// the log and the state.
const (
	DiskReserve  = 256 << 20 // below this, no new extents
	GrowReserve  = 160 << 20 // below this on the voters that the drive depends on, no new names
	StartReserve = 128 << 20 // below this, a stopped peer does not start
	// Below this, log and state stop, because badger's mapped files must never meet a full disk.
	StateReserve = 96 << 20
)

// FreeSpace returns the free bytes of the file system of dir.
func FreeSpace(dir string) (int64, error) {
	free, err := freeSpace(dir)
	if d := disk.InterceptorOf(dir); d != nil {
		free = min(free, d.Free(dir))
	}
	return free, err
}

// Free returns the free bytes on the disk of a part of the data directory.
func (d *Dir) Free(part string) (int64, error) {
	if free, err := FreeSpace(d.PartPath(part)); err == nil {
		return free, nil
	}
	return FreeSpace(d.Path)
}

// CheckStartRoom refuses to start a peer that would soon stop again because its disk is full.
func (d *Dir) CheckStartRoom() error {
	for _, part := range []string{"state", "log"} {
		free, err := d.Free(part)
		if err != nil {
			return fault.Wrap("free space", err)
		}
		if free < StartReserve {
			return fault.New("start", fault.NoSpace,
				"the disk of %s has %d MiB left, and log and state need %d MiB: free up space",
				d.PartPath(part), free>>20, StartReserve>>20)
		}
	}
	return nil
}

// FreeForState returns the free bytes on the disks of log and state, the smaller number of the two; 0: unknown.
func (d *Dir) FreeForState() int64 {
	state, err := d.Free("state")
	log, lerr := d.Free("log")
	if err != nil || lerr != nil {
		return 0
	}

	// A full disk reports 1, because 0 means unknown.
	return max(1, min(state, log))
}

// IsLowOnSpace reports whether this peer's log should be as short as possible.
func (d *Dir) IsLowOnSpace() bool {
	free := d.FreeForState()
	return free > 0 && free < DiskReserve
}

// DefaultCapacity returns the default capacity at the start. A new peer is refused if its disk is too small. A peer
// with data starts, however full its disk has become.
func (d *Dir) DefaultCapacity() (int64, error) {
	free, err := FreeSpace(d.Path)
	if err != nil {
		return 0, fault.Wrap("capacity", err)
	}

	var storedBytes int64
	err = filepath.WalkDir(d.PartPath("blocks"), func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files that were deleted meanwhile take no space
		}
		if info, err := d.Info(); err == nil {
			storedBytes += info.Size()
		}
		return nil
	})

	_, statErr := os.Stat(d.PartPath("blocks"))
	if usableBytes := free + storedBytes; usableBytes < 2*DiskReserve && errors.Is(statErr, fs.ErrNotExist) {
		return 0, fault.New("capacity", fault.NoSpace,
			"%d MiB are free at %s; a new peer needs %d MiB, for its log, its state and data: choose another --data",
			usableBytes>>20, d.Path, 2*DiskReserve>>20)
	}
	return disks.DefaultCapacity(free, storedBytes), err
}

// CheckRoom returns fault.NoSpace if the disk of a data directory is too full for its peer to start.
func CheckRoom(data string) error {
	if err := (&Dir{Path: data}).CheckStartRoom(); errors.Is(err, fault.NoSpace) {
		return err
	}
	return nil
}
