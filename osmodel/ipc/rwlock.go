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
	prefer  Preference
	readers []string
	writer  string
	waiting waitQueue[lockMode]
}

type lockMode uint8

const (
	modeRead lockMode = iota
	modeWrite
	modeUpgrade // a reader asks to write without releasing the lock
)

// NewRWLock makes a free lock.
func NewRWLock(p Preference) *RWLock { return &RWLock{prefer: p} }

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

func (l *RWLock) acquire(who string, want lockMode) (blocked bool, err error) {
	switch {
	case l.waiting.has(who):
		return false, ErrWaiting
	case want == modeUpgrade && !slices.Contains(l.readers, who):
		return false, ErrNotOwner
	case want != modeUpgrade && l.holds(who):
		return false, ErrDeadlock
	}

	// The caller joins the queue even if the lock is free, so that the preference decides in one place.
	l.waiting = append(l.waiting, waiter[lockMode]{who, want})
	return !slices.Contains(wokenNames(l.grantWaiting()), who), nil
}

// Release releases the lock. It returns the callers that get it next.
func (l *RWLock) Release(who string) ([]Wake, error) {
	switch {
	case !l.holds(who):
		return nil, ErrNotOwner
	case l.waiting.has(who):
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
		w := l.waiting[i]
		l.waiting = slices.Delete(l.waiting, i, i+1)
		switch w.want {
		case modeRead:
			l.readers = append(l.readers, w.who)
		case modeUpgrade:
			l.readers = nil
			l.writer = w.who
		case modeWrite:
			l.writer = w.who
		}
		wakes = append(wakes, Wake{Who: w.who})
	}
}

// canGrant reports whether w can have the lock now.
func (l *RWLock) canGrant(w waiter[lockMode]) bool {
	switch w.want {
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
	if i := slices.IndexFunc(l.waiting, func(w waiter[lockMode]) bool {
		return w.want == modeUpgrade && l.canGrant(w)
	}); i >= 0 {
		return i
	}

	first := func(want lockMode) int {
		return slices.IndexFunc(l.waiting, func(w waiter[lockMode]) bool { return w.want == want })
	}
	var order []int
	switch l.prefer {
	case Fair:
		order = []int{slices.IndexFunc(l.waiting, func(w waiter[lockMode]) bool { return w.want != modeUpgrade })}
	case ReadersFirst:
		order = []int{first(modeRead), first(modeWrite)}
	case WritersFirst:
		order = []int{first(modeWrite)}
		if order[0] < 0 {
			order[0] = first(modeRead)
		}
	}

	for _, i := range order {
		if i >= 0 && l.canGrant(l.waiting[i]) {
			return i
		}
	}
	return -1
}
