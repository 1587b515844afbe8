package snapshot

import (
	"fmt"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// newRigWithSnapshot returns a drive with a snapshot of so many files, and a function that overwrites one of them.
func newRigWithSnapshot(t *testing.T, files int) (_ *schedulerRig, _ *meta.SnapshotChangeTracker, overwrite func()) {
	r := newRig(t)
	h := &meta.SnapshotChangeTracker{}
	r.log.Machine().Subscribe(h)
	r.mustApply(meta.AddBacklinks{})
	var inos []meta.Ino
	for i := range files {
		inos = append(inos, r.create(meta.Root, fmt.Sprint(i), meta.File))
		r.write(inos[i])
	}
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	return r, h, func() {
		r.write(inos[0])
		inos = inos[1:]
	}
}

func TestPruningReadsOnlyNewHistory(t *testing.T) {
	files := testenv.ByTier(400, 1000, 1000)
	r, h, overwrite := newRigWithSnapshot(t, files)
	var p meta.HistoryPruner

	pass := func() (reads int) {
		p.Follow(h)
		for done := false; !done; {
			v := metatest.CountingView(r.log.Machine(), &reads)
			op, last, err := p.Next(v)
			v.Close()
			r.must(err)
			r.mustApply(op)
			done = last
		}
		return reads
	}

	for range files - 1 {
		overwrite()
	}
	pass()
	overwrite()
	if reads := pass(); reads > files/10 {
		t.Errorf("%d keys were read", reads)
	}

	r.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "s"})
	pass()
	r.must(r.Taker.withView(func(v *meta.MaintenanceQueryView) error {
		return v.EachShadow(0, 1<<63, func(n meta.Inode) { t.Errorf("shadow %d is left", n.Ino) })
	}))
}

func TestCounterReadsOnlyChangedShadows(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files = 1000
		r, h, overwrite := newRigWithSnapshot(t, files)
		var reads int

		c := &SizeCounter{
			Changes: h,
			View: func() (*meta.MaintenanceQueryView, error) {
				return metatest.CountingView(r.log.Machine(), &reads), nil
			},
		}
		count := func(shadows int64) {
			t.Helper()
			reads = 0
			_, err := c.count(t.Context())
			r.must(err)
			if *c.heldBytes.Load() != shadows*4<<20 {
				t.Errorf("%d bytes in %d shadows", *c.heldBytes.Load(), shadows)
			}
		}

		for range files - 1 {
			overwrite()
		}
		count(files - 1)
		overwrite()
		count(files)
		if reads > groupSize+10 {
			t.Errorf("%d keys were read", reads)
		}

		r.mustApply(meta.PruneHistory{Shadows: []meta.SnapshotShadowMergePlan{{File: meta.Root + 1, Number: 1}}})
		count(files - 1)
	})
}
