package journal

import (
	"cmp"
	"strings"
	"testing"

	"dfs/blockstore/disk/disktest"
)

// A part of a journal must never count, because a lost record may revoke an earlier one.
func TestPowerCutDuringCloseLeavesAllRecordsOrNone(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, m.Root(), 7, Options{})
	mustAppend(t, j, 1, "first")
	mustAppend(t, j, 1, strings.Repeat("second", 2000))
	m.CutEverywhere(func() { j.Close() }, func(dir string, done bool) {
		var records int
		if _, left := mustOpen(t, dir, 8, Options{}); len(left) > 0 {
			records = len(left[0].Records)
		}
		if records != 2 && (done || records != 0) {
			t.Fatalf("%d records count; closed: %v", records, done)
		}
	})
}

// Flushes go on after the seal. A record must not come back without the one that revokes it.
func TestSealedJournalKeepsLaterRecords(t *testing.T) {
	for _, early := range []bool{false, true} {
		m := disktest.Attach(t, t.TempDir())
		j, _ := mustOpen(t, m.Root(), 7, Options{})
		want := 1
		if early {
			mustAppend(t, j, 1, "first")
			want++
		}
		if err := j.Seal(); err != nil {
			t.Fatal(err)
		}

		m.CutEverywhere(func() { mustAppend(t, j, 1, "later") }, func(dir string, done bool) {
			if _, left := mustOpen(t, dir, 8, Options{}); done && (len(left) != 1 || len(left[0].Records) != want) {
				t.Fatalf("%+v, want %d records", left, want)
			}
		})
		m.CutEverywhere(j.Disable, func(dir string, done bool) {
			if _, left := mustOpen(t, dir, 8, Options{}); done && len(left) > 0 {
				t.Fatalf("a journal that was given up has %+v", left)
			}
		})
	}
}

func TestSyncedRecordsAreRescuedOnceAndNeverReplayed(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, m.Root(), 7, Options{})
	mustAppend(t, j, 1, "closed")
	m.CutEverywhere(func() { j.Sync() }, func(dir string, done bool) {
		next, left := mustOpen(t, dir, 8, Options{})
		if len(left) > 0 && len(left[0].Records) > 0 {
			t.Fatalf("%+v would be replayed", left)
		}
		forgot := next.Forget()
		if kept, err := next.ReadUnsealed(7); cmp.Or(forgot, err) != nil || (done && len(kept.Records) != 1) {
			t.Fatalf("%+v is kept: %v, %v", kept, forgot, err)
		}
	})

	m.CutEverywhere(func() { j.RescueOnce(6, 1, func() error { return nil }) }, func(dir string, done bool) {
		next, _ := mustOpen(t, dir, 8, Options{})
		again := false
		if err := next.RescueOnce(6, 1, func() error { again = true; return nil }); err != nil || (done && again) {
			t.Fatalf("rescued again: %v, %v", again, err)
		}
	})
}

// A mark may lose its path. But it must not vanish, nor come back for bytes that have been stored since.
func TestAtRiskMarksSurviveAPowerCut(t *testing.T) {
	m := disktest.Attach(t, t.TempDir())
	j, _ := mustOpen(t, m.Root(), 7, Options{})
	for _, ino := range []uint64{11, 12} {
		if err := j.SetAtRisk(map[uint64]string{ino: "/letter"}); err != nil {
			t.Fatal(err)
		}
		next, _ := mustOpen(t, m.FilesAfterCut(disktest.SurvivalOdds{}), 8, Options{})
		marks, err := next.AtRisk()
		if _, marked := marks[ino]; err != nil || !marked || len(marks) != 1 {
			t.Errorf("the marks are %v, want only inode %d: %v", marks, ino, err)
		}
	}
}
