package ipc

import "slices"

// Preference decides who gets a read-write lock first.
type Preference uint8

// The preferences.
const (
	Fair         Preference = iota // in order of arrival; neighbouring readers read together
	ReadersFirst                   // a reader joins other readers even if a writer waits: writers may starve
	WritersFirst                   // no reader starts while a writer waits: readers may starve
)

// RWLock is held by any number of readers, or by one writer.
type RWLock struct {
	preference Preference
	readers    []string
	writer     string
	waiters    waitQueue[lockMode]
}

type lockMode uint8

const (
	modeRead lockMode = iota
	modeWrite
	modeUpgrade // a reader asks to write without releasing the lock
)

// NewRWLock makes a free lock.
func NewRWLock(p Preference) *RWLock { return &RWLock{preference: p} }

// Holders returns the readers and the writer, "" if there is none.
func (l *RWLock) Holders() (readers []string, writer string) {
	return slices.Clone(l.readers), l.writer
}

func (l *RWLock) holds(who string) bool { return l.writer == who || slices.Contains(l.readers, who) }

// Read takes the lock to read, or waits.
func (l *RWLock) Read(who string) (blocked bool, err error) { return l.acquire(who, modeRead) }

// Write takes the lock to write, or waits.
func (l *RWLock) Write(who string) (blocked bool, err error) { return l.acquire(who, modeWrite) }

// Upgrade turns a reader into a writer without releasing the lock. Two upgrades wait for each other for ever.
func (l *RWLock) Upgrade(who string) (blocked bool, err error) { return l.acquire(who, modeUpgrade) }

func (l *RWLock) acquire(who string, mode lockMode) (blocked bool, err error) {
	switch {
	case l.waiters.has(who):
		return false, ErrWaiting
	case mode == modeUpgrade && !slices.Contains(l.readers, who):
		return false, ErrNotOwner
	case mode != modeUpgrade && l.holds(who):
		return false, ErrDeadlock
	}

	// The caller joins the queue even if the lock is free, so that the preference decides in one place.
	l.waiters = append(l.waiters, waiter[lockMode]{who, mode})
	return !slices.Contains(wokenNames(l.grantWaiting()), who), nil
}

// Release releases the lock. It returns the callers that get it next.
func (l *RWLock) Release(who string) ([]Wake, error) {
	switch {
	case !l.holds(who):
		return nil, ErrNotOwner
	case l.waiters.has(who):
		return nil, ErrWaiting
	case l.writer == who:
		l.writer = ""
	default:
		l.readers = slices.DeleteFunc(l.readers, func(r string) bool { return r == who })
	}
	return l.grantWaiting(), nil
}

// grantWaiting gives the lock to waiting callers, in the order of the preference.
func (l *RWLock) grantWaiting() (wakes []Wake) {
	for {
		i := l.nextGrantable()
		if i < 0 {
			return wakes
		}
		w := l.waiters[i]
		l.waiters = slices.Delete(l.waiters, i, i+1)
		switch w.request {
		case modeRead:
			l.readers = append(l.readers, w.caller)
		case modeUpgrade:
			l.readers = nil
			l.writer = w.caller
		case modeWrite:
			l.writer = w.caller
		}
		wakes = append(wakes, Wake{Who: w.caller})
	}
}

// canGrant reports whether w can have the lock now.
func (l *RWLock) canGrant(w waiter[lockMode]) bool {
	switch w.request {
	case modeRead:
		return l.writer == ""
	case modeUpgrade:
		return len(l.readers) == 1
	}
	return l.writer == "" && len(l.readers) == 0
}

// nextGrantable returns the index of the next waiting caller that gets the lock, or -1. An upgrade comes before all
// others.
func (l *RWLock) nextGrantable() int {
	if i := slices.IndexFunc(l.waiters, func(w waiter[lockMode]) bool {
		return w.request == modeUpgrade && l.canGrant(w)
	}); i >= 0 {
		return i
	}

	firstWaiter := func(mode lockMode) int {
		return slices.IndexFunc(l.waiters, func(w waiter[lockMode]) bool { return w.request == mode })
	}
	var candidates []int
	switch l.preference {
	case Fair:
		candidates = []int{slices.IndexFunc(l.waiters, func(w waiter[lockMode]) bool {
			return w.request != modeUpgrade
		})}
	case ReadersFirst:
		candidates = []int{firstWaiter(modeRead), firstWaiter(modeWrite)}
	case WritersFirst:
		candidates = []int{firstWaiter(modeWrite)}
		if candidates[0] < 0 {
			candidates[0] = firstWaiter(modeRead)
		}
	}

	for _, i := range candidates {
		if i >= 0 && l.canGrant(l.waiters[i]) {
			return i
		}
	}
	return -1
}
