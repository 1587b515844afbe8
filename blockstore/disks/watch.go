package disks

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/segment"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/fault/oserr"
	"dfs/net/progress"
)

const (
	lookEvery = time.Second
	// Looks for which a further disk does not answer, and makes no progress. A sleeping disk needs some to wake up.
	avoidLooks = 2  // puts go to other disks
	tellLooks  = 10 // it is reported
	hangLooks  = 60 // it is lost

	restLooks = 120 // a disk that has synced nothing for so many looks may be asleep
	wakeLooks = 30  // replaces tellLooks for such a disk

	busyLooks = 600         // after so many without an answer, the progress of other requests is no excuse
	retryIn   = time.Minute // after an opening has failed
)

// MountWithin is how long a disk may be missing after a start without an event. systemd waits as long for a device.
const MountWithin = 90 * time.Second

const (
	notThere = "its data is not there; it may not be mounted"
	copied   = "its data is on another file system now"
	noAnswer = "it does not answer"
)

// Run runs the stores, watches the disks and moves data between them, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { _ = s.first.open.Run(ctx) }) // it returns no error
	parts.Go(func() { s.moveLoop(ctx) })

	watched := map[*memberDisk]bool{}
	hangs := map[*openDisk]hangState{}
	for {
		var again <-chan time.Time
		now := map[*memberDisk]bool{}
		if s.now.Load().only == nil {
			again = time.After(lookEvery)
			for _, m := range s.allMembers() {
				now[m] = true
				if !watched[m] {
					parts.Go(func() { s.watchDisk(ctx, m) })
				}
			}
			watched = now
			hangs = s.loseHungDisks(hangs)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-s.kick:
		case <-again:
		}
	}
}

// hangState says for how long a disk has not answered.
type hangState struct {
	looking  int64 // openDisk.looking at the last count
	looks    int
	progress uint64 // of the disk at the last count
	synced   uint64 // its SyncedThrough
	rested   int    // looks since that has changed
}

// loseHungDisks counts another look, and loses the disks that have stood still for hangLooks. It counts instead of
// reading the clock, because this process may have been stopped meanwhile.
func (s *Store) loseHungDisks(before map[*openDisk]hangState) map[*openDisk]hangState {
	after := map[*openDisk]hangState{}
	for _, d := range s.now.Load().usable {
		if d.watched == nil { // package stall watches the data directory
			continue
		}
		h := hangState{looking: d.looking.Load(), synced: d.SyncedThrough()}
		if h.synced == before[d].synced {
			h.rested = before[d].rested + 1
		}

		var still int32
		waiting := max(d.watched.WriteWait(), d.watched.ReadWait())
		if waiting >= lookEvery || (h.looking%2 == 1 && h.looking == before[d].looking) {
			h.looks = before[d].looks + 1
			h.progress = d.watched.Progress()
			if h.looks == 1 || h.progress == before[d].progress || h.looks > busyLooks {
				still = d.still.Load() + 1
			}
		}

		d.still.Store(still)
		d.overdue.Store(still >= wakeLooks || (still >= tellLooks && h.rested-h.looks < restLooks))
		after[d] = h
		if still >= hangLooks {
			s.loseDisk(d, Missing, noAnswer)
		}
	}
	return after
}

// isStalled reports whether writes should do without the disk if they can.
func (d *openDisk) isStalled() bool { return d.still.Load() >= avoidLooks }

// isHanging reports whether people should know that the disk does not answer.
func (d *openDisk) isHanging() bool { return d.overdue.Load() }

// AnyDiskHangs reports whether a disk does not answer, and is not lost yet.
func (s *Store) AnyDiskHangs() bool {
	return slices.ContainsFunc(s.now.Load().usable, (*openDisk).isHanging)
}

// followProgress reports the progress of a disk to ctx, until stop is called. A nil disk is the first one.
func (s *Store) followProgress(ctx context.Context, d *openDisk) (stop func()) {
	w, _ := s.o.First.Disk.(*disk.WatchedDir)
	if d != nil && d.watched != nil {
		w = d.watched
	}
	if w == nil {
		return func() {}
	}
	return progress.Follow(ctx, w.Progress)
}

// watchDisk looks at a disk regularly, and runs its store, until ctx ends or the disk is dropped.
func (s *Store) watchDisk(ctx context.Context, m *memberDisk) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for s.pollDisk(m) {
			s.keepRunning(ctx, m)
			select {
			case <-ctx.Done():
				m.busy.Lock()
				defer m.busy.Unlock()
				if d := s.openOf(m); d != nil {
					d.stopBackground()
				}
				return
			case <-m.wake:
			case <-time.After(lookEvery):
			}
		}
	}()
	if !clock.Await(ctx, done) {
		_ = s.unlessHung(m, func() error { <-done; return nil })
	}
}

func (s *Store) openOf(m *memberDisk) *openDisk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return m.open
}

// keepRunning starts the background work of a usable further disk, and ends that of a lost one.
func (s *Store) keepRunning(ctx context.Context, m *memberDisk) {
	m.busy.Lock()
	defer m.busy.Unlock()
	switch d := s.openOf(m); {
	case d == nil || m == s.first:
	case clock.IsClosed(d.lost):
		d.stopBackground()
	case d.stop == nil:
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) }) // it returns no error
		d.stop = func() { cancel(); running.Wait() }
	}
}

// pollDisk checks a disk once. It closes a disk that is gone, and opens one that is back. It returns false once the
// disk is not in the list.
func (s *Store) pollDisk(m *memberDisk) bool {
	m.busy.Lock()
	defer m.busy.Unlock()
	if d := s.openOf(m); d != nil && !s.checkOpenDisk(d) {
		s.mu.Lock()
		m.open = nil
		s.publishLocked()
		s.mu.Unlock()
		if err := d.close(); err != nil {
			s.log.Debug("a lost disk was not closed cleanly", "dir", d.dir, "err", err)
		}
	}

	s.mu.Lock()
	closed := m.open == nil
	dropped := m.dropped
	s.mu.Unlock()
	if closed && !dropped && !s.closing.Load() {
		s.tryOpen(m)
	}
	return !dropped
}

// checkOpenDisk examines an open disk, and reports whether it stays open. A failed disk stays open while it can be
// read.
func (s *Store) checkOpenDisk(d *openDisk) bool {
	d.looking.Add(1)
	defer d.looking.Add(1)
	if d.memberDisk == s.first {
		s.handleDiskError(d, d.Failed())
		return true
	}

	switch err := d.checkInPlace(); {
	case errors.Is(err, fault.NotExist):
		s.loseDisk(d, Missing, "it was unmounted or removed")
		return false
	case err != nil && !isResourceShortage(err):
		s.loseDisk(d, Failed, rootCauseText(err))
		return false
	}

	s.handleDiskError(d, d.Failed())
	if d.doubted.Swap(false) && !clock.IsClosed(d.lost) {
		if err := d.probe(); err != nil && !isResourceShortage(err) {
			s.loseDisk(d, Failed, rootCauseText(err))
		}
	}

	s.measure(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	return !d.dropped && (d.state == OK || (d.state == Failed && !d.reopen))
}

// isResourceShortage reports whether err comes from a lack of space, memory or file descriptors, or from another
// program that has the file open. Such an error says nothing about a disk.
func isResourceShortage(err error) bool {
	return errors.Is(disk.WrapError("", err), fault.NoSpace) ||
		oserr.Is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EBUSY)
}

// rootCauseText returns the text of the innermost error.
func rootCauseText(err error) string {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	var f *fault.Error
	if errors.As(err, &f) && f.Detail != "" {
		return f.Detail
	}
	return err.Error()
}

// handleDiskError takes the error of a call to a disk. The disk is lost if its store has stopped, and probed if it may
// be the cause.
func (s *Store) handleDiskError(d *openDisk, err error) {
	switch kind := fault.KindOf(err); {
	case err == nil:
	case d.Failed() != nil:
		s.loseDisk(d, Failed, rootCauseText(d.Failed()))
	case kind == fault.Other || kind == fault.Corrupt:
		d.doubted.Store(true)
	}
}

// loseDisk stops using a disk.
func (s *Store) loseDisk(d *openDisk, state DiskState, problem string) {
	s.mu.Lock()
	if clock.IsClosed(d.lost) || s.now.Load().only != nil {
		s.mu.Unlock()
		return
	}

	d.state = state
	d.problem = problem
	d.since = s.o.Now()
	d.retry = time.Time{}
	s.o.OnChange(s.losses.Add(1))
	d.missed.away.Store(true)
	s.publishLocked()
	close(d.lost)
	s.o.OnChange(s.losses.Load())
	path := d.Path
	s.mu.Unlock()

	clock.Wake(d.wake)
	s.reportLost(path, state, problem)
}

func (s *Store) reportLost(path string, state DiskState, problem string) {
	text := Describe(path, state) + ": " + problem
	s.log.Error("a disk is out of use", "what", text)
	s.o.Tell(text, path)
}

// Describe returns a sentence about a disk that is missing, has failed or hangs.
func Describe(path string, state DiskState) string {
	if state == Failed {
		return "disk " + path + " has failed"
	}
	if state != Missing {
		return "disk " + path + " does not answer"
	}
	return "disk " + path + " is missing"
}

// tryOpen opens a disk if it is there. busy is held.
//
// Only a start or a person opens a copy of the disk. It may still be growing, and opening would cut off its end.
func (s *Store) tryOpen(m *memberDisk) {
	s.mu.Lock()
	at := m.DiskSpec
	was := m.state
	starting := m.state == ""
	added := m.reopen
	if m.late {
		was = ""
	}
	due := added || !s.o.Now().Before(m.retry)
	m.reopen = false
	s.mu.Unlock()

	path, state, problem := s.locateDisk(m)
	if path != "" && !starting && !added && s.isCopied(m, path) {
		_ = m.note.set(s.stateDir(m.id)) // for the next start; each look tries again
		path = ""
		state = Missing
		problem = copied
	}
	if path != "" && !due {
		return
	}

	var d *openDisk
	var retry time.Time
	at.Path = path
	if path != "" {
		var err error
		if d, err = s.openAt(m, at, false); errors.Is(err, segment.ErrStopped) {
			return // the peer stops, or the disk was given up
		} else if err != nil {
			state = Failed
			problem = rootCauseText(err)
			retry = s.o.Now().Add(retryIn)
		} else {
			s.detectChange(d, added)
		}
	}

	s.mu.Lock()
	m.retry = retry
	m.rebuild = nil
	if d == nil {
		if was != Failed || state == Failed { // unmounting a failed disk gives it no grace time
			m.state = state
			m.problem = problem
		} else if problem == copied || m.problem == copied {
			m.problem = problem
		}

		at.Path = m.Path
		state = m.state
		late := was == "" && state == Missing && s.o.Now().Sub(m.since).Abs() < min(MountWithin, s.o.Grace)
		m.late = late
		s.publishLocked()
		s.mu.Unlock()
		if state != was && !late {
			s.reportLost(at.Path, state, problem)
		}
		return
	}

	s.setPathLocked(m, path)
	m.open = d
	m.state = OK
	m.problem = ""
	m.late = false
	s.publishLocked()
	s.o.OnChange(s.losses.Load())
	s.mu.Unlock()

	clock.Wake(s.chores)
	if was != "" {
		s.log.Info("a disk is in use again", "dir", path)
		s.o.Tell("disk "+path+" is in use again", path)
	}
}

// setPathLocked records where a disk was found. A disk that was expected there gets the old place in exchange.
func (s *Store) setPathLocked(m *memberDisk, path string) {
	for _, other := range s.members[1:] {
		if other != m && other.Path == path {
			other.Path = m.Path
		}
	}
	m.Path = path
}

// locateDisk returns the directory that has a disk, or "" and the reason. Disks may have swapped their mount points, so
// it also looks into the directories of the others.
func (s *Store) locateDisk(m *memberDisk) (path string, state DiskState, problem string) {
	s.mu.Lock()
	own := m.Path
	var others []string
	for _, o := range s.members[1:] {
		if o.state != OK {
			others = append(others, o.Path)
		}
	}
	s.mu.Unlock()

	id, err := readIdentity(own)
	if err == nil && id.Store == m.id {
		return own, OK, ""
	}
	if i := slices.IndexFunc(others, func(p string) bool {
		id, err := readIdentity(p)
		return err == nil && id.Store == m.id
	}); i >= 0 {
		return others[i], OK, ""
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", Missing, notThere
	case err != nil:
		return "", Failed, rootCauseText(err)
	case id.Owner != s.o.First.Owner:
		return "", Missing, "the disk of another peer is in its place"
	}
	return "", Missing, "another disk is in its place"
}
