package identity_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"dfs/blockstore/disk"
	"dfs/cluster/identity"
	"dfs/cluster/identity/keylock"
	"dfs/net/fault"
)

// A change of the lock may end after any file. Then the key opens the locked files, and the next change, in either
// direction, finishes.
func TestInterruptedRelockCanBeFinished(t *testing.T) {
	c := newTestCluster(t)
	plain, locked := identity.Dir{Path: filepath.Join(t.TempDir(), "p")}, identity.Dir{
		Path: filepath.Join(t.TempDir(), "l"),
		Lock: keylock.NewKey(),
	}
	slots := keylock.Slots{}.With(locked.Lock, keylock.Passphrase, []byte("p"),
		keylock.Argon2Cost{Passes: 1, KiB: 8, Threads: 1},
		time.Now())
	for _, d := range []identity.Dir{plain, locked} {
		if err := errors.Join(d.Save(c.Identity), d.SaveSlots(slots)); err != nil {
			t.Fatal(err)
		}
	}

	readFile := func(d identity.Dir, name string) []byte {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(d.Path, name))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	isOriginal := func(i *identity.Identity) bool { return i.Secret == c.Secret && i.ID() == c.ID() }

	for mix := range 4 {
		for _, wantLocked := range []bool{true, false} {
			d := identity.Dir{Path: filepath.Join(t.TempDir(), "identity"), Lock: locked.Lock}
			if err := os.CopyFS(d.Path, os.DirFS(plain.Path)); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(d.Path, 0o700); err != nil {
				t.Fatal(err)
			}

			for i, name := range []string{"key.pem", "secret"} {
				source := plain
				if mix>>i&1 == 1 {
					source = locked
				}
				if err := disk.Replace(d.Path, name, readFile(source, name)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range []string{"authority.pem", "cert.pem", "lock.json", "cluster.json"} {
				if err := disk.Replace(d.Path, name, readFile(plain, name)); err != nil { // with its mode
					t.Fatal(err)
				}
			}

			tempFile := filepath.Join(d.Path, "key.pem.tmp1")
			if err := os.WriteFile(tempFile, readFile(plain, "key.pem"), 0o600); err != nil {
				t.Fatal(err)
			}

			if i, err := d.Load(c.now); err != nil || !isOriginal(i) {
				t.Fatalf("mix %d: the key does not open it: %v", mix, err)
			}
			keyless := identity.Dir{Path: d.Path}
			if _, err := keyless.Load(c.now); errors.Is(err, fault.Refused) != (mix > 0) {
				t.Errorf("mix %d without the key: %v", mix, err)
			}
			if err := keyless.Save(c.Identity); errors.Is(err, fault.Refused) != (mix > 0) {
				t.Errorf("mix %d is overwritten without the key: %v", mix, err)
			}

			if err := d.Relock(wantLocked); err != nil {
				t.Fatalf("mix %d to %v: %v", mix, wantLocked, err)
			}
			if isLocked, err := d.Locked(); isLocked != wantLocked || err != nil {
				t.Errorf("mix %d: locked %v, want %v, %v", mix, isLocked, wantLocked, err)
			}
			_, slotsErr := d.Slots()
			if errors.Is(slotsErr, fault.NotExist) == wantLocked {
				t.Errorf("mix %d to %v: the slots: %v", mix, wantLocked, slotsErr)
			}

			if i, err := d.Load(c.now); err != nil || !isOriginal(i) {
				t.Errorf("mix %d to %v: %v", mix, wantLocked, err)
			}
			if _, err := os.Stat(tempFile); err == nil {
				t.Errorf("mix %d to %v: an unfinished file with the key is left", mix, wantLocked)
			}
			if wantLocked == bytes.Contains(readFile(d, "key.pem"), []byte("PRIVATE KEY")) {
				t.Errorf("mix %d to %v: %s", mix, wantLocked, readFile(d, "key.pem"))
			}
		}
	}
}
