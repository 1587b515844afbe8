package echo

import (
	"maps"
	"time"

	"dfs/fs/meta"
)

const (
	searchTimeDivisor = 50                     // searches get a processor's time divided by this
	searchBurst       = 500 * time.Millisecond // of that time may be used at once
	// a recursive watcher adds a new directory within this time after its CREATE
	watchDelayMax = 250 * time.Millisecond
)

// eventWatchVerdict says what to do with an event. Of several, the largest counts.
type eventWatchVerdict uint8

const (
	unwatched eventWatchVerdict = iota
	unknown                     // until a later search
	watched
)

// watchTracker knows which inodes are watched.
type watchTracker struct {
	mount      WatchedMount
	watchesAll bool // every inode that the kernel knows counts as watched

	watchedInodes   map[meta.Ino]bool
	searchedAt      time.Time              // when the search for watches began
	budgetUsedUntil time.Time              // when the searches so far fit into their share
	newDirTimes     map[meta.Ino]time.Time // directories that have just got their event
}

// statusOf decides on an event of the inode, or of an entry in it, that was queued at the given time.
func (w *watchTracker) statusOf(ino meta.Ino, queuedAt time.Time) eventWatchVerdict {
	known := ino != 0 && w.mount.Has(ino) // a watch keeps its inode in the kernel
	if known && w.searchedAt.Before(queuedAt) {
		w.refreshWatches()
	}
	if known && (w.watchesAll || w.watchedInodes[ino]) {
		return watched
	}
	_, announced := w.newDirTimes[ino]
	if announced || (known && w.searchedAt.Before(queuedAt)) {
		return unknown
	}
	return unwatched
}

// refreshWatches finds the present watches, if its share of time allows that.
func (w *watchTracker) refreshWatches() {
	now := time.Now()
	if w.budgetUsedUntil.Sub(now) > searchTimeDivisor*searchBurst {
		return
	}

	var took time.Duration
	if !w.watchesAll {
		w.watchedInodes, took = w.mount.Watches()
	}
	w.searchedAt, w.budgetUsedUntil = now, now.Add(max(w.budgetUsedUntil.Sub(now), 0)+searchTimeDivisor*took)
	maps.DeleteFunc(w.newDirTimes, func(_ meta.Ino, at time.Time) bool { return now.Sub(at) >= watchDelayMax })
}
