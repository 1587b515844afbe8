package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/disk"
	"dfs/net/fault"
)

// fixedBoot makes a journal believe that its directory lies on boot b.
func fixedBoot(b disk.MountID) func(string) disk.MountID {
	return func(string) disk.MountID { return b }
}

func mustOpen(t *testing.T, dir string, session uint64, opts Options) (*Journal, []Leftover) {
	t.Helper()
	j, leftovers, err := Open(dir, session, opts)
	if err != nil {
		t.Fatal(err)
	}
	return j, leftovers
}

func mustAppend(t *testing.T, j *Journal, kind byte, text string) Ticket {
	t.Helper()
	ticket, err := j.Append(kind, []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return ticket
}

func TestOpenReturnsLiveRecords(t *testing.T) {
	dir := t.TempDir()
	j, leftovers := mustOpen(t, dir, 7, Options{Boot: fixedBoot("this")})
	if len(leftovers) != 0 {
		t.Fatalf("an empty directory left %v", leftovers)
	}

	mustAppend(t, j, 1, "a")
	mustAppend(t, j, 2, "")
	mustAppend(t, j, 1, "ccc")

	// The process dies here without closing the journal.
	next, leftovers := mustOpen(t, dir, 8, Options{Boot: fixedBoot("this")})
	if len(leftovers) != 1 || leftovers[0].Session != 7 || len(leftovers[0].Records) != 3 {
		t.Fatalf("left %v", leftovers)
	}
	for i, want := range []Record{{1, []byte("a")}, {2, nil}, {1, []byte("ccc")}} {
		if r := leftovers[0].Records[i]; r.Kind != want.Kind || !bytes.Equal(r.Body, want.Body) {
			t.Errorf("record %d is %v", i, r)
		}
	}

	mustAppend(t, next, 1, "of the next session")
	if err := next.Forget(); err != nil {
		t.Fatal(err)
	}
	_, leftovers = mustOpen(t, dir, 9, Options{Boot: fixedBoot("this")})
	if len(leftovers) != 1 || leftovers[0].Session != 8 || len(leftovers[0].Records) != 1 {
		t.Fatalf("after Forget: %v", leftovers)
	}
}

// A closed journal survives a restart of the machine, even if the next daemon ended before it was done with it. An
// unclosed one does not, because parts of it may be missing.
func TestClosedJournalSurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("this")})
	mustAppend(t, j, 1, "killed")
	j, _ = mustOpen(t, dir, 8, Options{Boot: fixedBoot("this")})
	mustAppend(t, j, 1, "ended")
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}

	j, _ = mustOpen(t, dir, 9, Options{Boot: fixedBoot("next")})
	mustAppend(t, j, 1, "died with the machine")
	for _, boot := range []disk.MountID{"third", disk.UnknownMount} {
		_, leftovers := mustOpen(t, dir, 10, Options{Boot: fixedBoot(boot)})
		if len(leftovers) != 3 || len(leftovers[0].Records) != 1 || len(leftovers[1].Records) != 1 ||
			len(leftovers[2].Records) != 0 {
			t.Errorf("boot %q: left %v", boot, leftovers)
		}
	}
}

func TestFilesWithoutRecordsAreDeleted(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("this")})
	text := string(make([]byte, 1<<20))
	for range 40 { // five files
		j.Done(mustAppend(t, j, 1, text))
	}

	if size := j.Size(); size > rotateSize+2<<20 {
		t.Errorf("%d bytes without records that count", size)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 0 {
		t.Errorf("files stay: %v", entries)
	}
}

// A record may revoke one of an older file, so older files are deleted first.
func TestFilesAreDeletedInOrder(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("this")})
	liveTicket := mustAppend(t, j, 1, "counts")
	text := string(make([]byte, 1<<20))
	for range 20 {
		j.Done(mustAppend(t, j, 2, text))
	}

	_, leftovers := mustOpen(t, dir, 8, Options{Boot: fixedBoot("this")})
	if len(leftovers) != 1 || len(leftovers[0].Records) != 21 {
		t.Fatalf("%d records after one that counts", len(leftovers[0].Records))
	}

	j.Done(liveTicket)
	if size := j.Size(); size > rotateSize+2<<20 {
		t.Errorf("%d bytes without records that count", size)
	}
}

func TestTornRecordEndsItsFile(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("this")})
	mustAppend(t, j, 1, "whole")
	mustAppend(t, j, 1, "torn")
	path := filepath.Join(dir, "journal.00000000")
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	firstRecordEnd := len(b) - recordHeaderLen - len("torn")
	for n := range len(b) {
		truncated := bytes.Clone(b[:n])
		flipped := bytes.Clone(b)
		flipped[n] ^= 1
		for _, b := range [][]byte{truncated, flipped} {
			_, _, records, _ := parseFile(b)
			switch {
			case len(records) > 1, len(records) == 1 && string(records[0].Body) != "whole":
				t.Fatalf("byte %d: read %v", n, records)
			case len(records) == 0 && n >= firstRecordEnd:
				t.Fatalf("byte %d: an intact record is lost", n)
			}
		}
	}
}

func TestJournalIsBounded(t *testing.T) {
	j, _ := mustOpen(t, t.TempDir(), 7, Options{Max: 1000, Boot: fixedBoot("this")})
	ticket := mustAppend(t, j, 1, string(make([]byte, 900)))
	if _, err := j.Append(1, make([]byte, 200)); !errors.Is(err, fault.NoSpace) {
		t.Fatalf("beyond the bound: %v", err)
	}
	j.Done(ticket)
}

func FuzzParse(f *testing.F) {
	dir := f.TempDir()
	j, _, err := Open(dir, 7, Options{Boot: fixedBoot("this")})
	if err != nil {
		f.Fatal(err)
	}
	if _, err := j.Append(1, []byte("text")); err != nil {
		f.Fatal(err)
	}
	b, err := os.ReadFile(filepath.Join(dir, "journal.00000000"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) { parseFile(b) })
}

// On systems that cannot tell one boot from another, every unclean stop counts as a crash. Only closed files are valid.
func TestUnknownBootIgnoresUnclosedFiles(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot(disk.UnknownMount)})
	mustAppend(t, j, 1, "killed")
	j, leftovers := mustOpen(t, dir, 8, Options{Boot: fixedBoot(disk.UnknownMount)})
	if len(leftovers) != 1 || len(leftovers[0].Records) != 0 {
		t.Errorf("after a kill: %v", leftovers)
	}

	mustAppend(t, j, 1, "ended")
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if _, leftovers = mustOpen(t, dir, 9, Options{Boot: fixedBoot(disk.UnknownMount)}); len(leftovers) != 2 ||
		len(leftovers[1].Records) != 1 {
		t.Errorf("after a clean stop: %v", leftovers)
	}
}
