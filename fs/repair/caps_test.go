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

func TestLargeLossPassesTheGate(t *testing.T) {
	caps.Shrink(t)
	r := newRig(t, 2)
	ino := r.file("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, blocks(8*12, 1))
	var left []*repair.DropRequest
	for _, e := range r.extents(ino) {
		r.stores[0].Lose(e.Span.Extent)
		r.stores[1].Lose(e.Span.Extent)
		left = append(left, repair.NewDropRequest(e, r.ids[0]))
	}

	g := r.gate()
	g.Confirm = time.Minute
	clocktest.Run(t, func(t *testing.T) {
		for pass := range 8 {
			left = slices.DeleteFunc(left, func(x *repair.DropRequest) bool { g.Check(ctx, x); return x.Err == nil })
			if pass == 0 && len(left) != 12 {
				t.Fatal("a single finding was believed")
			}
			time.Sleep(g.Confirm)
		}
	})
	if len(left) > 0 {
		t.Fatalf("%d never pass: %v", len(left), left[0].Err)
	}
}

func TestNewCommitsDoNotWaitForWithdrawals(t *testing.T) {
	r := newRig(t, 2)
	ino := r.file("f", placement.Layout{Copies: 2, UnitBlocks: 8})
	r.mustWrite(ino, 0, blocks(8*100, 1))
	r.claimed(0)
	caps.Shrink(t)
	for _, e := range r.extents(ino) {
		r.stores[0].Lose(e.Span.Extent)
	}
	r.claims[0].RequestSurvey()

	for _, arrives := range []bool{true, false} {
		fresh := r.file(fmt.Sprint(arrives), two)
		if !arrives {
			r.mustWrite(fresh, 0, blocks(8, 2))
			r.stores[0].Lose(r.extents(fresh)[0].Span.Extent)
		}
		if lost, done, err := r.claims[0].CheckPending(ctx); lost == 0 || done != arrives || err != nil {
			t.Fatalf("new extents arrive: %v; %d withdrawn, done: %v, %v", arrives, lost, done, err)
		}
	}
}

// twins creates files, and then clones the first blocks of each. It returns all of them.
func (r *rig) twins(n int, w placement.Layout, cloned int64) []meta.Ino {
	var inos, clones []meta.Ino
	for i := range n {
		inos = append(inos, r.file(fmt.Sprint("a", r.now()), w))
		r.mustWrite(inos[i], 0, blocks(10, byte(i)))
	}
	for i, ino := range inos {
		clones = append(clones, r.file(fmt.Sprint("b", r.now()), w))
		r.do(meta.CloneRange{Src: ino, Dst: clones[i], N: cloned * 512})
	}
	return append(inos, clones...)
}

func TestConversionReachesAllClones(t *testing.T) {
	r := newRig(t, 3)
	stay, inos := r.twins(6, twoAndOne, 5), r.twins(10, twoAndOne, 10)
	r.quiet()
	caps.Shrink(t)

	opts := rewrite.ConvertOptions{Before: time.Now().Add(time.Hour), Rate: 1 << 40, Files: append(stay, inos...)}
	for more := true; more; {
		done, err := r.Convert(ctx, opts)
		if err != nil {
			t.Fatal(err)
		}
		opts.From = done.Next
		more = done.Partial()
	}

	for i, ino := range inos {
		r.same(ino, blocks(10, byte(i%10)))
		if !r.extents(ino)[0].Location.IsStriped() {
			t.Errorf("file %d has replicas", i)
		}
	}
}

func TestOneRunBalancesManyClones(t *testing.T) { clocktest.Run(t, testOneRunBalancesManyClones) }

func testOneRunBalancesManyClones(t *testing.T) {
	r := newRig(t, 3)
	inos := r.twins(30, two, 10)
	r.quiet()
	r.join()
	caps.Shrink(t)

	opts := rewrite.BalanceOptions{Shared: &rewrite.MovedSharedExtents{}, Go: func(context.Context) error {
		return nil
	},
		Moved: func(_, _ cluster.PeerID, _ int64) {}}
	for walks := 0; walks < 24 || opts.Shared.Unfinished(); walks++ {
		opts.Plan = nil
		if !opts.Shared.Unfinished() {
			opts.Plan = balance.NewPlan(r.loads(1000), 0)
		}
		if err := r.Balance(ctx, opts); err != nil {
			t.Fatal(err)
		}
		r.quiet()
	}

	if got := r.spread(); slices.Max(got)-slices.Min(got) > 40 || r.total() != 600 {
		t.Errorf("%v blocks", got)
	}
	r.exact(inos...)
}

func TestAlignFreesMoreCopiesThanItsTableHas(t *testing.T) {
	r, _, _, _ := interrupted(t)
	caps.Shrink(t)
	if _, left, err := r.AlignReplicas(ctx, always); left != 0 || err != nil ||
		!caps.Reached()["shared extents that move"] {
		t.Fatal(left, err, caps.Reached())
	}
	r.quiet()
	if r.total() != 240 {
		t.Errorf("%v blocks", r.spread())
	}
}
