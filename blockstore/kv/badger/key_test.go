package badger

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"dfs/net/fault"
)

var encryptedOptions = Options{Key: &[32]byte{1}, Encrypt: func() bool { return true }, Boot: fixedMountID("one")}

// filesContain reports whether a text is in a file below dir.
func filesContain(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) { // a compaction has moved its contents to a file that the walk may miss
			found = found || filesContain(t, dir, text)
			return fs.SkipAll
		}
		found = found || bytes.Contains(b, []byte(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// A store that began plain is encrypted when it is opened. It has the same versions and keys then, and no others.
func TestPlainStoreIsEncryptedOnOpen(t *testing.T) {
	dir := t.TempDir()
	s := openStore(t, dir, Options{MemtableBytes: 2 << 20})
	last := uint64(0)
	for ; last < 300; last++ {
		commitVersion(t, s, last+1)
	}

	txn := s.Begin(last + 1)
	txn.Set([]byte("a secret key"), []byte("a secret value"))
	txn.Delete([]byte("applied"))
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
	last++

	readContent := func(s *Store) (all string) {
		r := s.At(last)
		defer r.Close()
		if err := r.Scan(nil, nil, func(k, v []byte) bool {
			all += fmt.Sprintf("%s %d %x\n", k, len(v), v[:min(len(v), 20)])
			return true
		}); err != nil {
			t.Fatal(err)
		}
		return all
	}

	want := readContent(s)
	s.Close()
	if !filesContain(t, dir, "a secret key") || !filesContain(t, dir, "a secret value") {
		t.Fatal("the plain store does not show its keys: this test proves nothing")
	}

	fullDiskOpts := encryptedOptions
	fullDiskOpts.Spare = 1 << 20
	fullDiskOpts.Free = func() (int64, error) { return 1 << 20, nil }
	s = openStore(t, dir, fullDiskOpts)
	if got := readContent(s); got != want || !filesContain(t, dir, "a secret key") {
		t.Error("without room for a copy, the store did not stay as it was")
	}
	s.Close()

	if err := os.MkdirAll(filepath.Join(dir, "000002.new", "left by a crash"), 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s = openStore(t, dir, encryptedOptions)
		if got := readContent(s); got != want || s.Newest() != last || s.Durable() != last {
			t.Errorf("newest %d, durable %d, want %d; the contents are the same: %v", s.Newest(), s.Durable(), last,
				got == want)
		}
		if err := s.Verify(); err != nil {
			t.Error(err)
		}
		if filesContain(t, dir, "a secret") {
			t.Error("the encrypted store shows its keys")
		}
		s.Close()
	}
}

func TestEncryptedStoreRefusesWrongOrDamagedKey(t *testing.T) {
	dir := t.TempDir()
	opts := encryptedOptions
	encrypt := false
	opts.Encrypt = func() bool { return encrypt }
	s := openStore(t, dir, opts)
	commitSecret := func(version uint64) {
		t.Helper()
		txn := s.Begin(version)
		txn.Set([]byte("a secret key"), []byte("a secret value"))
		if txn.Commit() != nil {
			t.Fatal("no commit")
		}
	}

	commitSecret(1)
	if !filesContain(t, dir, "a secret") {
		t.Error("encrypted too early")
	}

	encrypt = true
	if err := s.Wipe(); err != nil {
		t.Fatal(err)
	}
	commitSecret(1)
	if filesContain(t, dir, "a secret") {
		t.Error("a new database is plain")
	}
	killedDir := copyAsKilled(t, s)
	s.Close()

	reopened := openStore(t, mustCopy(t, killedDir), encryptedOptions)
	if v, _ := getAt(t, reopened, 1, "a secret key"); v != "a secret value" {
		t.Errorf("after a kill: %q", v)
	}
	wrongKeyOpts := Options{Key: &[32]byte{2}}
	if _, err := Open(mustCopy(t, killedDir), wrongKeyOpts); fault.KindOf(err) != fault.Refused {
		t.Errorf("with another key: %v", err)
	}

	for _, name := range []string{"000002/KEYREGISTRY", "KEY"} { // one is damaged, then both
		path := filepath.Join(killedDir, filepath.FromSlash(name))
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b[3] ^= 1
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(mustCopy(t, killedDir), encryptedOptions); fault.KindOf(err) != fault.Corrupt {
			t.Errorf("with a damaged %s: %v", name, err)
		}
	}
}

// A plain store is encrypted while it is used. Readers and a transaction that began before go on, and every version
// from the floor on can still be read.
func TestEncryptInUseKeepsReadersAndVersions(t *testing.T) {
	dir := t.TempDir()
	encrypt := false
	opts := encryptedOptions
	opts.Encrypt = func() bool { return encrypt }
	s := openStore(t, dir, opts)

	commitKey := func(version uint64, key, value string) {
		t.Helper()
		txn := s.Begin(version)
		if value == "" {
			txn.Delete([]byte(key))
		} else {
			txn.Set([]byte(key), []byte(value))
		}
		if err := txn.Commit(); err != nil {
			t.Fatal(err)
		}
	}

	commitKey(1, "old", "first")
	commitKey(2, "old", "second")
	commitKey(3, "gone", "secret")
	commitKey(4, "gone", "")
	commitKey(5, "new", "secret")
	commitKey(6, "old", "")
	earlyReader := s.At(1)
	s.SetFloor(3)
	if err := s.Encrypt(); err != nil || !filesContain(t, dir, "secret") {
		t.Fatalf("encrypted although that is not wanted: %v", err)
	}

	encrypt = true
	txn := s.Begin(7)
	txn.Set([]byte("late"), []byte("third"))
	if err := s.Encrypt(); err != nil {
		t.Fatal(err)
	}
	if err := txn.Commit(); err != nil {
		t.Fatalf("a transaction from before: %v", err)
	}
	if v, ok, err := earlyReader.Get([]byte("old")); string(v) != "first" || !ok || err != nil {
		t.Errorf("a reader from before: %q, %v, %v", v, ok, err)
	}
	earlyReader.Close()

	for range 2 {
		for version, want := range map[uint64]string{
			3: "second secret",
			4: "second",
			5: "second secret",
			6: "secret",
			7: "secret third",
		} {
			got := ""
			for _, key := range []string{"old", "gone", "new", "late"} {
				if v, ok := getAt(t, s, version, key); ok {
					got += " " + v
				}
			}
			if got != " "+want {
				t.Errorf("version %d:%s, want %s", version, got, want)
			}
		}

		if filesContain(t, dir, "secret") {
			t.Error("the store shows its values")
		}
		if err := s.Encrypt(); err != nil || s.Newest() != 7 || s.Durable() < 6 {
			t.Errorf("once more: %v, newest %d, durable %d", err, s.Newest(), s.Durable())
		}
		s = openStore(t, copyAsKilled(t, s), opts)
	}
}

// A damaged table is an error at the start, wherever the damage is: not a panic of badger, which would come again at
// every start.
func TestOpenFindsRotInEncryptedTable(t *testing.T) {
	dir := t.TempDir()
	opts := encryptedOptions
	s, err := Open(dir, opts)
	if err != nil {
		t.Fatal(err)
	}

	txn := s.Begin(1)
	for i := range 2000 {
		txn.Set(fmt.Appendf(nil, "key %d", i), bytes.Repeat(fmt.Append(nil, i), 50))
	}
	if err := errors.Join(txn.Commit(), s.Close()); err != nil {
		t.Fatal(err)
	}

	tables, err := filepath.Glob(filepath.Join(dir, "*", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal("no tables", err)
	}
	original, err := os.ReadFile(tables[0])
	if err != nil {
		t.Fatal(err)
	}

	for offset := 0; offset < len(original); offset += len(original)/25 + 1 {
		damaged := bytes.Clone(original)
		damaged[offset] ^= 0x55
		if err := os.WriteFile(tables[0], damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := Open(dir, opts); !errors.Is(err, fault.Corrupt) {
			t.Errorf("rot at %d of %d: %v", offset, len(original), err)
			if err == nil {
				s.Close()
			}
		}
	}
}
