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

// deleteAllWithoutDiskB deletes all extents while disk b is out of use. It returns those on b, and the folder with b's
// files.
func (r *disksFixture) deleteAllWithoutDiskB() (onB []listedExtent, dir string) {
	r.putExtents()
	d := r.openDiskOf(r.memberAt(r.diskB))
	onB, err := listPage(r.t.Context(), d.Store, blockstore.ID{})
	must(r.t, err)
	r.loseDisk(d, Failed, "a test")
	for i := range r.extents {
		must(r.t, r.Delete(r.t.Context(), wholeSpan(r.extents[i*7%len(r.extents)])))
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

func TestMissedDeletesAreAppliedInPages(t *testing.T) {
	caps.Shrink(t)
	r := newFixture(t)
	onB, dir := r.deleteAllWithoutDiskB()
	freed, err := os.ReadFile(filepath.Join(dir, missedDeletesFile))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, missedDeletesFile), append([]byte("cut short"), freed...), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, legacyCanceledFile), appendSpan(nil, blockstore.Span{Extent: onB[0].id}),
		0o600))

	r.options.Outdated = func(
		_ context.Context, list []blockstore.Span, drop func([]blockstore.Span) error,
	) (bool, error) {
		if len(list) > missedDeletesPerPage.Max() {
			t.Errorf("%d spans at once", len(list))
		}
		must(t, r.CancelDeletes(t.Context(), onB[1].id, onB[5].id, onB[len(onB)-1].id))
		return true, drop(list)
	}

	r.reopen()
	r.reopen()
	r.runMoves(t.Context())
	r.requireMissing(len(r.extents) - 4)
}

func TestCancelDropsAllMissedDeletesIfFileIsDamaged(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	onB, dir := r.deleteAllWithoutDiskB()
	r.reopen()

	rotMissedDelete(t, dir, len(onB)/2)
	must(t, r.CancelDeletes(t.Context(), onB[0].id))

	r.reopen()
	r.runMoves(t.Context())
	r.requireMissing(len(r.extents) - len(onB))
}

func TestReturningDiskDefersDeletesUntilReclaim(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx := t.Context()
	r.putExtents()
	r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), Missing, "a test")
	onB := r.missingExtents()
	must(t, r.RecordAbsentDisks())

	r.options.Reclaims = true
	r.reopen()
	must(t, r.Delete(ctx, wholeSpan(onB[2]), wholeSpan(onB[1]), wholeSpan(onB[0])))
	must(t, r.Put(ctx, onB[2]))
	r.runMoves(ctx)
	r.requireMissing(0)

	r.BeginReclaim()()
	r.runMoves(ctx)
	r.requireMissing(2)
}

func TestDiskFailureIsRememberedAcrossRestart(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.putExtents()
	r.options.Reclaims = true
	r.options.Grace = time.Hour
	r.reopen()

	for _, state := range []DiskState{Failed, Missing} { // the second one is within its grace time
		r.loseDisk(r.openDiskOf(r.memberAt(r.diskC)), Missing, "a test") // its grace time does not cover the other disk
		r.loseDisk(r.openDiskOf(r.memberAt(r.diskB)), state, "a test")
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
