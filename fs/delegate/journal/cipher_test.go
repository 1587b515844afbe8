package journal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"dfs/blockstore/crypt"
	"dfs/net/fault"
)

// A journal begins to encrypt while it is written. It then shows no new names, and only its own key opens it.
func TestJournalEncryptsRecordsOnceCipherIsEnabled(t *testing.T) {
	dir := t.TempDir()
	opts := Options{Boot: fixedBoot("this"), Cipher: crypt.NewLocalCipher(crypt.Key{1})}
	j, _ := mustOpen(t, dir, 7, opts)
	mustAppend(t, j, 1, "an old name")
	opts.Cipher.Enable()
	mustAppend(t, j, 2, "a new name")
	mustAppend(t, j, 3, "")

	b, err := os.ReadFile(filepath.Join(dir, "journal.00000000"))
	if err != nil || !bytes.Contains(b, []byte("an old name")) || bytes.Contains(b, []byte("a new name")) {
		t.Errorf("on disk: %q, %v", b, err)
	}
	for name, other := range map[string]*crypt.LocalCipher{
		"another key": crypt.NewLocalCipher(crypt.Key{2}),
		"no key":      nil,
	} {
		if _, _, err := Open(dir, 8, Options{Boot: fixedBoot("this"), Cipher: other}); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v", name, err)
		}
	}

	opts.Cipher = crypt.NewLocalCipher(crypt.Key{1})
	_, left := mustOpen(t, dir, 8, opts)
	if len(left) != 1 || len(left[0].Records) != 3 {
		t.Fatalf("left %v", left)
	}
	for i, want := range []Record{{1, []byte("an old name")}, {2, []byte("a new name")}, {3, nil}} {
		if r := left[0].Records[i]; r.Kind != want.Kind || !bytes.Equal(r.Body, want.Body) {
			t.Errorf("record %d is %v", i, r)
		}
	}
}

// Plain records leave the disk once they do not count any more, also if nothing else is written.
func TestPurgeDeletesPlaintextOnceRecordsAreDone(t *testing.T) {
	dir := t.TempDir()
	opts := Options{Boot: fixedBoot("this"), Cipher: crypt.NewLocalCipher(crypt.Key{1})}
	j, _ := mustOpen(t, dir, 7, opts)
	old := mustAppend(t, j, 1, "an old name")
	opts.Cipher.Enable()

	purge := func(want bool) {
		t.Helper()
		left, err := j.Purge()
		b, rerr := os.ReadFile(filepath.Join(dir, "journal.00000000"))
		if err != nil || rerr != nil || left != want || bytes.Contains(b, []byte("an old name")) != want {
			t.Errorf("left: %v, want %v; on disk: %q; %v, %v", left, want, b, err, rerr)
		}
	}

	purge(true)
	next := mustAppend(t, j, 2, "a new name")
	j.Done(old)
	purge(true)
	j.Done(next)
	purge(false)
	mustAppend(t, j, 3, "the last name")
	purge(false)
	if _, left := mustOpen(t, dir, 8, opts); len(left) != 1 || len(left[0].Records) != 1 ||
		left[0].Records[0].Kind != 3 {
		t.Errorf("left %v", left)
	}
}

func TestPurgeWaitsForRescue(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("last")})
	mustAppend(t, j, 1, "an old name")

	j, _ = mustOpen(t, dir, 8, Options{Boot: fixedBoot("this")})
	forgot := j.Forget()
	if left, err := j.Purge(); !left || errors.Join(forgot, err) != nil {
		t.Errorf("before the rescue, left: %v; %v, %v", left, forgot, err)
	}

	forgot = j.ForgetUnsealed(7)
	if left, err := j.Purge(); left || errors.Join(forgot, err) != nil {
		t.Errorf("after the rescue, left: %v; %v, %v", left, forgot, err)
	}
}
