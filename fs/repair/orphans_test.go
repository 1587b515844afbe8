package repair_test

import (
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
)

func (r *rig) orphans() []meta.Ino {
	r.t.Helper()
	v := r.image()
	defer v.Close()
	list, err := v.Orphans(0, 1<<20)
	if err != nil {
		r.t.Fatal(err)
	}
	return list
}

// Session 2 is absent. Only the files that it cannot have open are deleted.
func TestAbsentMountKeepsOnlyFilesItMayKnow(t *testing.T) {
	r := newRig(t, 2)
	orphan := func(creator uint64) meta.Ino {
		ino := r.file("f", two)
		r.Applied(&meta.Change{Index: r.now(), Session: creator, Delegated: []meta.Ino{ino}})
		r.do(meta.Unlink{Dir: meta.Root, Name: "f"})
		return ino
	}

	older := orphan(1)
	absent := repair.AbsentSession{Session: 2, Unseen: r.now()}
	itsOwn, open, newer := orphan(2), orphan(1), orphan(1)
	for _, c := range []struct {
		what   string
		last   repair.PeerSyncWatermarks
		absent []repair.AbsentSession
		want   []meta.Ino
	}{
		{"it has a lease", repair.PeerSyncWatermarks{}, nil, []meta.Ino{older, itsOwn, open, newer}},
		{"it is absent", repair.PeerSyncWatermarks{}, []repair.AbsentSession{absent}, []meta.Ino{older, itsOwn, open}},
		{"it has no mount", repair.PeerSyncWatermarks{Session: 2, NoMount: true}, nil, []meta.Ino{open}},
	} {
		for range 2 {
			words := []repair.PeerSyncWatermarks{{Session: 1, Acked: r.now(), Held: []meta.Ino{open}}, c.last}
			if err := r.ReapOrphans(ctx, words, []uint64{1, 2}, c.absent...); err != nil {
				t.Fatal(err)
			}
		}
		if got := r.orphans(); !slices.Equal(got, c.want) {
			t.Errorf("%s: the orphans are %v, want %v", c.what, got, c.want)
		}
	}
}

func TestManyOrphansGoInTwoPasses(t *testing.T) {
	r := newRig(t, 1)
	for range 1500 {
		r.file("f", two)
		r.do(meta.Unlink{Dir: meta.Root, Name: "f"})
	}

	for range 2 {
		if err := r.ReapOrphans(ctx, []repair.PeerSyncWatermarks{{Session: 1, Acked: r.now()}},
			[]uint64{1}); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(r.orphans()); n > 0 {
		t.Errorf("%d are left", n)
	}
}

func TestLargeOrphanOnASlowLogIsFreedWithinThePassesTimeLimit(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, _ := withSingleBlocks(t, 8*meta.DropMax)
		r.do(meta.Unlink{Dir: meta.Root, Name: "f"})
		r.before = func(meta.Op) { time.Sleep(repair.ReapTimeout / 7) }

		for pass := 0; len(r.orphans()) > 0; pass++ {
			began := time.Now()
			r.bury()
			if took := time.Since(began); took >= repair.ReapTimeout || pass > 8 {
				t.Fatalf("pass %d takes %v", pass, took)
			}
		}

		r.quiet()
		r.exact()
	})
}
