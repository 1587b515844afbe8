package vfs_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"dfs/cluster/level"
	"dfs/cluster/state"
	"dfs/fs/delegate/journal"
	"dfs/fs/fstest"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// fsyncAnew syncs a file through a new handle.
func fsyncAnew(t *testing.T, fs *vfs.FS, ino meta.Ino) error {
	o, err := fs.Open(bg, ino, update)
	must(t, err)
	defer fs.Release(o.Handle)
	return fs.Fsync(bg, o.Handle)
}

func TestDroppedBytesBreakHandlesAndFailTheNextFsync(t *testing.T) {
	for name, drop := range map[string]func(*mates, meta.Ino, vfs.Handle){
		"lost locks": func(m *mates, _ meta.Ino, h vfs.Handle) {
			must(t, m.a.Locks().Lock(bg, h, excl(1), false, nil))
			m.a.Locks().LoseLocks()
		},
		"a conflict copy": func(m *mates, ino meta.Ino, _ vfs.Handle) {
			m.a.Overtaken(bg, meta.Label{}, []meta.Commit{{Ino: ino}}, true, func() {})
		},
		"refused pages": func(m *mates, _ meta.Ino, h vfs.Handle) {
			_, err := m.a.WriteMapped(bg, h, meta.SizeMax, []byte("x"), false)
			isKind(t, err, fault.TooBig)
		},
		"pages through a failed handle": func(m *mates, ino meta.Ino, h vfs.Handle) {
			must(t, m.a.Fsync(bg, h))
			o, err := m.a.Open(bg, ino, update)
			must(t, err)
			must(t, m.a.Locks().Lock(bg, o.Handle, excl(1), false, nil))
			m.a.Locks().LoseLocks()
			_, err = m.a.WriteMapped(bg, o.Handle, 0, []byte("x"), false)
			isKind(t, err, fault.Ended)
		},
		"a recall on a full drive": func(m *mates, ino meta.Ino, h vfs.Handle) {
			m.blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			o, err := m.b.Open(bg, ino, update)
			must(t, err)
			m.blocks.OnWrite = nil
			put(t, m.b, o.Handle, 0, "newer")
			must(t, m.b.Flush(bg, o.Handle))
			isKind(t, m.a.Flush(bg, h), fault.Conflict)
		},
	} {
		t.Log(name)
		m := newMates(t)
		ino, h := create(t, m.a, "f")
		idle, err := m.a.Open(bg, ino, update)
		must(t, err)
		put(t, m.a, h, 0, "dropped")
		drop(m, ino, h)
		isKind(t, fsyncAnew(t, m.a, ino), fault.Ended)
		must(t, fsyncAnew(t, m.a, ino))
		for _, h := range []vfs.Handle{h, idle.Handle, h, idle.Handle} {
			_, err := m.a.Write(bg, h, 0, []byte("x"), false)
			isKind(t, err, fault.Ended)
			isKind(t, m.a.Fsync(bg, h), fault.Ended)
			isKind(t, m.a.Flush(bg, h), fault.Ended)
		}
	}
}

func presence(l lock.Lock) lock.Lock {
	l.From, l.End = 128, 129
	return l
}

// withMappedDatabase returns mates of which a has the presence lock on db-shm.
func withMappedDatabase(t *testing.T) (*mates, meta.Ino, vfs.Handle) {
	m := newMates(t)
	_, err := m.am.Propose(state.Encode(state.SetLevel{Level: level.Programs}))
	must(t, err)
	ino, h := create(t, m.a, "db-shm")
	must(t, m.a.Locks().Lock(bg, h, presence(shar(1)), false, nil))
	return m, ino, h
}

// The bytes are flushed with the unlock, or never.
func TestNoBytesOutliveTheirLock(t *testing.T) {
	for _, name := range []string{"locked", "db-wal", "db"} {
		for _, refusal := range []error{nil, fault.NoSpace} {
			m, _, locked := withMappedDatabase(t)
			ino, first, next := m.shared(t, name)
			if name == "locked" {
				locked = first
				must(t, m.a.Locks().Lock(bg, locked, excl(1), false, nil))
			}
			put(t, m.a, first, 0, strings.Repeat("1", 4096))
			m.blocks.OnWrite = func([]byte) error { return refusal }
			if err := m.a.Locks().Closed(bg, locked, 1); !errors.Is(err, refusal) {
				t.Errorf("%s: the unlock gave %v, want %v", name, err, refusal)
			}
			m.blocks.OnWrite = nil
			put(t, m.b, next, 0, strings.Repeat("2", 4096))
			must(t, m.b.Fsync(bg, next))
			if strings.Contains(content(t, m.a, ino), "1") {
				t.Errorf("%s, %v: older bytes hide those of the next holder", name, refusal)
			}
		}
	}
}

func TestBytesStayWhileAProgramIsPresent(t *testing.T) {
	m, _, shared := withMappedDatabase(t)
	must(t, m.a.Locks().Lock(bg, shared, presence(shar(2)), false, nil))
	_, log, _ := m.shared(t, "db-wal")
	put(t, m.a, log, 0, strings.Repeat("1", 4096))
	m.blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	isKind(t, m.a.Locks().Closed(bg, shared, 2), fault.NoSpace)
	if !strings.HasPrefix(read(t, m.a, log), "1") {
		t.Error("the end of a reader has dropped the bytes of the writer")
	}
}

func TestNoJournalIsRemovedWithoutItsLock(t *testing.T) {
	m := newMates(t)
	ino, h := create(t, m.a, "db")
	must(t, m.a.Locks().Lock(bg, h, excl(1), false, nil))
	m.a.Locks().LoseLocks()
	m.shared(t, "db-journal")
	isKind(t, m.a.Unlink(bg, meta.Root, "db-journal"), fault.Ended)
	_, err := m.a.Open(bg, ino, update)
	must(t, err)
	must(t, m.a.Unlink(bg, meta.Root, "db-journal"))
}

// SQLite would trust the outdated index, and write over committed frames.
func TestBrokenMapKeepsNewcomersOut(t *testing.T) {
	for _, loser := range []string{"db-shm", "db-wal"} {
		m, ino, idle := withMappedDatabase(t)
		_, log := create(t, m.a, "db-wal")
		lost := map[string]vfs.Handle{"db-shm": idle, "db-wal": log}[loser]
		_, err := m.a.WriteMapped(bg, lost, meta.SizeMax, []byte("x"), false)
		isKind(t, err, fault.TooBig)
		isKind(t, m.a.Flush(bg, log), fault.Ended)

		next, err := m.a.Open(bg, ino, update)
		must(t, err)
		if held, _, err := m.a.Locks().Locked(bg, next.Handle, presence(excl(2))); err != nil || !held.Write {
			t.Errorf("after a loss in %s, the newcomer is told of %+v, %v", loser, held, err)
		}
		isKind(t, m.a.Locks().Lock(bg, next.Handle, presence(shar(2)), false, nil), fault.Locked)
		m.a.Release(idle)
		// It may have seen that one.
		isKind(t, m.a.Locks().Lock(bg, next.Handle, presence(shar(2)), false, nil), fault.Locked)
		must(t, m.a.Locks().Lock(bg, next.Handle, presence(excl(2)), false, nil))
		must(t, m.a.Locks().Lock(bg, next.Handle, presence(shar(2)), false, nil))
	}
}

// The drive is full. The bytes of a closed file wait until the peer stops.
func TestDroppedBytesFailAnFsyncAfterARestart(t *testing.T) {
	for _, runs := range []time.Duration{time.Second, 10 * time.Minute} {
		clocktest.Run(t, func(t *testing.T) {
			d, dir := fstest.NewDrive(t, vfs.Options{}), t.TempDir()
			start := func() *vfs.FS {
				j, _, err := journal.Open(dir, d.Meta.Session(), journal.Options{})
				must(t, err)
				return d.Bare(vfs.Options{Journal: j})
			}
			fs := start()
			ino, h := create(t, fs, "f")
			d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
			put(t, fs, h, 0, "dropped")
			isKind(t, fs.Flush(bg, h), fault.NoSpace)
			fs.Release(h)
			ctx, stop := context.WithTimeout(bg, runs)
			defer stop()
			must(t, fs.Run(ctx))
			isKind(t, fsyncAnew(t, start(), ino), fault.Ended)
			must(t, fsyncAnew(t, start(), ino))
		})
	}
}

// Only its size tells the map of LMDB from an ordinary lock file, and a delegated file keeps that from the state.
func TestDataFailsWithAMapThatWasNeverFlushed(t *testing.T) {
	for size, want := range map[int64]error{0: nil, 8192: fault.Ended} {
		m, _, _ := withMappedDatabase(t)
		_, shared := create(t, m.a, "keys-lock")
		_, data := create(t, m.a, "keys")
		first, then := excl(1), shar(1)
		first.End, then.End = 1, 1
		must(t, m.a.Locks().Lock(bg, shared, first, false, nil))
		_, err := m.a.Fsetattr(bg, shared, meta.SetAttr{Mask: meta.SetSize, Size: size})
		must(t, err)
		must(t, m.a.Locks().Lock(bg, shared, then, false, nil))
		m.a.Locks().LoseLocks()
		if _, err := m.a.Write(bg, data, 0, []byte("late"), false); !errors.Is(err, want) {
			t.Errorf("beside a lock file of %d bytes, a write gave %v", size, err)
		}
	}
}

// Somebody takes the map of a sleeper for a stale lock file.
func TestDataFailsWithAMapThatHasLostItsName(t *testing.T) {
	m, _, shared := withMappedDatabase(t)
	_, log, _ := m.shared(t, "db-wal")
	must(t, m.a.Locks().Lock(bg, shared, presence(shar(2)), false, nil))
	must(t, m.b.Unlink(bg, meta.Root, "db-shm"))
	m.a.Locks().LoseLocks()
	_, err := m.a.Write(bg, log, 0, []byte("late"), false)
	isKind(t, err, fault.Ended)
}
