package node

import (
	"errors"
	"syscall"

	"dfs/cluster"
	"dfs/cluster/fault"
	"dfs/fs/meta"
)

// Limits for a full disk, in free bytes. Between two of them there is room for deletes, and for background writes of
// the log and the state.
const (
	diskReserve  = 256 << 20 // below this, no new extents
	growReserve  = 160 << 20 // below this on the voters that the drive depends on, no new names
	startReserve = 128 << 20 // below this, a stopped peer does not start
	// Below this, log and state stop, because badger's mapped files must never meet a full disk.
	stateReserve = 96 << 20
)

// left returns the free bytes on the disk of a part of the data directory.
func (d *directory) left(part string) (int64, error) {
	if free, err := FreeSpace(d.at(part)); err == nil {
		return free, nil
	}
	return FreeSpace(d.path)
}

// hasRoom refuses to start a peer that would soon stop again because its disk is full.
func (d *directory) hasRoom() error {
	for _, part := range []string{"state", "log"} {
		free, err := d.left(part)
		if err != nil {
			return fault.Wrap("free space", err)
		}
		if free < startReserve {
			return fault.New("start", fault.NoSpace,
				"the disk of %s has %d MiB left, and log and state need %d MiB: make room",
				d.at(part), free>>20, startReserve>>20)
		}
	}
	return nil
}

// roomOfState returns the free bytes on the disks of log and state, the smaller number of the two; 0: unknown.
func (d *directory) roomOfState() int64 {
	state, err := d.left("state")
	log, lerr := d.left("log")
	if err != nil || lerr != nil {
		return 0
	}
	return max(1, min(state, log))
}

// scarce reports whether this peer's log should be as short as possible.
func (d *directory) scarce() bool {
	free := d.roomOfState()
	return free > 0 && free < diskReserve
}

// votersNearlyFull reports whether so many voters have nearly full disks that the drive would stop without them.
func votersNearlyFull(voters []cluster.PeerID, free func(cluster.PeerID) int64) bool {
	ample := 0
	for _, id := range voters {
		if f := free(id); f == 0 || f >= growReserve {
			ample++
		}
	}
	return len(voters) > 0 && ample < len(voters)/2+1
}

// grows refuses an op that takes space permanently while the disks of log and state are nearly full. The rest of the
// space is for deletes. The block stores refuse file data earlier.
func (s *store) grows(op meta.Op) error {
	if s.cramped.Load() && meta.TraitsOf(op).Room == meta.NeedsRoom {
		return fault.New("meta", fault.NoSpace, "the disks of log and state are nearly full: delete something")
	}
	return nil
}

// cause returns the text of the innermost error.
func cause(err error) string {
	for {
		next := errors.Unwrap(err)
		if next == nil {
			return err.Error()
		}
		err = next
	}
}

// diskFailed adds the kind ReadOnly to an error that ends this peer because of a failed disk. A restart does not help
// then.
func (d *directory) diskFailed(err error) error {
	for _, errno := range []error{syscall.EIO, syscall.EROFS, syscall.ENXIO} {
		if errors.Is(err, errno) && !errors.Is(err, fault.ReadOnly) {
			return &fault.Error{Op: "disk", Kind: fault.ReadOnly, Detail: "the disk of " + d.path + " has failed",
				Err: err}
		}
	}
	return err
}
