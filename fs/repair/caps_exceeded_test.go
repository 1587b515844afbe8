package repair_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/blockstore/placement"
	"dfs/cluster/balance"
	"dfs/fs/meta"
	"dfs/fs/repair"
	"dfs/fs/rewrite"
	"dfs/net/caps"
	"dfs/net/clock/clocktest"
	"dfs/net/cluster"
)

func TestDropCheckEventuallyAcceptsLargeLoss(t *testing.T) {
	caps.Shrink(t)
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, testBlocks(8*12, 1))
	var pending []*repair.DropRequest
	for _, e := range r.extents(ino) {
		r.stores[0].Lose(e.Span.Extent)
		r.stores[1].Lose(e.Span.Extent)
		pending = append(pending, repair.NewDropRequest(e, r.ids[0]))
	}

	dropCheck := r.newDropCheck()
	dropCheck.ConfirmLossAfter = time.Minute
	clocktest.Run(t, func(t *testing.T) {
		for pass := range 8 {
			pending = slices.DeleteFunc(pending, func(request *repair.DropRequest) bool {
				dropCheck.Check(ctx, request)
				return request.Err == nil
			})
			if pass == 0 && len(pending) != 12 {
				t.Fatal("a single finding was believed")
			}
			time.Sleep(dropCheck.ConfirmLossAfter)
		}
	})
	if len(pending) > 0 {
		t.Fatalf("%d never pass: %v", len(pending), pending[0].Err)
	}
}

func TestNewCommitsDoNotWaitForWithdrawals(t *testing.T) {
	r := newRig(t, 2)
	ino := r.createFile("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, testBlocks(8*100, 1))
	r.checkReplicas(0)
	caps.Shrink(t)
	for _, e := range r.extents(ino) {
		r.stores[0].Lose(e.Span.Extent)
	}
	r.detectors[0].RequestSurvey()

	for _, wantDone := range []bool{true, false} {
		fresh := r.createFile(fmt.Sprint(wantDone), twoCopies)
		if !wantDone {
			r.mustWrite(fresh, 0, testBlocks(8, 2))
			r.stores[0].Lose(r.extents(fresh)[0].Span.Extent)
		}
		if lost, done, err := r.detectors[0].CheckPending(ctx); lost == 0 || done != wantDone || err != nil {
			t.Fatalf("new extents arrive: %v; %d withdrawn, done: %v, %v", wantDone, lost, done, err)
		}
	}
}

// createClonedFiles creates files, and then clones the first blocks of each. It returns all of them.
func (r *repairRig) createClonedFiles(n int, layout placement.Layout, cloned int64) []meta.Ino {
	var inos, clones []meta.Ino
	for i := range n {
		inos = append(inos, r.createFile(fmt.Sprint("a", r.logIndex()), layout))
		r.mustWrite(inos[i], 0, testBlocks(10, byte(i)))
	}
	for i, ino := range inos {
		clones = append(clones, r.createFile(fmt.Sprint("b", r.logIndex()), layout))
		r.mustApply(meta.CloneRange{Src: ino, Dst: clones[i], N: cloned * 512})
	}
	return append(inos, clones...)
}

func TestConversionReachesAllClones(t *testing.T) {
	r := newRig(t, 3)
	partialClones, inos := r.createClonedFiles(6, twoPlusOneStripe, 5), r.createClonedFiles(10, twoPlusOneStripe, 10)
	r.runUntilIdle()
	caps.Shrink(t)

	opts := rewrite.ConvertOptions{
		Before: time.Now().Add(time.Hour),
		Rate:   1 << 40,
		Files:  append(partialClones, inos...),
	}
	for more := true; more; {
		result, err := r.Convert(ctx, opts)
		if err != nil {
			t.Fatal(err)
		}
		opts.From = result.Next
		more = result.Partial()
	}

	for i, ino := range inos {
		r.requireContent(ino, testBlocks(10, byte(i%10)))
		if !r.extents(ino)[0].Location.IsStriped() {
			t.Errorf("file %d has replicas", i)
		}
	}
}

func TestOneRunBalancesManyClones(t *testing.T) { clocktest.Run(t, testOneRunBalancesManyClones) }

func testOneRunBalancesManyClones(t *testing.T) {
	r := newRig(t, 3)
	inos := r.createClonedFiles(30, twoCopies, 10)
	r.runUntilIdle()
	r.addMember()
	caps.Shrink(t)

	opts := rewrite.BalanceOptions{
		Shared: &rewrite.MovedSharedExtents{},
		BeforeBatch: func(context.Context) error {
			return nil
		},
		OnMove: func(_, _ cluster.PeerID, _ int64) {},
	}
	for walks := 0; walks < 24 || opts.Shared.Unfinished(); walks++ {
		opts.Plan = nil
		if !opts.Shared.Unfinished() {
			opts.Plan = balance.NewPlan(r.viewWithCapacity(1000), 0)
		}
		if err := r.Balance(ctx, opts); err != nil {
			t.Fatal(err)
		}
		r.runUntilIdle()
	}

	if got := r.blocksPerMember(); slices.Max(got)-slices.Min(got) > 40 || r.totalBlocks() != 600 {
		t.Errorf("%v blocks", got)
	}
	r.checkStoresMatchMaps(inos...)
}

func TestAlignFreesMoreCopiesThanItsTableHas(t *testing.T) {
	r, _, _, _ := newInterruptedMoveRig(t)
	caps.Shrink(t)
	if _, remaining, err := r.AlignReplicas(ctx, alwaysContinue); remaining != 0 || err != nil ||
		!caps.Reached()["shared extents that move"] {
		t.Fatal(remaining, err, caps.Reached())
	}
	r.runUntilIdle()
	if r.totalBlocks() != 240 {
		t.Errorf("%v blocks", r.blocksPerMember())
	}
}
