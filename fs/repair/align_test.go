package repair_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/faulty"
	"dfs/blockstore/placement"
	"dfs/cluster/balance"
	"dfs/fs/extent"
	"dfs/fs/meta"
	"dfs/fs/rewrite"
	"dfs/net/cluster"
)

func always() error { return nil }

// interrupted returns a rig whose leader died after one file of some shared extents had moved to a new peer, and before
// the others followed. Each extent of 10 blocks has two names and should have two replicas.
func interrupted(t *testing.T) (r *rig, inos []meta.Ino, contents [][]byte, to cluster.PeerID) {
	t.Helper()
	r = newRig(t, 3)
	for i := range 12 {
		ino := r.file(fmt.Sprint("a", i), two)
		twin := r.file(fmt.Sprint("b", i), two)
		data := blocks(10, byte(i))
		r.mustWrite(ino, 0, data)
		r.do(meta.CloneRange{Src: ino, Dst: twin, N: int64(len(data))})
		inos = append(inos, ino, twin)
		contents = append(contents, data, data)
	}

	r.quiet()
	to = r.join()
	shared := rewrite.MovedSharedExtents{}
	if err := r.Balance(ctx, rewrite.BalanceOptions{
		Plan:   balance.NewPlan(r.loads(1000), 0),
		Shared: &shared,
		Go:     func(context.Context) error { return nil },
		Moved:  func(_, _ cluster.PeerID, _ int64) {},
	}); err != nil || !shared.Unfinished() {
		t.Fatalf("no names have yet to follow: %v", err)
	}

	r.elect()
	if _, err := r.DropSurplus(ctx); err != nil {
		t.Fatal(err)
	}
	r.quiet()
	if r.total() <= 240 {
		t.Fatalf("%v blocks: no copy is left over", r.spread())
	}
	return r, inos, contents, to
}

// total returns the number of blocks in all stores.
func (r *rig) total() (sum int64) {
	for _, n := range r.spread() {
		sum += n
	}
	return sum
}

func TestANewLeaderFreesTheCopiesOfAnInterruptedMove(t *testing.T) {
	r, inos, contents, _ := interrupted(t)
	extra := int(r.total()-240) / 10
	if n, left, err := r.AlignReplicas(ctx, always); n != extra || left != 0 || err != nil {
		t.Errorf("%d aligned for %d copies, %d left, %v", n, extra, left, err)
	}

	r.quiet()
	if r.total() != 240 {
		t.Errorf("%v blocks", r.spread())
	}
	for i, ino := range inos {
		r.same(ino, contents[i])
		if n := len(r.extents(ino)[0].Location.Peers); n != 2 {
			t.Errorf("%d replicas", n)
		}
	}
	r.exact(inos...)

	if n, left, err := r.AlignReplicas(ctx, always); n != 0 || left != 0 || err != nil {
		t.Errorf("again: %d, %d, %v", n, left, err)
	}
}

// A copy that does not answer, or turns out to be bad, is no reason to give up another one.
func TestAlignKeepsCopiesWhileOthersAreNotVerified(t *testing.T) {
	for name, method := range map[string]faulty.Method{"unreadable": faulty.Get, "not synced": faulty.Sync} {
		t.Run(name, func(t *testing.T) {
			r, inos, contents, _ := interrupted(t)
			before := r.spread()
			for _, f := range r.faults {
				f.Set(faulty.Rule{Method: method, Err: errors.New("broken")})
			}

			if n, left, err := r.AlignReplicas(ctx, always); n != 0 || left == 0 || err != nil {
				t.Errorf("%d aligned, %d left, %v", n, left, err)
			}
			for _, f := range r.faults {
				f.Set()
			}

			r.quiet()
			if got := r.spread(); !slices.Equal(got, before) {
				t.Errorf("%v blocks, %v before", got, before)
			}
			for i, ino := range inos {
				r.same(ino, contents[i])
			}
		})
	}
}

// While AlignReplicas reads copies back, a file is overwritten, or another leader moves the rest of an extent.
func TestAlignBesideOtherChanges(t *testing.T) {
	r, inos, contents, _ := interrupted(t)
	spoiled := map[meta.Ino]bool{}
	ends := map[meta.Ino][]cluster.PeerID{} // where a file must be afterwards; which way AlignReplicas goes is open
	r.before = oneAtATime(func(op meta.Op) {
		o, ok := op.(meta.ReplaceExtents)
		if !ok {
			return
		}
		i := slices.Index(inos, o.Ino)
		twin := inos[i^1]
		ends[o.Ino], ends[twin] = o.New[0].Location.Peers, o.New[0].Location.Peers
		if len(spoiled) == 4 {
			return
		}

		spoiled[o.Ino] = true
		if len(spoiled)%2 == 0 {
			delete(ends, o.Ino)
			contents[i] = blocks(10, 99)
			r.mustWrite(o.Ino, 0, contents[i])
			return
		}

		// The twin leaves the replica that this file is about to name, which is freed.
		ends[o.Ino], ends[twin] = o.Old[0].Location.Peers, o.Old[0].Location.Peers
		e := r.extents(twin)[0]
		next := e
		next.Location.Peers = slices.Clone(o.Old[0].Location.Peers)
		r.do(meta.ReplaceExtents{Ino: twin, Old: []extent.Extent{e}, New: []extent.Extent{next}})
	})

	_, left, err := r.AlignReplicas(ctx, always)
	if err != nil || left != 4 || len(spoiled) != 4 {
		t.Errorf("%d left after %d changes, %v", left, len(spoiled), err)
	}

	r.before = nil
	r.quiet()
	if _, left, err = r.AlignReplicas(ctx, always); err != nil || left != 0 {
		t.Errorf("%d left, %v", left, err)
	}

	r.quiet()
	for i, ino := range inos {
		r.same(ino, contents[i])
	}
	r.exact(inos...)
	for ino, want := range ends {
		if got := r.extents(ino)[0].Location.Peers; !slices.Equal(got, want) {
			t.Errorf("inode %d is on %v, want %v", ino, got, want)
		}
	}
	if r.total() != 240+2*20 {
		t.Errorf("%v blocks", r.spread())
	}
}

// Files that share an extent may ask for different numbers of replicas. Each gets its own, from the same ones.
func TestAlignFilesWithDifferentCounts(t *testing.T) {
	r, inos, contents, _ := interrupted(t)
	for i, ino := range inos {
		if i%2 == 0 {
			r.do(meta.SetAttr{Ino: ino, Mask: meta.SetLayout, Layout: placement.Layout{Copies: 3}})
		}
	}

	if _, err := r.Convert(ctx, rewrite.ConvertOptions{Before: time.Now().Add(time.Hour), Rate: 1 << 40}); err != nil {
		t.Fatal(err)
	}
	r.quiet()

	for i := 1; i < len(inos); i += 2 { // move a replica to the only peer without one
		e := r.extents(inos[i])[0]
		next := e
		three := r.extents(inos[i-1])[0].Location.Peers
		to := r.ids[slices.IndexFunc(r.ids, func(id cluster.PeerID) bool { return !slices.Contains(three, id) })]
		if err := r.pool.Copy(ctx, e.Span, blockstore.ExtentOwner{Ino: uint64(inos[i])}, e.Location, to); err != nil {
			t.Fatal(err)
		}
		next.Location.Peers = []cluster.PeerID{e.Location.Peers[0], to}
		r.do(meta.ReplaceExtents{Ino: inos[i], Old: []extent.Extent{e}, New: []extent.Extent{next}})
	}

	r.quiet()
	if r.total() != 480 {
		t.Fatalf("%v blocks", r.spread())
	}

	if _, left, err := r.AlignReplicas(ctx, always); left != 0 || err != nil {
		t.Errorf("%d left, %v", left, err)
	}
	r.quiet()

	for i, ino := range inos {
		r.same(ino, contents[i])
		if n := len(r.extents(ino)[0].Location.Peers); n != 3-i%2 {
			t.Errorf("%d replicas", n)
		}
	}
	if r.total() != 360 {
		t.Errorf("%v blocks", r.spread())
	}
	r.exact(inos...)
}

func TestAlignEndsWhenItMayNotGoOn(t *testing.T) {
	r, _, _, _ := interrupted(t)
	before := r.proposed()
	stop := errors.New("data moves")
	if n, _, err := r.AlignReplicas(ctx, func() error { return stop }); n != 0 || !errors.Is(err, stop) ||
		r.proposed() != before {
		t.Errorf("%d aligned, %v", n, err)
	}
}
