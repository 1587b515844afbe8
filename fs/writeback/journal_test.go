package writeback

import (
	"bytes"
	"encoding/hex"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/fs/meta"
)

// Records of the first release: a file with five bytes at 3 and three behind 4 MiB, a size of 5 MiB and the mode 0600;
// the commit that carries that out; and its revocation.
const (
	firstReleaseChanges = "0286a094a58d1d01808080058ec0a8ca9a3a140206020180030000000000000e01000000000000" +
		"020605808080040368656c6c6f666172"
	firstReleaseIntent = "0286a094a58d1d80808004018726303ce944ffd43040563370219c28"
	firstReleaseRevoke = "0286a094a58d1d"
)

func unhex(t *testing.T, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A daemon replays the journal that the first release has left.
func TestJournalOfFirstReleaseIsReplayed(t *testing.T) {
	changes, err := ReadChanges(unhex(t, firstReleaseChanges))
	if err != nil {
		t.Fatal(err)
	}

	f := File{Ino: changes.Ino}
	f.Replay(EventContext{Now: time.Unix(2000, 0), Session: 2, Record: 1}, changes)
	var st meta.Inode
	f.Stat(0, &st)
	if changes.Ino != 2 || changes.Writer != 1 || st.Size != 5<<20 || st.Mode != 0o600 || st.Mtime != 1000_000_000_007 {
		t.Errorf("%+v by %d: %+v", changes.Ino, changes.Writer, st)
	}
	for off, want := range map[int64]string{3: "hello", 4 << 20: "far"} {
		if got := make([]byte, len(want)); !f.Read(off, got) || string(got) != want {
			t.Errorf("at %d: %q, want %q", off, got, want)
		}
	}

	intent, err := ReadIntent(unhex(t, firstReleaseIntent))
	if err != nil || intent.Ino != 2 || intent.Off != 4<<20 ||
		intent.Span.First != 1 || intent.Span.Extent == (blockstore.ID{}) {
		t.Errorf("%+v, %v", intent, err)
	}

	number := uint64(0)
	for _, s := range []string{firstReleaseChanges, firstReleaseIntent, firstReleaseRevoke} {
		ino, n, err := ReadNumbers(unhex(t, s))
		if err != nil || ino != 2 || (number != 0 && n != number) {
			t.Errorf("file %d, number %d after %d, %v", ino, n, number, err)
		}
		number = n
	}
}

// An older daemon can replay the journal of this one, because the records are encoded alike.
func TestJournalRecordEncodingIsUnchanged(t *testing.T) {
	old := unhex(t, firstReleaseChanges)
	changes, err := ReadChanges(old)
	if err != nil {
		t.Fatal(err)
	}
	_, number, _ := ReadNumbers(old)

	f := File{Ino: changes.Ino}
	if !f.Replay(EventContext{Now: time.Unix(2000, 0), Session: changes.Writer, Record: number}, changes) {
		t.Fatal("no record")
	}
	if records := f.TakeJournal(); len(records) != 1 || !bytes.Equal(bytes.Join(records[0].Parts, nil), old) {
		t.Errorf("%+v", records)
	}
}
