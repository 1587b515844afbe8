package journal

import (
	"cmp"
	"strings"
	"testing"

	"dfs/blockstore/disk/disktest"
)

// A partial journal must never be replayed, because a lost record may revoke an earlier one.
func TestPowerCutDuringCloseLeavesAllRecordsOrNone(t *testing.T) {
	testDisk := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, testDisk.Root(), 7, Options{})
	mustAppend(t, j, 1, "first")
	mustAppend(t, j, 1, strings.Repeat("second", 2000))
	testDisk.CutPowerAtEachSync(func() { j.Close() }, func(dir string, done bool) {
		var records int
		if _, leftovers := mustOpen(t, dir, 8, Options{}); len(leftovers) > 0 {
			records = len(leftovers[0].Records)
		}
		if records != 2 && (done || records != 0) {
			t.Fatalf("%d records count; closed: %v", records, done)
		}
	})
}

// Flushes go on after the seal. A record must not come back without the one that revokes it.
func TestSealedJournalKeepsLaterRecords(t *testing.T) {
	for _, recordBeforeSeal := range []bool{false, true} {
		testDisk := disktest.Attach(t, t.TempDir())
		j, _ := mustOpen(t, testDisk.Root(), 7, Options{})
		want := 1
		if recordBeforeSeal {
			mustAppend(t, j, 1, "first")
			want++
		}
		if err := j.Seal(); err != nil {
			t.Fatal(err)
		}

		testDisk.CutPowerAtEachSync(func() { mustAppend(t, j, 1, "later") }, func(dir string, done bool) {
			if _, leftovers := mustOpen(t, dir, 8, Options{}); done &&
				(len(leftovers) != 1 || len(leftovers[0].Records) != want) {
				t.Fatalf("%+v, want %d records", leftovers, want)
			}
		})
		testDisk.CutPowerAtEachSync(j.Disable, func(dir string, done bool) {
			if _, leftovers := mustOpen(t, dir, 8, Options{}); done && len(leftovers) > 0 {
				t.Fatalf("a journal that was given up has %+v", leftovers)
			}
		})
	}
}

func TestSyncedRecordsAreRescuedOnceAndNeverReplayed(t *testing.T) {
	testDisk := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, testDisk.Root(), 7, Options{})
	mustAppend(t, j, 1, "closed")
	testDisk.CutPowerAtEachSync(func() { j.Sync() }, func(dir string, done bool) {
		next, leftovers := mustOpen(t, dir, 8, Options{})
		if len(leftovers) > 0 && len(leftovers[0].Records) > 0 {
			t.Fatalf("%+v would be replayed", leftovers)
		}
		forgetErr := next.Forget()
		if unsealed, err := next.ReadUnsealed(7); cmp.Or(forgetErr, err) != nil ||
			(done && len(unsealed.Records) != 1) {
			t.Fatalf("%+v is kept: %v, %v", unsealed, forgetErr, err)
		}
	})

	testDisk.CutPowerAtEachSync(func() {
		j.RescueOnce(6, 1, func() error { return nil })
	}, func(dir string, done bool) {
		next, _ := mustOpen(t, dir, 8, Options{})
		rescuedAgain := false
		if err := next.RescueOnce(6, 1, func() error { rescuedAgain = true; return nil }); err != nil ||
			(done && rescuedAgain) {
			t.Fatalf("rescued again: %v, %v", rescuedAgain, err)
		}
	})
}

// A mark may lose its path. But it must not vanish, nor come back for bytes that have been stored since.
func TestAtRiskMarksSurviveAPowerCut(t *testing.T) {
	testDisk := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, testDisk.Root(), 7, Options{})
	for _, ino := range []uint64{11, 12} {
		if err := j.SetAtRisk(map[uint64]string{ino: "/letter"}); err != nil {
			t.Fatal(err)
		}
		next, _ := mustOpen(t, testDisk.FilesAfterCut(disktest.SurvivalOdds{}), 8, Options{})
		marks, err := next.AtRisk()
		if _, marked := marks[ino]; err != nil || !marked || len(marks) != 1 {
			t.Errorf("the marks are %v, want only inode %d: %v", marks, ino, err)
		}
	}
}
