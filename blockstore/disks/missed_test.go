package disks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/net/caps"
)

// missAll deletes all extents while disk b is out of use. It returns those on b, and the folder with b's files.
func (r *rig) missAll() (onB []listedExtent, dir string) {
	r.fill()
	d := r.openDiskOf(r.memberAt(r.b))
	onB, err := listPage(r.t.Context(), d.Store, blockstore.ID{})
	must(r.t, err)
	r.loseDisk(d, Failed, "a test")
	for i := range r.all {
		must(r.t, r.Delete(r.t.Context(), whole(r.all[i*7%len(r.all)])))
	}
	return onB, d.missedDeletes.dir
}

// rotMissedDelete damages the nth of the missed deletes in dir.
func rotMissedDelete(t *testing.T, dir string, n int) {
	freed, err := os.ReadFile(filepath.Join(dir, missedDeletesFile))
	must(t, err)
	freed[n*spanBytes]++
	must(t, os.WriteFile(filepath.Join(dir, missedDeletesFile), freed, 0o600))
}

func TestMissedDeletesComeInPages(t *testing.T) {
	caps.Shrink(t)
	r := newRig(t)
	onB, dir := r.missAll()
	freed, err := os.ReadFile(filepath.Join(dir, missedDeletesFile))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, missedDeletesFile), append([]byte("cut short"), freed...), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, legacyCanceledFile), appendSpan(nil, blockstore.Span{Extent: onB[0].id}),
		0o600))

	r.o.Outdated = func(_ context.Context, list []blockstore.Span, drop func([]blockstore.Span) error) (bool, error) {
		if len(list) > missedDeletesPerPage.Max() {
			t.Errorf("%d spans at once", len(list))
		}
		must(t, r.CancelDeletes(t.Context(), onB[1].id, onB[5].id, onB[len(onB)-1].id))
		return true, drop(list)
	}

	r.reopen()
	r.reopen()
	r.runMoves(t.Context())
	r.lacks(len(r.all) - 4)
}

func TestRotInMissedDeletesHidesNoneFromKeep(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	onB, dir := r.missAll()
	r.reopen()
	rotMissedDelete(t, dir, len(onB)/2)
	must(t, r.CancelDeletes(t.Context(), onB[0].id))
	r.reopen()
	r.runMoves(t.Context())
	r.lacks(len(r.all) - len(onB))
}

func TestReturningDiskDeletesLater(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	ctx := t.Context()
	r.fill()
	r.loseDisk(r.openDiskOf(r.memberAt(r.b)), Missing, "a test")
	onB := r.lacking()
	must(t, r.RecordAbsentDisks())

	r.o.Reclaims = true
	r.reopen()
	must(t, r.Delete(ctx, whole(onB[2]), whole(onB[1]), whole(onB[0])))
	must(t, r.Put(ctx, onB[2]))
	r.runMoves(ctx)
	r.lacks(0)

	r.BeginReclaim()()
	r.runMoves(ctx)
	r.lacks(2)
}

func TestLossOfADiskOutlastsARestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.fill()
	r.o.Reclaims = true
	r.o.Grace = time.Hour
	r.reopen()

	for _, state := range []DiskState{Failed, Missing} { // the second one is within its grace time
		r.loseDisk(r.openDiskOf(r.memberAt(r.c)), Missing, "a test") // its grace time does not cover the other disk
		r.loseDisk(r.openDiskOf(r.memberAt(r.b)), state, "a test")
		must(t, errors.Join(r.RecordAbsentDisks(), r.RecordLostDisks()))
		r.reopen()
		if r.MayHaveChanged() != (state == Failed) {
			t.Errorf("%s: MayHaveChanged is %v", state, r.MayHaveChanged())
		}
		must(t, r.OrderScrub(func() error { return nil }))
		r.BeginReclaim()()
		r.runMoves(t.Context())
	}
}
