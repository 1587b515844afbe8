package meta

import (
	"cmp"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/clock"
	"dfs/net/fault"
)

func (a *opApplier) setAttr(op SetAttr) error {
	n, err := a.requireInode(op.Ino)
	if err != nil {
		return err
	}
	a.resultInode = n
	if op.Mask&SetSize != 0 {
		if err := a.setSize(n, op); err != nil {
			return err
		}
	}
	return a.applyAttrs(n, op)
}

// applyAttrs sets the attributes in op's mask, except the size, and everything that follows from them.
func (a *opApplier) applyAttrs(n *loadedInode, op SetAttr) error {
	// Attributes that only follow from a write do not make the session the inode's setter.
	if op.Mask&^writeAttrsMask != 0 {
		if err := a.recordAttrSetter(n, op.Mask&SetRights != 0); err != nil {
			return err
		}
	}

	oldRedundancy := n.Layout.Redundancy()
	// A change that waited for a commit may be older than a rename.
	op.applyWithCtime(&n.Inode, a.nextCtime(n.Ctime, op.Time))
	a.touch(n)
	a.change.NewLayout = a.change.NewLayout || op.Mask&SetLayout != 0

	// The files below the directory still have the old redundancy.
	if n.Type == Dir && n.Layout.Redundancy() != oldRedundancy {
		if err := a.scheduleRelayout(n.Ino, oldRedundancy); err != nil {
			return err
		}
	}
	if n.Type == Dir && op.Mask&SetLayout != 0 {
		if err := a.protectChosenLayout(n); err != nil {
			return err
		}
	}

	// As on Linux, a new owner or size removes the file's capabilities.
	if op.Mask&(SetUID|SetGID|SetSize) != 0 {
		if err := a.dropCapability(n); err != nil {
			return err
		}
	}
	if op.Mask&SetMode != 0 {
		return a.syncACLWithMode(n)
	}
	return nil
}

// ApplyTo sets the attributes of s in n, except the size, like applying s.
func (s SetAttr) ApplyTo(n *Inode) {
	s.applyWithCtime(n, MonotonicTime(n.Ctime, cmp.Or(s.Time, n.Ctime)))
}

// applyWithCtime is ApplyTo with the ctime that n gets unless s sets one.
func (s SetAttr) applyWithCtime(n *Inode, ctime Time) {
	if s.Mask&(SetUID|SetGID|KillPriv) != 0 && n.Type != Dir {
		n.Mode = ClearSetID(n.Mode)
	}
	if s.Mask&SetMode != 0 {
		n.Mode = s.Mode & modeBits
		if n.Shared != 0 {
			n.Mode = n.SharedMode()
		}
	}

	if s.Mask&SetUID != 0 {
		n.UID = s.UID
	}
	if s.Mask&SetGID != 0 && n.Shared == 0 {
		n.GID = s.GID
	}
	if s.Mask&SetAtime != 0 {
		n.Atime = s.Atime
	}
	if s.Mask&SetMtime != 0 {
		n.Mtime = s.Mtime
	}
	if s.Mask&SetLayout != 0 {
		n.Layout = s.Layout
	}
	if s.Mask&SetFlags != 0 {
		n.Flags = s.Flags
	}
	if s.Mask&SetBtime != 0 {
		n.Btime = s.Btime
	}

	n.Ctime = ctime
	if s.Mask&SetCtime != 0 {
		n.Ctime = s.Ctime
	}
}

// Merge returns one change with the effect of s followed by next, except for sizes. A Ctime set by s stays unless next
// also sets one, whatever next's Time is.
func (s SetAttr) Merge(next SetAttr) SetAttr {
	merged := s
	if next.Mask&(SetUID|SetGID|KillPriv) != 0 {
		merged.Mode = ClearSetID(s.Mode) // ApplyTo does not change a mode that the same change sets
	}

	merged.Ino = next.Ino
	merged.Mask = s.Mask | next.Mask
	merged.Time = max(s.Time, next.Time)
	if next.Mask&SetMode != 0 {
		merged.Mode = next.Mode
	}
	if next.Mask&SetUID != 0 {
		merged.UID = next.UID
	}
	if next.Mask&SetGID != 0 {
		merged.GID = next.GID
	}
	if next.Mask&SetAtime != 0 {
		merged.Atime = next.Atime
	}
	if next.Mask&SetMtime != 0 {
		merged.Mtime = next.Mtime
	}
	if next.Mask&SetCtime != 0 {
		merged.Ctime = next.Ctime
	}
	if next.Mask&SetLayout != 0 {
		merged.Layout = next.Layout
	}
	if next.Mask&SetFlags != 0 {
		merged.Flags = next.Flags
	}
	if next.Mask&SetBtime != 0 {
		merged.Btime = next.Btime
	}
	return merged
}

// ClearSetID returns mode without setuid, and without setgid if the group may execute.
func ClearSetID(mode uint32) uint32 {
	mode &^= setuid
	if mode&groupExec != 0 {
		mode &^= setgid
	}
	return mode
}

func (a *opApplier) setAccessTimes(op SetAccessTimes) error {
	if len(op.Inos) > ListMax || len(op.Times) != len(op.Inos) {
		return fault.New("accessed", fault.Invalid, "%d inodes, %d times", len(op.Inos), len(op.Times))
	}
	for i, ino := range op.Inos {
		n, err := a.loadInode(ino)
		if err != nil {
			return err
		}

		// A file that is gone or delegated to another mount does not fail the rest of the list.
		if n == nil || (n.DelegatedTo != 0 && n.DelegatedTo != a.proposal.Session) {
			continue
		}

		// An atime after the ctime may have been set by a program.
		if n.Atime >= op.Times[i] && (n.Atime > n.Ctime || !a.isFromFastClock(n.Atime, op.Times[i])) {
			continue
		}
		n.Atime = op.Times[i]
		a.touch(n)
	}
	return nil
}

// noteWrite notes that n's bytes changed at the time "at". The flag "bypassedCache" says that the write bypassed the
// page cache of the writer's kernel.
func (a *opApplier) noteWrite(n *loadedInode, at Time, bypassedCache bool) {
	a.change.Data = append(a.change.Data, DataChange{
		Ino:    n.Ino,
		Merged: bypassedCache || (n.Writer != 0 && n.Writer != a.proposal.Session),
	})
	n.DataGen = a.proposal.Index
	n.Writer = a.proposal.Session
	a.setDataTime(n, at)
	n.lastChangers.noteChangeBy(a.proposal.Session)
	n.Aside.forgetFormerName()
}

// setDataTime records the time of a write. That is the time in the op, and neither that of the log entry nor the new
// ctime: a delayed flush or a batch arrives later, perhaps after a rename. Flushes can overtake each other, so the
// latest time stays.
func (a *opApplier) setDataTime(n *loadedInode, at Time) {
	formatLevel, _ := a.inodeFormat.levelIn(a.tx) // an error of the store stops the replica anyway
	if formatLevel < level.WayBack || at == 0 {
		n.DataTime = 0
		return
	}
	n.DataTime = a.nextCtime(n.DataTime, at)
}

// setWriteTimes sets the times of n after its bytes changed.
func (a *opApplier) setWriteTimes(n *loadedInode, mtime, now Time) {
	if mtime != 0 {
		// The mtime must change, because a kernel that has missed a notify compares it to find out that its pages are
		// old.
		n.Mtime = MonotonicTime(n.Mtime+1, mtime)
	}
	n.Ctime = a.nextCtime(n.Ctime, now)
	a.touch(n)
}

// A time that is further in the future than clockSkewMax was set by a program, or by a wrong clock.
const clockSkewMax = Time(clock.SkewMax)

// nextCtime returns the ctime for a change made at the time "at". It is not before earliest, unless that is ahead.
func (a *opApplier) nextCtime(earliest, at Time) Time {
	if a.isFromFastClock(earliest, at) {
		return at
	}
	return max(earliest, at)
}

// isFromFastClock reports whether a stored time is from a wrong clock, judged by a change made at the time "at". The
// change may have waited long, so the time of its proposal counts, too. Before level.Safety no time is ahead.
func (a *opApplier) isFromFastClock(stored, at Time) bool {
	if at == 0 || stored-max(at, Time(a.proposal.Time)) <= clockSkewMax {
		return false
	}
	formatLevel, _ := state.NewView(a.tx).Level() // an error of the store stops the replica anyway
	return formatLevel >= level.Safety
}

// MonotonicTime returns the time for a change made at the time "at". The result is not before earliest, which
// follows the previous change, because the clock of another peer may have been ahead then. An earliest time that is far
// in the future is ignored.
func MonotonicTime(earliest, at Time) Time {
	if earliest-at > clockSkewMax {
		return at
	}
	return max(earliest, at)
}
