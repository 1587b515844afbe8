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

// A change of the lock may end after any file. Then the key opens what is locked, and the next change, in either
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

	read := func(d identity.Dir, name string) []byte {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(d.Path, name))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	same := func(i *identity.Identity) bool { return i.Secret == c.Secret && i.ID() == c.ID() }

	for mix := range 4 {
		for _, on := range []bool{true, false} {
			d := identity.Dir{Path: filepath.Join(t.TempDir(), "identity"), Lock: locked.Lock}
			if err := os.CopyFS(d.Path, os.DirFS(plain.Path)); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(d.Path, 0o700); err != nil {
				t.Fatal(err)
			}

			for i, name := range []string{"key.pem", "secret"} {
				from := plain
				if mix>>i&1 == 1 {
					from = locked
				}
				if err := disk.Replace(d.Path, name, read(from, name)); err != nil {
					t.Fatal(err)
				}
			}
			for _, name := range []string{"authority.pem", "cert.pem", "lock.json", "cluster.json"} {
				if err := disk.Replace(d.Path, name, read(plain, name)); err != nil { // with its mode
					t.Fatal(err)
				}
			}

			left := filepath.Join(d.Path, "key.pem.tmp1")
			if err := os.WriteFile(left, read(plain, "key.pem"), 0o600); err != nil {
				t.Fatal(err)
			}

			if i, err := d.Load(c.now); err != nil || !same(i) {
				t.Fatalf("mix %d: the key does not open it: %v", mix, err)
			}
			without := identity.Dir{Path: d.Path}
			if _, err := without.Load(c.now); errors.Is(err, fault.Refused) != (mix > 0) {
				t.Errorf("mix %d without the key: %v", mix, err)
			}
			if err := without.Save(c.Identity); errors.Is(err, fault.Refused) != (mix > 0) {
				t.Errorf("mix %d is overwritten without the key: %v", mix, err)
			}

			if err := d.Relock(on); err != nil {
				t.Fatalf("mix %d to %v: %v", mix, on, err)
			}
			if is, err := d.Locked(); is != on || err != nil {
				t.Errorf("mix %d: locked %v, want %v, %v", mix, is, on, err)
			}
			_, serr := d.Slots()
			if errors.Is(serr, fault.NotExist) == on {
				t.Errorf("mix %d to %v: the slots: %v", mix, on, serr)
			}

			if i, err := d.Load(c.now); err != nil || !same(i) {
				t.Errorf("mix %d to %v: %v", mix, on, err)
			}
			if _, err := os.Stat(left); err == nil {
				t.Errorf("mix %d to %v: an unfinished file with the key is left", mix, on)
			}
			if on == bytes.Contains(read(d, "key.pem"), []byte("PRIVATE KEY")) {
				t.Errorf("mix %d to %v: %s", mix, on, read(d, "key.pem"))
			}
		}
	}
}
