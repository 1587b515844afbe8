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
	checkInterval = time.Second
	// Checks for which a further disk does not answer, and makes no progress. A sleeping disk needs some to wake up.
	avoidAfterChecks  = 2  // puts go to other disks
	reportAfterChecks = 10 // it is reported
	loseAfterChecks   = 60 // it is lost

	asleepAfterChecks = 120 // a disk that has synced nothing for this many checks may be asleep
	wakeUpChecks      = 30  // replaces reportAfterChecks for such a disk

	busyChecksMax = 600         // after this many without an answer, the progress of other requests is no excuse
	reopenDelay   = time.Minute // after an opening has failed
)

// MountTimeout is how long a disk may be missing after a start without an event. systemd waits as long for a device.
const MountTimeout = 90 * time.Second

const (
	problemNotThere = "its data is not there; it may not be mounted"
	problemCopied   = "its data is on another file system now"
	problemNoAnswer = "it does not answer"
)

// Run runs the stores, watches the disks and moves data between them, until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { _ = s.first.openDisk.Run(ctx) }) // it returns no error
	wg.Go(func() { s.moveLoop(ctx) })

	watched := map[*memberDisk]bool{}
	hangs := map[*diskWithOpenStore]hangState{}
	for {
		var tick <-chan time.Time
		current := map[*memberDisk]bool{}
		if s.layout.Load().singleStore == nil {
			tick = time.After(checkInterval)
			for _, m := range s.allMembers() {
				current[m] = true
				if !watched[m] {
					wg.Go(func() { s.watchDisk(ctx, m) })
				}
			}
			watched = current
			hangs = s.loseHungDisks(hangs)
		}

		select {
		case <-ctx.Done():
			return nil
		case <-s.wakeRun:
		case <-tick:
		}
	}
}

// hangState says for how long a disk has not answered.
type hangState struct {
	checkSeq         int64 // diskWithOpenStore.checkSeq at the last count
	unansweredChecks int
	progress         uint64 // of the disk at the last count
	syncedThrough    uint64 // its SyncedThrough
	idleChecks       int    // checks since that has changed
}

// loseHungDisks counts another check, and loses the disks that have stood still for loseAfterChecks. It counts instead
// of reading the clock, because this process may have been stopped meanwhile.
func (s *Store) loseHungDisks(previous map[*diskWithOpenStore]hangState) map[*diskWithOpenStore]hangState {
	current := map[*diskWithOpenStore]hangState{}
	for _, d := range s.layout.Load().usable {
		if d.hangDetector == nil { // package stall watches the data directory
			continue
		}
		hang := hangState{checkSeq: d.checkSeq.Load(), syncedThrough: d.SyncedThrough()}
		if hang.syncedThrough == previous[d].syncedThrough {
			hang.idleChecks = previous[d].idleChecks + 1
		}

		var stalledChecks int32
		waiting := max(d.hangDetector.WriteWait(), d.hangDetector.ReadWait())

		// The disk does not answer if a call has waited for a whole interval, or the same check is still running.
		if waiting >= checkInterval || (hang.checkSeq%2 == 1 && hang.checkSeq == previous[d].checkSeq) {
			hang.unansweredChecks = previous[d].unansweredChecks + 1
			hang.progress = d.hangDetector.Progress()
			if hang.unansweredChecks == 1 || hang.progress == previous[d].progress ||
				hang.unansweredChecks > busyChecksMax {
				stalledChecks = d.stalledChecks.Load() + 1
			}
		}

		d.stalledChecks.Store(stalledChecks)
		d.hanging.Store(stalledChecks >= wakeUpChecks ||
			(stalledChecks >= reportAfterChecks && hang.idleChecks-hang.unansweredChecks < asleepAfterChecks))
		current[d] = hang
		if stalledChecks >= loseAfterChecks {
			s.loseDisk(d, Missing, problemNoAnswer)
		}
	}
	return current
}

// isStalled reports whether writes should do without the disk if they can.
func (d *diskWithOpenStore) isStalled() bool { return d.stalledChecks.Load() >= avoidAfterChecks }

// isHanging reports whether people should know that the disk does not answer.
func (d *diskWithOpenStore) isHanging() bool { return d.hanging.Load() }

// AnyDiskHangs reports whether a disk does not answer, and is not lost yet.
func (s *Store) AnyDiskHangs() bool {
	return slices.ContainsFunc(s.layout.Load().usable, (*diskWithOpenStore).isHanging)
}

// hangDetectorOf returns the detector of a disk. A nil disk is the first one, which may have none.
func (s *Store) hangDetectorOf(d *diskWithOpenStore) *disk.HangDetectingDir {
	if d != nil && d.hangDetector != nil {
		return d.hangDetector
	}
	detector, _ := s.opts.First.Disk.(*disk.HangDetectingDir)
	return detector
}

// followProgress reports the progress of a disk to ctx, until stop is called. A nil disk is the first one.
func (s *Store) followProgress(ctx context.Context, d *diskWithOpenStore) (stop func()) {
	w := s.hangDetectorOf(d)
	if w == nil {
		return func() {}
	}
	return progress.Follow(ctx, w.Progress)
}

// watchDisk checks a disk regularly, and runs its store, until ctx ends or the disk is dropped.
func (s *Store) watchDisk(ctx context.Context, m *memberDisk) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for s.pollDisk(m) {
			s.updateBackgroundWork(ctx, m)
			select {
			case <-ctx.Done():
				m.opMu.Lock()
				defer m.opMu.Unlock()
				if d := s.openDiskOf(m); d != nil {
					d.stopBackground()
				}
				return
			case <-m.wakeWatcher:
			case <-time.After(checkInterval):
			}
		}
	}()
	if !clock.Await(ctx, done) {
		_ = s.runUnlessHung(m, func() error { <-done; return nil })
	}
}

func (s *Store) openDiskOf(m *memberDisk) *diskWithOpenStore {
	s.mu.Lock()
	defer s.mu.Unlock()
	return m.openDisk
}

// updateBackgroundWork starts the background work of a usable further disk, and ends that of a lost one.
func (s *Store) updateBackgroundWork(ctx context.Context, m *memberDisk) {
	m.opMu.Lock()
	defer m.opMu.Unlock()
	switch d := s.openDiskOf(m); {
	case d == nil || m == s.first:
	case clock.IsClosed(d.lostSignal):
		d.stopBackground()
	case d.stopRun == nil:
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { _ = d.Run(ctx) }) // it returns no error
		d.stopRun = func() { cancel(); running.Wait() }
	}
}

// pollDisk checks a disk once. It closes a disk that is gone, and opens one that is back. It returns false once the
// disk is not in the list.
func (s *Store) pollDisk(m *memberDisk) bool {
	m.opMu.Lock()
	defer m.opMu.Unlock()
	if d := s.openDiskOf(m); d != nil && !s.checkOpenDisk(d) {
		s.mu.Lock()
		m.openDisk = nil
		s.publishLayoutLocked()
		s.mu.Unlock()
		if err := d.close(); err != nil {
			s.log.Debug("a lost disk was not closed cleanly", "dir", d.dir, "err", err)
		}
	}

	s.mu.Lock()
	closed := m.openDisk == nil
	dropped := m.removedFromList
	s.mu.Unlock()
	if closed && !dropped && !s.closing.Load() {
		s.tryOpen(m)
	}
	return !dropped
}

// checkOpenDisk examines an open disk, and reports whether it stays open. A failed disk stays open while it can be
// read.
func (s *Store) checkOpenDisk(d *diskWithOpenStore) bool {
	d.checkSeq.Add(1)
	defer d.checkSeq.Add(1)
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
	if d.needsProbe.Swap(false) && !clock.IsClosed(d.lostSignal) {
		if err := d.probe(); err != nil && !isResourceShortage(err) {
			s.loseDisk(d, Failed, rootCauseText(err))
		}
	}

	s.measureSpace(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	return !d.removedFromList && (d.state == OK || (d.state == Failed && !d.reopenRequested))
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
func (s *Store) handleDiskError(d *diskWithOpenStore, err error) {
	switch kind := fault.KindOf(err); {
	case err == nil:
	case d.Failed() != nil:
		s.loseDisk(d, Failed, rootCauseText(d.Failed()))
	case kind == fault.Other || kind == fault.Corrupt:
		d.needsProbe.Store(true)
	}
}

// loseDisk stops using a disk.
func (s *Store) loseDisk(d *diskWithOpenStore, state DiskState, problem string) {
	s.mu.Lock()
	if clock.IsClosed(d.lostSignal) || s.layout.Load().singleStore != nil {
		s.mu.Unlock()
		return
	}

	d.state = state
	d.problem = problem
	d.lostAt = s.opts.Now()
	d.retryAt = time.Time{}
	s.opts.OnChange(s.lossCount.Add(1))
	d.missedDeletes.diskAway.Store(true)
	s.publishLayoutLocked()
	close(d.lostSignal)
	s.opts.OnChange(s.lossCount.Load())
	path := d.Path
	s.mu.Unlock()

	clock.Wake(d.wakeWatcher)
	s.reportLost(path, state, problem)
}

func (s *Store) reportLost(path string, state DiskState, problem string) {
	text := Describe(path, state) + ": " + problem
	s.log.Error("a disk is out of use", "what", text)
	s.opts.Tell(text, path)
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

// tryOpen opens a disk if it is there. opMu is held.
//
// Only a start or a person opens a copy of the disk. It may still be growing, and opening would cut off its end.
func (s *Store) tryOpen(m *memberDisk) {
	s.mu.Lock()
	setting := m.DiskSpec
	oldState := m.state
	starting := m.state == ""
	addedByUser := m.reopenRequested
	if m.missingSinceStart {
		oldState = ""
	}
	retryDue := addedByUser || !s.opts.Now().Before(m.retryAt)
	m.reopenRequested = false
	s.mu.Unlock()

	path, state, problem := s.locateDisk(m)
	if path != "" && !starting && !addedByUser && s.isCopied(m, path) {
		_ = m.changeMark.set(s.stateDir(m.id)) // for the next start; each check tries again
		path = ""
		state = Missing
		problem = problemCopied
	}
	if path != "" && !retryDue {
		return
	}

	var d *diskWithOpenStore
	var retry time.Time
	setting.Path = path
	if path != "" {
		var err error
		if d, err = s.openAt(m, setting, false); errors.Is(err, segment.ErrStopped) {
			return // the peer stops, or the disk was given up
		} else if err != nil {
			state = Failed
			problem = rootCauseText(err)
			retry = s.opts.Now().Add(reopenDelay)
		} else {
			s.detectChange(d, addedByUser)
		}
	}

	s.mu.Lock()
	m.retryAt = retry
	m.rebuild = nil
	if d == nil {
		if oldState != Failed || state == Failed { // unmounting a failed disk gives it no grace time
			m.state = state
			m.problem = problem
		} else if problem == problemCopied || m.problem == problemCopied {
			m.problem = problem
		}

		setting.Path = m.Path
		state = m.state

		// A disk that is missing right after the start may only be mounted late, so it is not reported yet.
		mayMountLate := oldState == "" && state == Missing &&
			s.opts.Now().Sub(m.lostAt).Abs() < min(MountTimeout, s.opts.Grace)
		m.missingSinceStart = mayMountLate
		s.publishLayoutLocked()
		s.mu.Unlock()
		if state != oldState && !mayMountLate {
			s.reportLost(setting.Path, state, problem)
		}
		return
	}

	s.setPathLocked(m, path)
	m.openDisk = d
	m.state = OK
	m.problem = ""
	m.missingSinceStart = false
	s.publishLayoutLocked()
	s.opts.OnChange(s.lossCount.Load())
	s.mu.Unlock()

	clock.Wake(s.wakeMover)
	if oldState != "" {
		s.log.Info("a disk is in use again", "dir", path)
		s.opts.Tell("disk "+path+" is in use again", path)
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
	ownPath := m.Path
	var otherPaths []string
	for _, other := range s.members[1:] {
		if other.state != OK {
			otherPaths = append(otherPaths, other.Path)
		}
	}
	s.mu.Unlock()

	id, err := readIdentity(ownPath)
	if err == nil && id.Store == m.id {
		return ownPath, OK, ""
	}
	if i := slices.IndexFunc(otherPaths, func(p string) bool {
		id, err := readIdentity(p)
		return err == nil && id.Store == m.id
	}); i >= 0 {
		return otherPaths[i], OK, ""
	}

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", Missing, problemNotThere
	case err != nil:
		return "", Failed, rootCauseText(err)
	case id.Owner != s.opts.First.Owner:
		return "", Missing, "the disk of another peer is in its place"
	}
	return "", Missing, "another disk is in its place"
}
