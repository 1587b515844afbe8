package badger

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"dfs/net/fault"
	"dfs/net/testenv"
)

// withRlimit runs fn under a limit of the process.
func withRlimit(t *testing.T, resource int, limit uint64, fn func()) {
	t.Helper()
	var old syscall.Rlimit
	if err := syscall.Getrlimit(resource, &old); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(resource, &syscall.Rlimit{Cur: limit, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(resource, &old)
	fn()
}

// A system error is not damage, although badger turns it into text. The store is whole once the cause is gone, even
// if a Wipe has failed. The limits hold for a whole process, so the test runs in its own.
func TestSystemErrorIsNotReportedAsCorruption(t *testing.T) {
	if testenv.RanInOwnProcess(t) {
		return
	}

	runPlainAndEncrypted(t, func(t *testing.T, opts Options) {
		dir := filepath.Join(t.TempDir(), "store")
		if _, err := openAndCheckImage(t, dir, killedImage(t, opts), opts); err != nil {
			t.Fatal(err)
		}
		requireIntact := func(after string) {
			t.Helper()
			if newest, err := openAndCheckImage(t, t.TempDir(), imageOf(t, dir), opts); newest != imageVersions ||
				err != nil {
				t.Fatalf("after %s: version %d, %v", after, newest, err)
			}
		}

		withRlimit(t, syscall.RLIMIT_FSIZE, 100_000, func() {
			_, err := Open(dir, opts)
			if err == nil || errors.Is(err, fault.Corrupt) || !strings.Contains(err.Error(), syscall.EFBIG.Error()) {
				t.Fatalf("want %v, got %v", syscall.EFBIG, err)
			}
		})
		requireIntact("a failed opening")

		s := openStore(t, dir, opts)
		withRlimit(t, syscall.RLIMIT_FSIZE, 100_000, func() {
			if s.Wipe() == nil {
				t.Error("the wipe did not fail")
			}
		})
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		requireIntact("a failed wipe")
	})
}
