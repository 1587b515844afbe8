package meta

import (
	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/net/clock"
)

// noteWrite records in n and in the Change that the bytes of n changed at the time "at". bypassedCache says that the
// write bypassed the page cache of the writer's kernel.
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

// setDataTime sets n.DataTime for a write at the time "at", which comes from the op. The time of the log entry and the
// new ctime would be too late: a delayed flush or a batch arrives later, perhaps after a rename. Flushes can overtake
// each other, so the latest time stays.
func (a *opApplier) setDataTime(n *loadedInode, at Time) {
	formatLevel, _ := a.inodeFormat.levelIn(a.tx) // an error of the store stops the replica anyway
	if formatLevel < level.WayBack || at == 0 {
		n.DataTime = 0
		return
	}
	n.DataTime = a.nextCtime(n.DataTime, at)
}

// setWriteTimes sets the mtime and the ctime of n after its bytes changed. With an mtime of 0, it sets only the ctime.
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

// nextCtime returns the ctime for a change made at the time "at". The result is not before earliest, so that ctimes do
// not go back, unless earliest is from a fast clock.
func (a *opApplier) nextCtime(earliest, at Time) Time {
	if a.isFromFastClock(earliest, at) {
		return at
	}
	return max(earliest, at)
}

// isFromFastClock reports whether a stored time is more than clockSkewMax ahead of a change made at the time "at". The
// change may have waited long, so the stored time must also be that far ahead of its proposal. Below level.Safety the
// answer is always false.
func (a *opApplier) isFromFastClock(stored, at Time) bool {
	if at == 0 || stored-max(at, Time(a.proposal.Time)) <= clockSkewMax {
		return false
	}
	formatLevel, _ := state.NewView(a.tx).Level() // an error of the store stops the replica anyway
	return formatLevel >= level.Safety
}

// MonotonicTime returns the time to store for a change made at the time "at". The result is not before earliest, so
// that times do not go back if the previous change came from a clock that is a little ahead. If earliest is more than
// clockSkewMax ahead, it is ignored.
func MonotonicTime(earliest, at Time) Time {
	if earliest-at > clockSkewMax {
		return at
	}
	return max(earliest, at)
}
