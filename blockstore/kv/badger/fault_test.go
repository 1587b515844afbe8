package badger

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/net/fault"
)

// On a nearly full disk a commit fails and changes nothing. Once space is free it succeeds.
func TestCommitFailsWithoutSpareSpace(t *testing.T) {
	free := int64(10 << 20)
	s := openStore(t, t.TempDir(), Options{Free: func() (int64, error) { return free, nil }, Spare: 8 << 20})
	commitVersion(t, s, 1)

	free = 8<<20 - 1
	txn := s.Begin(2)
	if err := txn.Set([]byte("k"), []byte("v")); err != nil {
		t.Fatal(err)
	}
	if err := txn.Commit(); fault.KindOf(err) != fault.NoSpace {
		t.Fatal(err)
	}
	txn.Close()
	if s.Newest() != 1 {
		t.Fatalf("newest %d", s.Newest())
	}

	free++
	commitVersion(t, s, 2)
}

// When badger cannot write its tables, the store refuses commits instead of blocking, and closes at once. Reopened,
// it has every earlier commit.
func TestFailedTableWriteMakesStoreReadOnly(t *testing.T) {
	dir, err := os.MkdirTemp("", "dfs-badger")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir) // badger may still write there

	opts := Options{MemtableBytes: 1 << 20, Boot: fixedMountID("one")}
	s := openStore(t, dir, opts)
	for i := range 100 { // block the names of badger's next tables
		if err := os.Mkdir(filepath.Join(s.generation.dir, fmt.Sprintf("%06d.sst", i+1)), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	var last uint64
	for deadline := time.Now().Add(30 * time.Second); err == nil; last++ {
		if time.Now().After(deadline) {
			t.Fatal("commits still succeed although no table can be written")
		}
		txn := s.Begin(last + 1)
		if err := txn.Set([]byte("k"), make([]byte, 60<<10)); err != nil {
			t.Fatal(err)
		}
		err = txn.Commit()
		txn.Close()
	}
	last--
	if fault.KindOf(err) != fault.ReadOnly {
		t.Fatalf("%v, want read-only", err)
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	copiedDir := mustCopy(t, dir) // badger's goroutines of the first store still run in dir
	blockedNames, _ := filepath.Glob(filepath.Join(copiedDir, "*", "*.sst"))
	for _, d := range blockedNames {
		os.Remove(d)
	}

	reopened := openStore(t, copiedDir, opts)
	if n := reopened.Newest(); n != last && n != last+1 { // the commit that failed may have been stored
		t.Errorf("newest %d, committed %d", n, last)
	}
}

// When badger cannot create its next memtable, reads and commits fail, and the process lives.
func TestFailedMemtableCreationFailsCallsWithoutCrash(t *testing.T) {
	dir, err := os.MkdirTemp("", "dfs-badger")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir) // badger may still write there

	s := openStore(t, dir, Options{MemtableBytes: 1 << 20})
	commitVersion(t, s, 1)
	if err := os.Mkdir(filepath.Join(s.generation.dir, "00002.mem"), 0o700); err != nil {
		t.Fatal(err)
	}

	flushErr := s.Flush(t.Context())
	txn := s.Begin(2)
	_, _, getErr := txn.Get([]byte("k"))
	scanErr := txn.Scan(nil, nil, func(_, _ []byte) bool { return true })
	for call, err := range map[string]error{"flush": flushErr, "get": getErr, "scan": scanErr, "commit": txn.Commit()} {
		if fault.KindOf(err) != fault.ReadOnly {
			t.Errorf("%s: %v, want read-only", call, err)
		}
	}

	txn.Close()
	s.generation.idlePauser.pauseIfIdle()
	s.generation.idlePauser.pauseIfIdle()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
