package locking_test

import (
	"strings"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// sampleText is too long for an inode.
var sampleText = strings.Repeat("essay", 1000)

func failWithNoSpace([]byte) error { return fault.NoSpace }

func TestRecallPublishesAllSectionsOfAReservation(t *testing.T) {
	runWithTies(t, func(t *testing.T, m *vfstest.MountPair) {
		counter, _, c := m.OpenOnBoth(t, "counter")
		locked, _, h := m.OpenOnBoth(t, "lock")
		must(t, m.B.Locks().Lock(bg, h, sharedLock(1), false, nil))
		for _, text := range []string{"1", ""} {
			must(t, m.B.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
			writeString(t, m.B, c, 0, text)
			must(t, m.B.Locks().Lock(bg, h, sharedLock(1), false, nil))
		}
		must(t, m.B.AnswerRecall(bg, locked))
		if got := readContent(t, m.A, counter); got != "1" {
			t.Errorf("the next holder reads %q", got)
		}
	})
}

func TestBytesOfAFailedUnlockNeverArrive(t *testing.T) {
	for _, name := range []string{"locked", "db-wal"} {
		m, _, locked := newMappedDatabase(t)
		ino, h, _ := m.OpenOnBoth(t, name)
		if name == "locked" {
			locked = h
			must(t, m.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
		}

		writeString(t, m.A, h, 0, sampleText)
		m.Blocks.OnWrite = failWithNoSpace
		requireKind(t, m.A.Locks().UnlockOnClose(bg, locked, 1), fault.NoSpace)
		m.Blocks.OnWrite = nil

		m.A.FlushAll(bg)
		if readContent(t, m.B, ino) != "" {
			t.Errorf("%s has changed after the unlock", name)
		}
	}
}

// The two writes do not overlap, so only the lost lock tells that they conflict.
func TestOvertakenBytesGoIntoAConflictCopy(t *testing.T) {
	m := newFenceFixture(t, false)
	ino, mine, theirs := m.OpenOnBoth(t, "f")
	writeString(t, m.A, mine, 6, "mine")

	m.sessionEndIndex = m.MetaA.Machine().Applied() + 1
	m.A.Locks().SessionEnded(1)
	writeString(t, m.B, theirs, 0, "theirs")
	must(t, m.B.Flush(bg, theirs))
	m.A.Locks().Reclaim(bg)
	m.A.FlushAll(bg)

	if got := readContent(t, m.B, ino); got != "theirs" {
		t.Errorf("the file has %q", got)
	}
	e, err := m.B.Lookup(bg, meta.Root, "f.conflict-1", nil)
	must(t, err)
	if e.Inode.Ino == 0 || !strings.HasSuffix(readContent(t, m.B, e.Inode.Ino), "mine") {
		t.Error("no conflict copy has the bytes")
	}
}

// A close of db-wal has succeeded, but only the journal has its bytes. A second descriptor keeps the handle open.
func TestClosedBytesSurviveALaterLock(t *testing.T) {
	var d *fstest.Drive
	var log, shared vfs.Handle
	for _, tc := range []struct {
		name       string
		lockAndEnd func(*testing.T)
	}{
		{"their file loses a lock", func(t *testing.T) {
			must(t, d.FS.Locks().Lock(bg, log, exclusiveLock(1), false, nil))
			d.FS.Locks().RevokeAll()
		}},
		{"their writer is fenced", func(t *testing.T) {
			_, h := createInNewDir(t, d, "LOCK")
			must(t, d.FS.Locks().Lock(lockHolder, h, rangeLock(1, 5, 6, true), false, nil))
			d.FS.Locks().RevokeAll()
		}},
		{"their database loses its lock", func(t *testing.T) {
			must(t, d.FS.Locks().Lock(bg, shared, presenceLock(sharedLock(1)), false, nil))
			d.FS.Locks().RevokeAll()
		}},
	} {
		clocktest.Run(t, func(t *testing.T) {
			d = fstest.NewDrive(t, vfs.Options{})
			must(t, errorOf(d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)))
			var ino meta.Ino
			_, shared = createInNewDir(t, d, "db-shm")
			ino, log = createInNewDir(t, d, "db-wal")
			writeString(t, d.FS, log, 0, sampleText)
			must(t, d.FS.Flush(bg, log))
			if !d.FS.Unflushed(ino) {
				t.Fatal("the flush was not delayed")
			}

			tc.lockAndEnd(t)
			d.FS.FlushAll(bg)
			if got := readContent(t, d.FS, ino); got != sampleText {
				t.Errorf("%s: the file has %d bytes, want %d", tc.name, len(got), len(sampleText))
			}
		})
	}
}

// db-wal appears after the presence lock, so nothing keeps its close from delaying the flush.
func TestClosedBytesOfANewDataFileSurvive(t *testing.T) {
	ends := map[string]func(*testing.T, *fstest.Drive, vfs.Handle){
		"lost lock": func(_ *testing.T, d *fstest.Drive, _ vfs.Handle) { d.FS.Locks().RevokeAll() },
		"failed unlock": func(t *testing.T, d *fstest.Drive, shared vfs.Handle) {
			d.Blocks.OnWrite = failWithNoSpace
			requireKind(t, d.FS.Locks().UnlockOnClose(bg, shared, 1), fault.NoSpace)
			d.Blocks.OnWrite = nil
		},
	}

	for _, tc := range []struct {
		name     string
		unclosed string       // written after the close
		then     meta.SetAttr // set after that
		keeper   string       // the file that gets the bytes
	}{
		{"close", "", meta.SetAttr{}, "db-wal"},
		{"chmod", "", meta.SetAttr{Mask: meta.SetMode, Mode: 0o600}, "db-wal"},
		{"write", "unclosed", meta.SetAttr{}, "db-wal.conflict-1"},
		{"ftruncate", "unclosed", meta.SetAttr{Mask: meta.SetSize, Size: 8192}, "db-wal.conflict-1"},
	} {
		for name, end := range ends {
			check := func(t *testing.T) {
				d := fstest.NewDrive(t, vfs.Options{})
				dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
				must(t, err)
				_, shared := createInNewDir(t, d, "db-shm")
				must(t, d.FS.Locks().Lock(bg, shared, presenceLock(sharedLock(1)), false, nil))

				ino, log := createInNewDir(t, d, "db-wal")
				writeString(t, d.FS, log, 0, sampleText)
				must(t, d.FS.Flush(bg, log))
				if !d.FS.Unflushed(ino) {
					t.Fatal("the flush was not delayed")
				}

				if tc.unclosed != "" {
					writeString(t, d.FS, log, int64(len(sampleText)), tc.unclosed)
				}
				if tc.then.Mask != 0 {
					must(t, errorOf(d.FS.Fsetattr(bg, log, tc.then)))
				}

				end(t, d, shared)
				if tc.unclosed != "" && d.FS.Fsync(bg, log) == nil {
					t.Error("fsync confirms bytes that the file does not get")
				}

				d.FS.FlushAll(bg)
				keeper, err := d.FS.Lookup(bg, dir.Inode.Ino, tc.keeper, nil)
				must(t, err)
				want := sampleText + tc.unclosed
				if keeper.Inode.Ino == 0 || strings.TrimRight(readContent(t, d.FS, keeper.Inode.Ino), "\x00") != want {
					t.Errorf("%s lacks the bytes", tc.keeper)
				}
				if tc.unclosed != "" && strings.Contains(readContent(t, d.FS, ino), tc.unclosed) {
					t.Error("the database has changed after the end of its lock")
				}
			}
			t.Run(name+" after "+tc.name, func(t *testing.T) { clocktest.Run(t, check) })
		}
	}
}

func TestFormerDataFileOutlivesTheLock(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		_, shared := createInNewDir(t, d, "db-shm")
		former, h := createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shared, presenceLock(sharedLock(1)), false, nil))

		must(t, d.FS.Rename(bg, dir.Inode.Ino, "db-wal", meta.Root, "kept", 0))
		createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shared, presenceLock(sharedLock(1)), false, nil))

		writeString(t, d.FS, h, 0, sampleText)
		d.FS.Locks().RevokeAll()
		must(t, d.FS.Fsync(bg, h))
		if got := readContent(t, d.FS, former); got != sampleText {
			t.Errorf("the file has %d bytes, want %d", len(got), len(sampleText))
		}
	})
}

func TestRevokedDatabaseLosesOnlyUnclosedBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		must(t, errorOf(d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)))
		_, shared := createInNewDir(t, d, "db-shm")
		ino, log := createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shared, presenceLock(sharedLock(1)), false, nil))

		writeString(t, d.FS, log, 0, sampleText)
		must(t, d.FS.Flush(bg, log))
		writeString(t, d.FS, log, 0, "unclosed")

		d.FS.Locks().RevokeAll()
		requireKind(t, d.FS.Fsync(bg, log), fault.Ended)
		d.FS.FlushAll(bg)
		if got := readContent(t, d.FS, ino); got != sampleText {
			t.Errorf("the log begins with %.10q, and has %d of its %d closed bytes", got, len(got), len(sampleText))
		}
	})
}

// createInNewDir lets lockHolder create a file in the directory "new".
func createInNewDir(t *testing.T, d *fstest.Drive, name string) (meta.Ino, vfs.Handle) {
	dir, err := d.FS.Lookup(bg, meta.Root, "new", nil)
	must(t, err)
	mode := vfs.OpenMode{Read: true, Write: true, PID: lockHolder.thread}
	e, o, err := d.FS.Create(lockHolder, vfs.Caller{}, dir.Inode.Ino, name, 0o644, mode, nil)
	must(t, err)
	return e.Inode.Ino, o.Handle
}
