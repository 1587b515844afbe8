package locking_test

import (
	"errors"
	"strings"
	"testing"

	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

func presenceLock(l lock.Lock) lock.Lock {
	l.From = 128
	l.End = 129
	return l
}

// newMappedDatabase returns two mounts, of which A has the presence lock on db-shm.
func newMappedDatabase(t *testing.T) (*vfstest.MountPair, meta.Ino, vfs.Handle) {
	mounts := vfstest.NewMountPair(t)
	ino, h := createFile(t, mounts.A, "db-shm")
	must(t, mounts.A.Locks().Lock(bg, h, presenceLock(sharedLock(1)), false, nil))
	return mounts, ino, h
}

// The bytes are flushed with the unlock, or never.
func TestDirtyBytesDoNotOutliveTheirLock(t *testing.T) {
	for _, name := range []string{"locked", "db-wal", "db"} {
		for _, refusal := range []error{nil, fault.NoSpace} {
			mounts, _, locked := newMappedDatabase(t)
			ino, first, next := mounts.OpenOnBoth(t, name)
			if name == "locked" {
				locked = first
				must(t, mounts.A.Locks().Lock(bg, locked, exclusiveLock(1), false, nil))
			}

			writeString(t, mounts.A, first, 0, strings.Repeat("1", 4096))
			mounts.Blocks.OnWrite = func([]byte) error { return refusal }
			if err := mounts.A.Locks().UnlockOnClose(bg, locked, 1); !errors.Is(err, refusal) {
				t.Errorf("%s: the unlock gave %v, want %v", name, err, refusal)
			}

			mounts.Blocks.OnWrite = nil
			writeString(t, mounts.B, next, 0, strings.Repeat("2", 4096))
			must(t, mounts.B.Fsync(bg, next))
			if strings.Contains(readContent(t, mounts.A, ino), "1") {
				t.Errorf("%s, %v: older bytes hide those of the next holder", name, refusal)
			}
		}
	}
}

func TestDirtyBytesStayWhileAPresenceLockIsHeld(t *testing.T) {
	mounts, _, shmHandle := newMappedDatabase(t)
	must(t, mounts.A.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(2)), false, nil))
	_, walHandle, _ := mounts.OpenOnBoth(t, "db-wal")
	writeString(t, mounts.A, walHandle, 0, strings.Repeat("1", 4096))
	mounts.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	requireKind(t, mounts.A.Locks().UnlockOnClose(bg, shmHandle, 2), fault.NoSpace)
	if !strings.HasPrefix(readHandle(t, mounts.A, walHandle), "1") {
		t.Error("the end of a reader has dropped the bytes of the writer")
	}
}

func TestJournalUnlinkFailsAfterALostLock(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, h := createFile(t, mounts.A, "db")
	must(t, mounts.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	mounts.A.Locks().RevokeAll()
	mounts.OpenOnBoth(t, "db-journal")

	requireKind(t, mounts.A.Unlink(bg, meta.Root, "db-journal"), fault.Ended)
	_, err := mounts.A.Open(bg, ino, readWrite)
	must(t, err)
	must(t, mounts.A.Unlink(bg, meta.Root, "db-journal"))
}

// SQLite would trust the outdated index, and write over committed frames.
func TestBrokenMappingRefusesNewPresenceLocks(t *testing.T) {
	for _, loser := range []string{"db-shm", "db-wal"} {
		mounts, ino, idle := newMappedDatabase(t)
		_, walHandle := createFile(t, mounts.A, "db-wal")
		lost := map[string]vfs.Handle{"db-shm": idle, "db-wal": walHandle}[loser]
		_, err := mounts.A.WriteMapped(bg, lost, meta.SizeMax, []byte("x"), false)
		requireKind(t, err, fault.TooBig)
		requireKind(t, mounts.A.Flush(bg, walHandle), fault.Ended)

		next, err := mounts.A.Open(bg, ino, readWrite)
		must(t, err)
		if held, _, err := mounts.A.Locks().TestLock(bg, next.Handle, presenceLock(exclusiveLock(2))); err != nil ||
			!held.Write {
			t.Errorf("after a loss in %s, the newcomer is told of %+v, %v", loser, held, err)
		}
		requireKind(t, mounts.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil), fault.Locked)

		mounts.A.Release(idle)
		// The newcomer may have seen the broken mapping, so it is still refused.
		requireKind(t, mounts.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil), fault.Locked)
		must(t, mounts.A.Locks().Lock(bg, next.Handle, presenceLock(exclusiveLock(2)), false, nil))
		must(t, mounts.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil))
	}
}

// Only its size tells the map of LMDB from an ordinary lock file, and a delegated file keeps that from the state.
func TestLostLockOnUnflushedMappingFailsDataWrites(t *testing.T) {
	for size, want := range map[int64]error{0: nil, 8192: fault.Ended} {
		mounts, _, _ := newMappedDatabase(t)
		_, lockFile := createFile(t, mounts.A, "keys-lock")
		_, data := createFile(t, mounts.A, "keys")

		exclusive := exclusiveLock(1)
		sharedAfterwards := sharedLock(1)
		exclusive.End = 1
		sharedAfterwards.End = 1
		must(t, mounts.A.Locks().Lock(bg, lockFile, exclusive, false, nil))
		_, err := mounts.A.Fsetattr(bg, lockFile, meta.SetAttr{Mask: meta.SetSize, Size: size})
		must(t, err)
		must(t, mounts.A.Locks().Lock(bg, lockFile, sharedAfterwards, false, nil))

		mounts.A.Locks().RevokeAll()
		if _, err := mounts.A.Write(bg, data, 0, []byte("late"), false); !errors.Is(err, want) {
			t.Errorf("beside a lock file of %d bytes, a write gave %v", size, err)
		}
	}
}

// Another mount mistakes the mapped file of a suspended machine for a stale lock file, and removes it.
func TestLostLockOnUnlinkedMappingFailsDataWrites(t *testing.T) {
	mounts, _, shmHandle := newMappedDatabase(t)
	_, walHandle, _ := mounts.OpenOnBoth(t, "db-wal")
	must(t, mounts.A.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(2)), false, nil))
	must(t, mounts.B.Unlink(bg, meta.Root, "db-shm"))
	mounts.A.Locks().RevokeAll()
	_, err := mounts.A.Write(bg, walHandle, 0, []byte("late"), false)
	requireKind(t, err, fault.Ended)
}
