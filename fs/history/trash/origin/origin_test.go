package origin

import (
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/net/procstat"
)

// trackerFixture is a machine on which the shell 1 has started all other processes. They work in one directory.
type trackerFixture struct {
	*RemovalTracker
	clock      time.Time
	lastHandle uint64
}

const shell, dir, file = 1, 5, 6

func newTrackerFixture() *trackerFixture {
	f := &trackerFixture{clock: time.Unix(1e9, 0)}
	now := func() time.Time { f.advance(time.Microsecond); return f.clock }
	f.RemovalTracker = New(now, func(id uint32) procstat.Process {
		return procstat.Process{ID: id, Parent: min(id-1, shell)}
	})
	return f
}

func (f *trackerFixture) advance(d time.Duration) { f.clock = f.clock.Add(d) }

func (f *trackerFixture) openDir(pid uint32) uint64 {
	f.lastHandle++
	f.NoteDirOpen(pid, f.lastHandle, dir, false)
	return f.lastHandle
}

func (f *trackerFixture) openForWrite(pid uint32, ino meta.Ino) uint64 {
	f.lastHandle++
	f.NoteWriteOpen(pid, f.lastHandle, ino, dir, true)
	return f.lastHandle
}

func (f *trackerFixture) remove(pid uint32) meta.RemovalOrigin {
	origin, done := f.NoteRemoval(pid, RemovedName{
		Dir: dir,
		Ino: func() meta.Ino { return file },
		Way: func() []meta.Ino { return []meta.Ino{dir} },
	})
	done(nil)
	return origin
}

func TestRelatedUnlinksAreGroupedIntoOneRemoval(t *testing.T) {
	doNothing := func(*trackerFixture) {}
	pause := func(d time.Duration) func(*trackerFixture) { return func(f *trackerFixture) { f.advance(d) } }
	removeMany := func(f *trackerFixture) {
		for range bulkNamesMin {
			f.remove(2)
		}
	}

	for name, c := range map[string]struct {
		before, between func(*trackerFixture)
		nextPID         uint32 // the first remover is 2
		sameRemoval     bool
	}{
		"two commands": {doNothing, pause(3 * time.Second), 3, false},
		"a slow loop": {func(f *trackerFixture) {
			f.NoteRelease(f.openDir(shell))
		}, pause(3 * time.Second), 3, true},
		"find -ok":         {func(f *trackerFixture) { f.openDir(shell) }, pause(5 * time.Minute), 3, true},
		"rm -ri":           {func(f *trackerFixture) { f.openDir(2) }, pause(5 * time.Minute), 2, true},
		"a stalled client": {removeMany, pause(10 * time.Second), 2, true},
		"a later request":  {removeMany, pause(time.Minute), 2, false},
		"an open window": {func(f *trackerFixture) { f.openDir(2) }, func(f *trackerFixture) {
			f.advance(time.Minute)
			f.openDir(2)
		}, 2, false},
		"a slow fsync": {doNothing, func(f *trackerFixture) {
			defer f.NoteDirSync(f.openDir(2))
			f.advance(time.Minute)
		}, 2, true},
		"an upload":      {doNothing, func(f *trackerFixture) { f.openForWrite(2, 9) }, 2, false},
		"another client": {removeMany, func(f *trackerFixture) { f.openForWrite(2, 9) }, 2, true},
		"an onlooker":    {doNothing, func(f *trackerFixture) { f.openDir(4) }, 3, true},
	} {
		f := newTrackerFixture()
		c.before(f)
		first := f.remove(2)
		c.between(f)
		if (f.remove(c.nextPID) == first) != c.sameRemoval {
			t.Errorf("%s: one removal is not %v", name, c.sameRemoval)
		}
	}
}

func TestRemovalKindIdentifiesTemporaryFiles(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*trackerFixture)
		want   meta.RemovalKind
	}{
		"a lock": {func(f *trackerFixture) { f.NoteClose(2, f.openForWrite(2, file)) }, meta.OwnFile},
		"old": {func(f *trackerFixture) {
			f.NoteClose(2, f.openForWrite(2, file))
			f.advance(time.Hour)
		}, meta.Deliberate},
		"an upload": {func(f *trackerFixture) {
			f.openDir(2)
			f.NoteClose(2, f.openForWrite(2, file))
		}, meta.Deliberate},
		"a journal": {func(f *trackerFixture) {
			f.openDir(2)
			f.openForWrite(2, 9)
			f.openForWrite(2, file)
			f.NoteDirSync(f.openDir(2))
		}, meta.SideFile},
		"listed": {func(f *trackerFixture) {
			f.openForWrite(2, 9)
			f.openForWrite(2, file)
			f.openDir(2)
		}, meta.Deliberate},
	} {
		f := newTrackerFixture()
		c.before(f)
		if f.remove(2).Kind != c.want {
			t.Errorf("%s does not have the kind %d", name, c.want)
		}
	}
}
