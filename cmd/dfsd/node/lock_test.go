package node

import (
	"errors"
	"path/filepath"
	"testing"

	"dfs/cluster/admin"
	"dfs/cmd/dfsd/driveadmin"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/net/fault"
)

// Locks hold in the whole cluster: one peer's lock keeps the other out, both peers list it, and it is free once its
// peer is gone.
func TestFileLockExcludesOtherPeerUntilHolderStops(t *testing.T) {
	runOnFakeClock(t, func(t *testing.T) {
		dir := t.TempDir()
		a := startPeer(t, filepath.Join(dir, "a"))
		b := startPeer(t, filepath.Join(dir, "b"), a.withNewToken())
		ino := a.writeFile("f", make([]byte, 512))
		requestLock := func(peer *testPeer, id uint64, wait bool) (meta.Result, error) {
			fileLock := lock.Lock{Owner: lock.Owner{ID: 1}, PID: 7, Write: true, From: 10, End: 20}
			return peer.store.ApplyUnreleased(t.Context(), meta.Lock{Ino: ino, Lock: fileLock, Wait: wait, ID: id})
		}

		if _, err := requestLock(b, 1, false); err != nil {
			t.Fatal(err)
		}
		if _, err := requestLock(a, 1, false); !errors.Is(err, fault.Locked) {
			t.Fatal(err)
		}
		if result, err := requestLock(a, 2, true); err != nil || !result.More {
			t.Fatal(result, err)
		}

		lockOf := func(peer *testPeer) admin.Lock {
			return admin.Lock{
				Kind:    admin.LockRange,
				Mode:    admin.LockExcl,
				Offset:  10,
				Length:  10,
				Peer:    peer.id.ID().String(),
				PID:     7,
				Session: driveadmin.SessionText(peer.session.ID.Load()),
			}
		}
		want := admin.LockedFile{
			Path:    "/f",
			Ino:     uint64(ino),
			Held:    []admin.Lock{lockOf(b)},
			Waiting: []admin.Lock{lockOf(a)},
		}
		a.requireLockListing("/f", want)

		b.waitUntil("it has heard of the wait", func() bool {
			doc, err := b.Locks(t.Context(), "")
			return err == nil && len(doc.Files) == 1 && len(doc.Files[0].Waiting) == 1
		})
		b.requireLockListing("", want)
		if _, err := a.Locks(t.Context(), "/"); !errors.Is(err, fault.IsDir) {
			t.Fatal(err)
		}

		b.stop()
		a.waitUntil("the lock is its own", func() bool {
			doc, err := a.Locks(t.Context(), "/f")
			return err == nil && len(doc.Files[0].Held) == 1 && doc.Files[0].Held[0] == lockOf(a)
		})
	})
}

// requireLockListing checks the locks that a peer lists for a path.
func (peer *testPeer) requireLockListing(path string, want admin.LockedFile) {
	peer.t.Helper()
	doc, err := peer.Locks(peer.t.Context(), path)
	if err != nil || len(doc.Files) != 1 {
		peer.t.Fatalf("%+v, %v", doc, err)
	}
	got := doc.Files[0]
	if got.Path != want.Path || got.Ino != want.Ino || len(got.Held) != 1 || len(got.Waiting) != 1 ||
		got.Held[0] != want.Held[0] || got.Waiting[0] != want.Waiting[0] {
		peer.t.Fatalf("%+v, want %+v", got, want)
	}
}
