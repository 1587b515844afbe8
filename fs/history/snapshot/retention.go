package snapshot

import (
	"slices"
	"time"

	"dfs/fs/meta"
)

// The functions of this file get the scheduled snapshots of one directory in the order in which they were taken. Their
// times may be in any order, because clocks jump. Only periods that have a snapshot are counted. So a cluster that was
// off for a year, or whose clock says so, loses only one snapshot of each kind.

// periodOf returns the number of the hour, day, week or month of a time, in UTC. Weeks begin on Monday.
func periodOf(p meta.SchedulePeriod, at meta.Time) int64 {
	t := time.Unix(0, int64(at)).UTC()
	const hour, day = 3600, 24 * 3600
	switch p {
	case meta.Hourly:
		return t.Unix() / hour
	case meta.Daily:
		return t.Unix() / day
	case meta.Weekly:
		return (t.Unix()/day + 3) / 7 // 1970 began on a Thursday
	}
	return int64(t.Year())*12 + int64(t.Month())
}

// clockLagMax is how far a clock may be behind the last snapshot without causing another one. The clock of a new leader
// may still be in the period before.
const clockLagMax = 10 * time.Minute

// isDue reports whether a snapshot should be taken now, if the last one has the given time.
func isDue(keep meta.SnapshotRetention, last, now meta.Time) bool {
	if now <= last && time.Duration(last-now) < clockLagMax {
		return false
	}
	for p, n := range keep {
		if n > 0 && periodOf(meta.SchedulePeriod(p), last) != periodOf(meta.SchedulePeriod(p), now) {
			return true
		}
	}
	return false
}

// nextPeriod returns the time at which the next snapshot is due after one that is taken now. keep is not zero.
func nextPeriod(keep meta.SnapshotRetention, now meta.Time) meta.Time {
	const hour = meta.Time(time.Hour) // every period begins with one
	next := now - now%hour + hour
	for !isDue(keep, now, next) {
		next += hour
	}
	return next
}

// expiredSnapshots returns the snapshots that are not kept. Kept are the newest one, and the first one of each of the
// last periods. A clock that has jumped may visit a period several times. Then two rules apply, and either keeps a
// snapshot: one counts each visit as a period, the other only different periods.
func expiredSnapshots(keep meta.SnapshotRetention, snapshots []meta.Snapshot) (drop []meta.Snapshot) {
	kept := make([]bool, len(snapshots))
	for p, n := range keep {
		periodAt := func(i int) int64 { return periodOf(meta.SchedulePeriod(p), snapshots[i].Time) }
		visits := 0
		firstOfPeriod := map[int64]int{}
		for i := range slices.Backward(snapshots) {
			if i > 0 && periodAt(i-1) == periodAt(i) {
				continue
			}
			visits++
			if visits <= int(n) {
				kept[i] = true
			}
			if _, counted := firstOfPeriod[periodAt(i)]; counted || len(firstOfPeriod) < int(n) {
				firstOfPeriod[periodAt(i)] = i
			}
		}
		for _, i := range firstOfPeriod {
			kept[i] = true
		}
	}

	for i, s := range snapshots {
		if !kept[i] && i < len(snapshots)-1 {
			drop = append(drop, s)
		}
	}
	return drop
}
