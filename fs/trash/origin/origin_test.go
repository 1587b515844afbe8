package origin

import (
	"testing"
	"time"

	"dfs/fs/meta"
)

// trackerFixture is a machine on which the shell 1 has started all other processes. They work in one directory.
type trackerFixture struct {
	*RemovalTracker
	at      time.Time
	handles uint64
}

const shell, dir, file = 1, 5, 6

func newTrackerFixture() *trackerFixture {
	r := &trackerFixture{at: time.Unix(1e9, 0)}
	r.RemovalTracker = New(func() time.Time { r.advance(time.Microsecond); return r.at }, func(id uint32) Process {
		return Process{ID: id, Parent: min(id-1, shell)}
	})
	return r
}

func (r *trackerFixture) advance(d time.Duration) { r.at = r.at.Add(d) }

func (r *trackerFixture) openDir(id uint32) uint64 {
	r.handles++
	r.NoteDirOpen(id, r.handles, dir, false)
	return r.handles
}

func (r *trackerFixture) openForWrite(id uint32, ino meta.Ino) uint64 {
	r.handles++
	r.NoteWriteOpen(id, r.handles, ino, dir, true)
	return r.handles
}

func (r *trackerFixture) remove(id uint32) meta.RemovalOrigin {
	o, done := r.NoteRemoval(id, RemovedName{
		Dir: dir,
		Ino: func() meta.Ino { return file },
		Way: func() []meta.Ino { return []meta.Ino{dir} },
	})
	done(nil)
	return o
}

func TestRelatedUnlinksAreGroupedIntoOneRemoval(t *testing.T) {
	nothing := func(*trackerFixture) {}
	pause := func(d time.Duration) func(*trackerFixture) { return func(r *trackerFixture) { r.advance(d) } }
	many := func(r *trackerFixture) {
		for range bulkNamesMin {
			r.remove(2)
		}
	}

	for name, c := range map[string]struct {
		before, between func(*trackerFixture)
		next            uint32 // the first remover is 2
		same            bool
	}{
		"two commands": {nothing, pause(3 * time.Second), 3, false},
		"a slow loop": {func(r *trackerFixture) {
			r.NoteRelease(r.openDir(shell))
		}, pause(3 * time.Second), 3, true},
		"find -ok":         {func(r *trackerFixture) { r.openDir(shell) }, pause(5 * time.Minute), 3, true},
		"rm -ri":           {func(r *trackerFixture) { r.openDir(2) }, pause(5 * time.Minute), 2, true},
		"a stalled client": {many, pause(10 * time.Second), 2, true},
		"a later request":  {many, pause(time.Minute), 2, false},
		"an open window": {func(r *trackerFixture) { r.openDir(2) }, func(r *trackerFixture) {
			r.advance(time.Minute)
			r.openDir(2)
		}, 2, false},
		"a slow fsync": {nothing, func(r *trackerFixture) {
			defer r.NoteDirSync(r.openDir(2))
			r.advance(time.Minute)
		}, 2, true},
		"an upload":      {nothing, func(r *trackerFixture) { r.openForWrite(2, 9) }, 2, false},
		"another client": {many, func(r *trackerFixture) { r.openForWrite(2, 9) }, 2, true},
		"an onlooker":    {nothing, func(r *trackerFixture) { r.openDir(4) }, 3, true},
	} {
		r := newTrackerFixture()
		c.before(r)
		first := r.remove(2)
		c.between(r)
		if (r.remove(c.next) == first) != c.same {
			t.Errorf("%s: one removal is not %v", name, c.same)
		}
	}
}

func TestRemovalCauseIdentifiesTemporaryFiles(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*trackerFixture)
		want   meta.RemovalCause
	}{
		"a lock": {func(r *trackerFixture) { r.NoteClose(2, r.openForWrite(2, file)) }, meta.OwnFile},
		"old": {func(r *trackerFixture) {
			r.NoteClose(2, r.openForWrite(2, file))
			r.advance(time.Hour)
		}, meta.Deliberate},
		"an upload": {func(r *trackerFixture) {
			r.openDir(2)
			r.NoteClose(2, r.openForWrite(2, file))
		}, meta.Deliberate},
		"a journal": {func(r *trackerFixture) {
			r.openDir(2)
			r.openForWrite(2, 9)
			r.openForWrite(2, file)
			r.NoteDirSync(r.openDir(2))
		}, meta.SideFile},
		"listed": {func(r *trackerFixture) {
			r.openForWrite(2, 9)
			r.openForWrite(2, file)
			r.openDir(2)
		}, meta.Deliberate},
	} {
		r := newTrackerFixture()
		c.before(r)
		if r.remove(2).Kind != c.want {
			t.Errorf("%s does not have the kind %d", name, c.want)
		}
	}
}
