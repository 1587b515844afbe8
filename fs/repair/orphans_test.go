package repair_test

import (
	"slices"
	"testing"
	"time"

	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/net/clock/clocktest"
)

func (r *repairRig) orphans() []meta.Ino {
	r.t.Helper()
	v := r.metaView()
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
	createOrphan := func(creator uint64) meta.Ino {
		ino := r.createFile("f", twoCopies)
		r.Applied(&meta.Change{Index: r.logIndex(), Session: creator, Delegated: []meta.Ino{ino}})
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})
		return ino
	}

	older := createOrphan(1)
	absent := repair.AbsentSession{Session: 2, FirstUnseen: r.logIndex()}
	createdByAbsent, open, newer := createOrphan(2), createOrphan(1), createOrphan(1)
	for _, tc := range []struct {
		name       string
		lastReport repair.PeerSyncWatermarks
		absent     []repair.AbsentSession
		want       []meta.Ino
	}{
		{"it has a lease", repair.PeerSyncWatermarks{}, nil, []meta.Ino{older, createdByAbsent, open, newer}},
		{
			"it is absent",
			repair.PeerSyncWatermarks{},
			[]repair.AbsentSession{absent},
			[]meta.Ino{older, createdByAbsent, open},
		},
		{"it has no mount", repair.PeerSyncWatermarks{Session: 2, NoMount: true}, nil, []meta.Ino{open}},
	} {
		for range 2 {
			reports := []repair.PeerSyncWatermarks{
				{Session: 1, Acked: r.logIndex(), OpenOrphans: []meta.Ino{open}},
				tc.lastReport,
			}
			if err := r.ReapOrphans(ctx, reports, []uint64{1, 2}, tc.absent...); err != nil {
				t.Fatal(err)
			}
		}
		if got := r.orphans(); !slices.Equal(got, tc.want) {
			t.Errorf("%s: the orphans are %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestManyOrphansAreReapedInTwoPasses(t *testing.T) {
	r := newRig(t, 1)
	for range 1500 {
		r.createFile("f", twoCopies)
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})
	}

	for range 2 {
		if err := r.ReapOrphans(ctx, []repair.PeerSyncWatermarks{{Session: 1, Acked: r.logIndex()}},
			[]uint64{1}); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(r.orphans()); n > 0 {
		t.Errorf("%d are left", n)
	}
}

func TestReapingLargeOrphanOnSlowLogKeepsPassTimeLimit(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		r, _ := newSingleBlockRig(t, 8*meta.DropMax)
		r.mustApply(meta.Unlink{Dir: meta.Root, Name: "f"})
		r.beforeOp = func(meta.Op) { time.Sleep(repair.ReapTimeout / 7) }

		for pass := 0; len(r.orphans()) > 0; pass++ {
			start := time.Now()
			r.reapOrphans()
			if took := time.Since(start); took >= repair.ReapTimeout || pass > 8 {
				t.Fatalf("pass %d takes %v", pass, took)
			}
		}

		r.runUntilIdle()
		r.checkStoresMatchMaps()
	})
}
