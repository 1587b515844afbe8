package origin

import (
	"testing"
	"time"

	"dfs/fs/meta"
)

// rig is a machine on which the shell 1 has started all other processes. They work in one directory.
type rig struct {
	*RemovalTracker
	at      time.Time
	handles uint64
}

const shell, dir, file = 1, 5, 6

func newRig() *rig {
	r := &rig{at: time.Unix(1e9, 0)}
	r.RemovalTracker = New(func() time.Time { r.wait(time.Microsecond); return r.at }, func(id uint32) Process {
		return Process{ID: id, Parent: min(id-1, shell)}
	})
	return r
}

func (r *rig) wait(d time.Duration) { r.at = r.at.Add(d) }

func (r *rig) list(id uint32) uint64 {
	r.handles++
	r.NoteDirOpen(id, r.handles, dir, false)
	return r.handles
}

func (r *rig) write(id uint32, ino meta.Ino) uint64 {
	r.handles++
	r.NoteWriteOpen(id, r.handles, ino, dir, true)
	return r.handles
}

func (r *rig) remove(id uint32) meta.RemovalOrigin {
	o, done := r.NoteRemoval(id, RemovedName{Dir: dir, Ino: func() meta.Ino { return file },
		Way: func() []meta.Ino { return []meta.Ino{dir} }})
	done(nil)
	return o
}

func TestWhereARemovalEnds(t *testing.T) {
	nothing := func(*rig) {}
	pause := func(d time.Duration) func(*rig) { return func(r *rig) { r.wait(d) } }
	many := func(r *rig) {
		for range bulkNamesMin {
			r.remove(2)
		}
	}

	for name, c := range map[string]struct {
		before, between func(*rig)
		next            uint32 // the first remover is 2
		same            bool
	}{
		"two commands":     {nothing, pause(3 * time.Second), 3, false},
		"a slow loop":      {func(r *rig) { r.NoteRelease(r.list(shell)) }, pause(3 * time.Second), 3, true},
		"find -ok":         {func(r *rig) { r.list(shell) }, pause(5 * time.Minute), 3, true},
		"rm -ri":           {func(r *rig) { r.list(2) }, pause(5 * time.Minute), 2, true},
		"a stalled client": {many, pause(10 * time.Second), 2, true},
		"a later request":  {many, pause(time.Minute), 2, false},
		"an open window":   {func(r *rig) { r.list(2) }, func(r *rig) { r.wait(time.Minute); r.list(2) }, 2, false},
		"a slow fsync":     {nothing, func(r *rig) { defer r.NoteDirSync(r.list(2)); r.wait(time.Minute) }, 2, true},
		"an upload":        {nothing, func(r *rig) { r.write(2, 9) }, 2, false},
		"another client":   {many, func(r *rig) { r.write(2, 9) }, 2, true},
		"an onlooker":      {nothing, func(r *rig) { r.list(4) }, 3, true},
	} {
		r := newRig()
		c.before(r)
		first := r.remove(2)
		c.between(r)
		if (r.remove(c.next) == first) != c.same {
			t.Errorf("%s: one removal is not %v", name, c.same)
		}
	}
}

func TestTemporaryFiles(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*rig)
		want   meta.RemovalCause
	}{
		"a lock":    {func(r *rig) { r.NoteClose(2, r.write(2, file)) }, meta.OwnFile},
		"old":       {func(r *rig) { r.NoteClose(2, r.write(2, file)); r.wait(time.Hour) }, meta.Deliberate},
		"an upload": {func(r *rig) { r.list(2); r.NoteClose(2, r.write(2, file)) }, meta.Deliberate},
		"a journal": {func(r *rig) {
			r.list(2)
			r.write(2, 9)
			r.write(2, file)
			r.NoteDirSync(r.list(2))
		}, meta.SideFile},
		"listed": {func(r *rig) { r.write(2, 9); r.write(2, file); r.list(2) }, meta.Deliberate},
	} {
		r := newRig()
		c.before(r)
		if r.remove(2).Kind != c.want {
			t.Errorf("%s does not have the kind %d", name, c.want)
		}
	}
}
