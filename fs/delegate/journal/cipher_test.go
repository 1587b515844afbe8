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
	for name, wrongCipher := range map[string]*crypt.LocalCipher{
		"another key": crypt.NewLocalCipher(crypt.Key{2}),
		"no key":      nil,
	} {
		if _, _, err := Open(dir, 8,
			Options{Boot: fixedBoot("this"), Cipher: wrongCipher}); !errors.Is(err, fault.Refused) {
			t.Errorf("%s: %v", name, err)
		}
	}

	opts.Cipher = crypt.NewLocalCipher(crypt.Key{1})
	_, leftovers := mustOpen(t, dir, 8, opts)
	if len(leftovers) != 1 || len(leftovers[0].Records) != 3 {
		t.Fatalf("left %v", leftovers)
	}
	for i, want := range []Record{{1, []byte("an old name")}, {2, []byte("a new name")}, {3, nil}} {
		if r := leftovers[0].Records[i]; r.Kind != want.Kind || !bytes.Equal(r.Body, want.Body) {
			t.Errorf("record %d is %v", i, r)
		}
	}
}

// Plaintext records leave the disk once they are no longer live, even if nothing else is written.
func TestPurgeDeletesPlaintextOnceRecordsAreDone(t *testing.T) {
	dir := t.TempDir()
	opts := Options{Boot: fixedBoot("this"), Cipher: crypt.NewLocalCipher(crypt.Key{1})}
	j, _ := mustOpen(t, dir, 7, opts)
	oldTicket := mustAppend(t, j, 1, "an old name")
	opts.Cipher.Enable()

	requirePurge := func(want bool) {
		t.Helper()
		plaintextLeft, err := j.Purge()
		b, readErr := os.ReadFile(filepath.Join(dir, "journal.00000000"))
		if err != nil || readErr != nil || plaintextLeft != want || bytes.Contains(b, []byte("an old name")) != want {
			t.Errorf("left: %v, want %v; on disk: %q; %v, %v", plaintextLeft, want, b, err, readErr)
		}
	}

	requirePurge(true)
	newTicket := mustAppend(t, j, 2, "a new name")
	j.Done(oldTicket)
	requirePurge(true)
	j.Done(newTicket)
	requirePurge(false)
	mustAppend(t, j, 3, "the last name")
	requirePurge(false)
	if _, plaintextLeft := mustOpen(t, dir, 8, opts); len(plaintextLeft) != 1 || len(plaintextLeft[0].Records) != 1 ||
		plaintextLeft[0].Records[0].Kind != 3 {
		t.Errorf("left %v", plaintextLeft)
	}
}

func TestPurgeWaitsForRescue(t *testing.T) {
	dir := t.TempDir()
	j, _ := mustOpen(t, dir, 7, Options{Boot: fixedBoot("last")})
	mustAppend(t, j, 1, "an old name")

	j, _ = mustOpen(t, dir, 8, Options{Boot: fixedBoot("this")})
	forgetErr := j.Forget()
	if plaintextLeft, err := j.Purge(); !plaintextLeft || errors.Join(forgetErr, err) != nil {
		t.Errorf("before the rescue, left: %v; %v, %v", plaintextLeft, forgetErr, err)
	}

	forgetErr = j.ForgetUnsealed(7)
	if plaintextLeft, err := j.Purge(); plaintextLeft || errors.Join(forgetErr, err) != nil {
		t.Errorf("after the rescue, left: %v; %v, %v", plaintextLeft, forgetErr, err)
	}
}
