package snapshot

import (
	"fmt"
	"testing"

	"dfs/fs/meta"
	"dfs/fs/meta/metatest"
	"dfs/net/clock/clocktest"
	"dfs/net/testenv"
)

// newRigWithSnapshot returns a drive with a snapshot of its files, and a function that overwrites the next file.
func newRigWithSnapshot(t *testing.T, files int) (_ *schedulerRig, _ *meta.SnapshotChangeTracker, overwrite func()) {
	r := newRig(t)
	tracker := &meta.SnapshotChangeTracker{}
	r.log.Machine().Subscribe(tracker)
	r.mustApply(meta.AddBacklinks{})
	var inos []meta.Ino
	for i := range files {
		inos = append(inos, r.create(meta.Root, fmt.Sprint(i), meta.File))
		r.write(inos[i])
	}
	r.mustApply(meta.TakeSnapshot{Dir: meta.Root, Name: "s"})
	return r, tracker, func() {
		r.write(inos[0])
		inos = inos[1:]
	}
}

func TestPruningReadsOnlyNewHistory(t *testing.T) {
	files := testenv.ByTier(400, 1000, 1000)
	r, tracker, overwrite := newRigWithSnapshot(t, files)
	var pruner meta.HistoryPruner

	runPrunePass := func() (reads int) {
		pruner.Follow(tracker)
		for done := false; !done; {
			v := metatest.CountingView(r.log.Machine(), &reads)
			op, last, err := pruner.Next(v)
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
	runPrunePass()
	overwrite()
	if reads := runPrunePass(); reads > files/10 {
		t.Errorf("%d keys were read", reads)
	}

	r.mustApply(meta.DropSnapshot{Dir: meta.Root, Name: "s"})
	runPrunePass()
	r.must(r.Taker.withView(func(v *meta.StateView) error {
		return v.EachShadow(0, 1<<63, func(n meta.Inode) { t.Errorf("shadow %d is left", n.Ino) })
	}))
}

func TestCounterReadsOnlyChangedShadows(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		const files = 1000
		r, tracker, overwrite := newRigWithSnapshot(t, files)
		var reads int

		counter := &SizeCounter{
			Changes: tracker,
			View: func() (*meta.StateView, error) {
				return metatest.CountingView(r.log.Machine(), &reads), nil
			},
		}
		requireHeldBytes := func(shadows int64) {
			t.Helper()
			reads = 0
			_, err := counter.count(t.Context())
			r.must(err)
			if *counter.heldBytes.Load() != shadows*4<<20 {
				t.Errorf("%d bytes in %d shadows", *counter.heldBytes.Load(), shadows)
			}
		}

		for range files - 1 {
			overwrite()
		}
		requireHeldBytes(files - 1)
		overwrite()
		requireHeldBytes(files)
		if reads > groupSize+10 {
			t.Errorf("%d keys were read", reads)
		}

		r.mustApply(meta.PruneHistory{Shadows: []meta.ShadowMerge{{File: meta.Root + 1, Number: 1}}})
		requireHeldBytes(files - 1)
	})
}
