//go:build linux

package home

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"dfs/fs/lock"
	"dfs/net/clock"
	"dfs/net/fault"
	"dfs/net/testenv"
)

// lockedFile is a file in an old folder that programs on several machines lock. It checks their locks. Each of
// its cells has a counter. An exclusive holder raises it, and copies it into a second file that nobody locks.
type lockedFile struct {
	*scenario
	path      string
	usesFlock bool // programs use flock

	mu        sync.Mutex
	outageEnd time.Time // the end of an outage; locks of the last half second before it are held beyond it
	claims    []*lockClaim
	counts    [lockedCells]struct{ written, confirmed uint64 }
}

const lockedCells, cellBytes = 2, 8

// lockClaim lasts from before a request for a lock until its unlock has returned.
type lockClaim struct {
	drive     Mount
	lock      lock.Lock
	heldSince time.Time // zero: the program does not count on the lock
	contested bool      // a conflicting claim has overlapped it
	overtaken bool      // another machine has got the lock during an absence
}

func (s *scenario) newLockedFile(dir string, usesFlock bool) *lockedFile {
	f := &lockedFile{scenario: s, path: s.newName(dir + "/f"), usesFlock: usesFlock}
	zeros := make([]byte, lockedCells*cellBytes)
	s.Must(s.fastestServer().Use(func(d Mount) error {
		return cmp.Or(d.SaveFile(f.path, zeros), d.SaveFile(f.path+".copy", zeros))
	}))
	for _, m := range s.members { // this ends the delegations
		s.Must(m.Use(func(d Mount) error { return cmp.Or(errorOf(d.Stat(f.path)), errorOf(d.Stat(f.path+".copy"))) }))
	}
	return f
}

func (f *lockedFile) beginClaim(d Mount, l lock.Lock) *lockClaim {
	f.mu.Lock()
	defer f.mu.Unlock()
	l.Owner.Session = uint64(slices.Index(f.machines, d.daemon.machine))
	claim := &lockClaim{drive: d, lock: l}
	for _, other := range f.claims {
		if other.lock.ConflictsWith(l) {
			other.contested = true
			claim.contested = true
		}
	}
	f.claims = append(f.claims, claim)
	return claim
}

func (f *lockedFile) endClaim(claim *lockClaim) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.claims = slices.DeleteFunc(f.claims, func(c *lockClaim) bool { return c == claim })
}

func (f *lockedFile) isTroubleFree() bool { return f.trouble.noneSince(f.trouble.phase()) }

// hasEnded reports whether the daemon of a claim has crashed or stops.
func (c *lockClaim) hasEnded() bool { return c.drive.daemon.killed.Load() || c.drive.ctx.Err() != nil }

// checkGrant checks that nobody else has the lock. Only an absence of seconds costs a holder its lock.
func (f *lockedFile) checkGrant(claim *lockClaim) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, other := range f.claims {
		if other.heldSince.IsZero() || !other.lock.ConflictsWith(claim.lock) || other.hasEnded() || claim.hasEnded() ||
			other.overtaken {
			continue
		}
		if f.isTroubleFree() || time.Since(other.heldSince) < 2*time.Second {
			f.Failf("%s: %s gets %+v, but %s has %+v", f.path, claim.drive.daemon.machine, claim.lock,
				other.drive.daemon.machine, other.lock)
		}
		other.overtaken = true
	}
	claim.heldSince = time.Now()
}

// checkRefusal checks that a program had a reason to see the lock as taken.
func (f *lockedFile) checkRefusal(claim *lockClaim) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !claim.contested && f.isTroubleFree() {
		f.Failf("%s: %s is told that the free %+v is taken", f.path, claim.drive.daemon.machine, claim.lock)
	}
}

// checkGetLock checks the answer of F_GETLK.
func (f *lockedFile) checkGetLock(file File, l lock.Lock) error {
	claim := f.beginClaim(file.mount, l)
	defer f.endClaim(claim)
	start := time.Now()
	locked, err := file.TestLock(l)
	if err != nil {
		return err
	}
	if locked {
		f.checkRefusal(claim)
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, other := range f.claims {
		if !other.heldSince.IsZero() && other.heldSince.Before(start) && other.lock.ConflictsWith(claim.lock) &&
			f.isTroubleFree() {
			f.Failf("%s: %s does not see %+v", f.path, file.mount.daemon.machine, other.lock)
		}
	}
	return nil
}

func readCell(f File, cell uint64) (uint64, error) {
	b := make([]byte, cellBytes)
	_, err := f.ReadAt(b, int(cell*cellBytes))
	return binary.BigEndian.Uint64(b), err
}

func writeCell(f File, cell, count uint64) error {
	return f.WriteAt(binary.BigEndian.AppendUint64(nil, count), int(cell*cellBytes))
}

// checkAndIncrement reads a cell under its lock, and raises it if the lock is exclusive. It returns the new count.
func (f *lockedFile) checkAndIncrement(claim *lockClaim, file, copied File, cell uint64) (uint64, error) {
	count, err := readCell(file, cell)
	countCopy, copyErr := readCell(copied, cell)
	if err != nil || copyErr != nil {
		return 0, cmp.Or(err, copyErr)
	}

	f.mu.Lock()
	want := f.counts[cell]
	overtaken := claim.overtaken
	if claim.lock.Write {
		f.counts[cell].written = count + 1
	}
	f.mu.Unlock()

	stale := count < want.confirmed || (f.isTroubleFree() && (count != want.written || countCopy != count))
	if stale && !overtaken && !claim.hasEnded() {
		f.Failf("%s: %s reads %d and the copy %d, want %+v", f.path, file.mount.daemon.machine, count, countCopy, want)
	}
	if !claim.lock.Write {
		return count, nil
	}

	err = cmp.Or(writeCell(file, cell, count+1), writeCell(copied, cell, count+1))
	if overtaken && err == nil {
		if err = file.Sync(); err == nil && !claim.hasEnded() {
			f.Failf("%s: %s writes under a lock that another machine has got", f.path, file.mount.daemon.machine)
		}
	}
	return count + 1, err
}

func (f *lockedFile) drawHoldTime(rng randomSource) time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if remaining := time.Until(f.outageEnd); remaining > 0 && remaining < 500*time.Millisecond {
		return time.Second
	}
	if rng.oneIn(30) {
		return rng.upTo(1500 * time.Millisecond)
	}
	return rng.upTo(20 * time.Millisecond)
}

// useLock takes one lock, works under it, and gives it up.
func (f *lockedFile) useLock(rng randomSource, file, copied File, write bool) error {
	cell := rng.Uint64N(lockedCells)
	l := file.rangeLock(cell*cellBytes, (cell+1)*cellBytes, write)
	if f.usesFlock {
		l = file.flock(write)
	} else if rng.oneIn(3) {
		if err := f.checkGetLock(file, file.rangeLock(l.From, l.End, write || rng.oneIn(2))); err != nil {
			return err
		}
	}

	claim := f.beginClaim(file.mount, l)
	defer f.endClaim(claim)
	wait := rng.oneIn(2)
	if err := file.SetLock(l, wait); !wait && errors.Is(err, fault.Locked) {
		f.checkRefusal(claim)
		return nil
	} else if err != nil {
		return err
	}

	f.checkGrant(claim)

	time.Sleep(f.drawHoldTime(rng))
	file.mount.enterKernel()
	count, err := f.checkAndIncrement(claim, file, copied, cell)

	f.mu.Lock()
	claim.heldSince = time.Time{}
	f.mu.Unlock()
	if err = cmp.Or(err, file.Unlock(l)); err != nil || !write || claim.hasEnded() {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[cell].confirmed = max(f.counts[cell].confirmed, count)
	return nil
}

// runLocker runs a program until ctx ends. Each lock is exclusive with a chance of writes/4.
func (f *lockedFile) runLocker(ctx context.Context, rng randomSource, m *Machine, writes int) {
	program := func(file, copied File) error {
		for range 1 + rng.IntN(8) {
			if err := f.useLock(rng, file, copied, rng.IntN(4) < writes); err != nil {
				return err
			}
			if !clock.Sleep(ctx, rng.upTo(pick(rng, 10*time.Millisecond, 150*time.Millisecond))) {
				break
			}
		}
		return nil
	}

	for ctx.Err() == nil {
		err := m.Use(func(drive Mount) error {
			return drive.Edit(f.path, func(file File) error {
				return drive.Edit(f.path+".copy", func(copied File) error { return program(file, copied) })
			})
		})
		if err == nil {
			continue
		}
		if f.isTroubleFree() {
			f.Failf("%s: a program on %s fails: %v", f.path, m, err)
		}
		f.Logf("    %s: %s: %v", m, f.path, err)
		clock.Sleep(ctx, 500*time.Millisecond)
	}
}

// runRound lets one machine lock the file alone for a while. Then others join, perhaps after an outage.
func (f *lockedFile) runRound(outage outageFunc) {
	ctx, stop := context.WithCancel(context.Background())
	var programs sync.WaitGroup
	defer func() {
		stop()
		for _, m := range f.members {
			m.programs.Thaw()
		}
		programs.Wait()
		if f.Failed() {
			runtime.Goexit()
		}
	}()

	startLocker := func(ctx context.Context, m *Machine) {
		rng := f.rng.fork()
		writes := pick(rng, 0, 0, 1, 4)
		f.Logf("%s locks %s, flock: %v, %d of 4 exclusively", m, f.path, f.usesFlock, writes)
		programs.Go(func() { f.runLocker(ctx, rng, m, writes) })
	}

	first := f.randomMember()
	firstCtx, stopFirst := context.WithCancel(ctx)
	defer stopFirst()
	startLocker(firstCtx, first)
	if f.rng.oneIn(3) {
		startLocker(firstCtx, f.randomMember())
	}
	time.Sleep(time.Second + f.rng.upTo(2*time.Second))
	if f.rng.oneIn(4) {
		stopFirst()
		time.Sleep(f.rng.upTo(1500 * time.Millisecond))
	}

	endOutage := func() {}
	absence := time.Duration(0)
	if outage != nil {
		f.trouble.begin()
		_, endOutage = outage(f.scenario, []*Machine{first})
		absence = pick(f.rng, f.rng.upTo(2*time.Second), 8*time.Second, 8*time.Second, noticedWithin)
	}

	for range 1 + f.rng.IntN(2) {
		startLocker(ctx, pick(f.rng, f.membersExcept(first)...))
		time.Sleep(f.rng.upTo(time.Second))
	}

	f.mu.Lock()
	f.outageEnd = time.Now().Add(absence)
	f.mu.Unlock()
	time.Sleep(absence)
	endOutage()
	if outage != nil {
		time.Sleep(4 * time.Second)
	}
	time.Sleep(time.Second)
}

// freezeMachine is a sleep without notice, which leaves the reservations in the log.
func freezeMachine(s *scenario, candidates []*Machine) (*Machine, func()) {
	m := pick(s.rng, candidates...)
	return m, m.Sleep(false, s.rng.upTo(time.Second))
}

// handOverLocks plays some calm rounds, and one with an outage. Afterwards the log must have no lock on their files.
func handOverLocks(s *scenario) {
	dir := s.newName("/locks")
	s.Must(s.fastestServer().Use(func(d Mount) error { return d.Mkdir(dir) }))
	var files []*lockedFile
	for _, outage := range []outageFunc{
		nil, nil, nil,
		pick(s.rng, crashMachine, stopMachine, suspendMachine, partitionMachine, freezeMachine, freezeMachine),
	} {
		f := s.newLockedFile(dir, s.rng.oneIn(2))
		files = append(files, f)
		f.runRound(outage)
	}

	s.awaitHealth()
	for _, f := range files {
		s.Await(f.path+" has no locks", func() error {
			return s.fastestServer().Use(func(d Mount) error {
				return d.Open(f.path, func(file File) error {
					if table, err := d.daemon.fs.Locks().Table(file.ino); err != nil || !table.Empty() {
						return fmt.Errorf("%+v, %v", table, err)
					}
					return nil
				})
			})
		})
	}
	s.discardDir(dir)
}

// TestLocksStayExclusiveUnderRandomOutages plays only handOverLocks, in homes of two to four machines.
func TestLocksStayExclusiveUnderRandomOutages(t *testing.T) {
	testenv.NeedAll(t, "it simulates a long scenario")
	rng := newRandomSource(testenv.Seed(t))
	for i := range testenv.ByTier(0, 3, 30) {
		rng := rng.fork()
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			Run(t, func(h *Home) {
				s := newRandomScenario(h, rng, 2+i%3)
				for range 4 {
					handOverLocks(s)
					s.awaitHealth()
					s.trouble.clear()
				}
			})
		})
	}
}
