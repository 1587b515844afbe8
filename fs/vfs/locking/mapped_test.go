package locking_test

import (
	"errors"
	"strings"
	"testing"

	"dfs/cluster/level"
	"dfs/cluster/state"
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
	m := vfstest.NewMountPair(t)
	_, err := m.MetaA.Propose(state.Encode(state.RaiseFormatLevel{Level: level.Programs}))
	must(t, err)
	ino, h := createFile(t, m.A, "db-shm")
	must(t, m.A.Locks().Lock(bg, h, presenceLock(sharedLock(1)), false, nil))
	return m, ino, h
}

// The bytes are flushed with the unlock, or never.
func TestDirtyBytesDoNotOutliveTheirLock(t *testing.T) {
	for _, name := range []string{"locked", "db-wal", "db"} {
		for _, refusal := range []error{nil, fault.NoSpace} {
			m, _, locked := newMappedDatabase(t)
			ino, first, next := m.OpenOnBoth(t, name)
			if name == "locked" {
				locked = first
				must(t, m.A.Locks().Lock(bg, locked, exclusiveLock(1), false, nil))
			}

			writeString(t, m.A, first, 0, strings.Repeat("1", 4096))
			m.Blocks.OnWrite = func([]byte) error { return refusal }
			if err := m.A.Locks().UnlockOnClose(bg, locked, 1); !errors.Is(err, refusal) {
				t.Errorf("%s: the unlock gave %v, want %v", name, err, refusal)
			}

			m.Blocks.OnWrite = nil
			writeString(t, m.B, next, 0, strings.Repeat("2", 4096))
			must(t, m.B.Fsync(bg, next))
			if strings.Contains(readContent(t, m.A, ino), "1") {
				t.Errorf("%s, %v: older bytes hide those of the next holder", name, refusal)
			}
		}
	}
}

func TestDirtyBytesStayWhileAPresenceLockIsHeld(t *testing.T) {
	m, _, shared := newMappedDatabase(t)
	must(t, m.A.Locks().Lock(bg, shared, presenceLock(sharedLock(2)), false, nil))
	_, log, _ := m.OpenOnBoth(t, "db-wal")
	writeString(t, m.A, log, 0, strings.Repeat("1", 4096))
	m.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	requireKind(t, m.A.Locks().UnlockOnClose(bg, shared, 2), fault.NoSpace)
	if !strings.HasPrefix(readHandle(t, m.A, log), "1") {
		t.Error("the end of a reader has dropped the bytes of the writer")
	}
}

func TestJournalUnlinkFailsAfterALostLock(t *testing.T) {
	m := vfstest.NewMountPair(t)
	ino, h := createFile(t, m.A, "db")
	must(t, m.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
	m.A.Locks().RevokeAll()
	m.OpenOnBoth(t, "db-journal")

	requireKind(t, m.A.Unlink(bg, meta.Root, "db-journal"), fault.Ended)
	_, err := m.A.Open(bg, ino, readWrite)
	must(t, err)
	must(t, m.A.Unlink(bg, meta.Root, "db-journal"))
}

// SQLite would trust the outdated index, and write over committed frames.
func TestBrokenMappingRefusesNewPresenceLocks(t *testing.T) {
	for _, loser := range []string{"db-shm", "db-wal"} {
		m, ino, idle := newMappedDatabase(t)
		_, log := createFile(t, m.A, "db-wal")
		lost := map[string]vfs.Handle{"db-shm": idle, "db-wal": log}[loser]
		_, err := m.A.WriteMapped(bg, lost, meta.SizeMax, []byte("x"), false)
		requireKind(t, err, fault.TooBig)
		requireKind(t, m.A.Flush(bg, log), fault.Ended)

		next, err := m.A.Open(bg, ino, readWrite)
		must(t, err)
		if held, _, err := m.A.Locks().TestLock(bg, next.Handle, presenceLock(exclusiveLock(2))); err != nil ||
			!held.Write {
			t.Errorf("after a loss in %s, the newcomer is told of %+v, %v", loser, held, err)
		}
		requireKind(t, m.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil), fault.Locked)

		m.A.Release(idle)
		// It may have seen that one.
		requireKind(t, m.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil), fault.Locked)
		must(t, m.A.Locks().Lock(bg, next.Handle, presenceLock(exclusiveLock(2)), false, nil))
		must(t, m.A.Locks().Lock(bg, next.Handle, presenceLock(sharedLock(2)), false, nil))
	}
}

// Only its size tells the map of LMDB from an ordinary lock file, and a delegated file keeps that from the state.
func TestLostLockOnUnflushedMappingFailsDataWrites(t *testing.T) {
	for size, want := range map[int64]error{0: nil, 8192: fault.Ended} {
		m, _, _ := newMappedDatabase(t)
		_, shared := createFile(t, m.A, "keys-lock")
		_, data := createFile(t, m.A, "keys")

		first := exclusiveLock(1)
		then := sharedLock(1)
		first.End = 1
		then.End = 1
		must(t, m.A.Locks().Lock(bg, shared, first, false, nil))
		_, err := m.A.Fsetattr(bg, shared, meta.SetAttr{Mask: meta.SetSize, Size: size})
		must(t, err)
		must(t, m.A.Locks().Lock(bg, shared, then, false, nil))

		m.A.Locks().RevokeAll()
		if _, err := m.A.Write(bg, data, 0, []byte("late"), false); !errors.Is(err, want) {
			t.Errorf("beside a lock file of %d bytes, a write gave %v", size, err)
		}
	}
}

// Another mount mistakes the mapped file of a suspended machine for a stale lock file, and removes it.
func TestLostLockOnUnlinkedMappingFailsDataWrites(t *testing.T) {
	m, _, shared := newMappedDatabase(t)
	_, log, _ := m.OpenOnBoth(t, "db-wal")
	must(t, m.A.Locks().Lock(bg, shared, presenceLock(sharedLock(2)), false, nil))
	must(t, m.B.Unlink(bg, meta.Root, "db-shm"))
	m.A.Locks().RevokeAll()
	_, err := m.A.Write(bg, log, 0, []byte("late"), false)
	requireKind(t, err, fault.Ended)
}
