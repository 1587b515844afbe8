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
func (fx *disksFixture) deleteAllWithoutDiskB() (onB []listedExtent, dir string) {
	fx.putExtents()
	d := fx.openDiskOf(fx.memberAt(fx.diskB))
	onB, err := listPage(fx.t.Context(), d.Store, blockstore.ID{})
	must(fx.t, err)
	fx.loseDisk(d, Failed, "a test")
	for i := range fx.extents {
		must(fx.t, fx.Delete(fx.t.Context(), wholeSpan(fx.extents[i*7%len(fx.extents)])))
	}
	return onB, d.missedDeletes.dir
}

// corruptMissedDelete damages the nth of the missed deletes in dir.
func corruptMissedDelete(t *testing.T, dir string, n int) {
	content, err := os.ReadFile(filepath.Join(dir, missedDeletesFile))
	must(t, err)
	content[n*spanBytes]++
	must(t, os.WriteFile(filepath.Join(dir, missedDeletesFile), content, 0o600))
}

func TestMissedDeletesAreAppliedInPages(t *testing.T) {
	caps.Shrink(t)
	fx := newFixture(t)
	onB, dir := fx.deleteAllWithoutDiskB()
	content, err := os.ReadFile(filepath.Join(dir, missedDeletesFile))
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, missedDeletesFile), append([]byte("cut short"), content...), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, legacyCanceledFile), appendSpan(nil, blockstore.Span{Extent: onB[0].id}),
		0o600))

	fx.options.Outdated = func(
		_ context.Context, list []blockstore.Span, drop func([]blockstore.Span) error,
	) (bool, error) {
		if len(list) > missedDeletesPerPage.Max() {
			t.Errorf("%d spans at once", len(list))
		}
		must(t, fx.CancelDeletes(t.Context(), onB[1].id, onB[5].id, onB[len(onB)-1].id))
		return true, drop(list)
	}

	fx.reopen()
	fx.reopen()
	fx.runMoves(t.Context())
	fx.requireMissing(len(fx.extents) - 4)
}

func TestCancelDropsAllMissedDeletesIfFileIsDamaged(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	onB, dir := fx.deleteAllWithoutDiskB()
	fx.reopen()

	corruptMissedDelete(t, dir, len(onB)/2)
	must(t, fx.CancelDeletes(t.Context(), onB[0].id))

	fx.reopen()
	fx.runMoves(t.Context())
	fx.requireMissing(len(fx.extents) - len(onB))
}

func TestReturningDiskDefersDeletesUntilReclaim(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	ctx := t.Context()
	fx.putExtents()
	fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), Missing, "a test")
	onB := fx.missingExtents()
	must(t, fx.RecordAbsentDisks())

	fx.options.Reclaims = true
	fx.reopen()
	must(t, fx.Delete(ctx, wholeSpan(onB[2]), wholeSpan(onB[1]), wholeSpan(onB[0])))
	must(t, fx.Put(ctx, onB[2]))
	fx.runMoves(ctx)
	fx.requireMissing(0)

	fx.BeginReclaim()()
	fx.runMoves(ctx)
	fx.requireMissing(2)
}

func TestDiskFailureIsRememberedAcrossRestart(t *testing.T) {
	t.Parallel()
	fx := newFixture(t)
	fx.putExtents()
	fx.options.Reclaims = true
	fx.options.Grace = time.Hour
	fx.reopen()

	for _, state := range []DiskState{Failed, Missing} { // the second one is within its grace time
		// its grace time does not cover the other disk
		fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskC)), Missing, "a test")
		fx.loseDisk(fx.openDiskOf(fx.memberAt(fx.diskB)), state, "a test")
		must(t, errors.Join(fx.RecordAbsentDisks(), fx.RecordLostDisks()))
		fx.reopen()
		if fx.MayHaveChanged() != (state == Failed) {
			t.Errorf("%s: MayHaveChanged is %v", state, fx.MayHaveChanged())
		}
		must(t, fx.OrderScrub(func() error { return nil }))
		fx.BeginReclaim()()
		fx.runMoves(t.Context())
	}
}
