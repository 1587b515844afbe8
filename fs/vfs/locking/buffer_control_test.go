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
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		counter, _, counterHandle := mounts.OpenOnBoth(t, "counter")
		locked, _, lockHandle := mounts.OpenOnBoth(t, "lock")
		must(t, mounts.B.Locks().Lock(bg, lockHandle, sharedLock(1), false, nil))
		for _, text := range []string{"1", ""} {
			must(t, mounts.B.Locks().Lock(bg, lockHandle, exclusiveLock(1), false, nil))
			writeString(t, mounts.B, counterHandle, 0, text)
			must(t, mounts.B.Locks().Lock(bg, lockHandle, sharedLock(1), false, nil))
		}
		must(t, mounts.B.AnswerRecall(bg, locked))
		if got := readContent(t, mounts.A, counter); got != "1" {
			t.Errorf("the next holder reads %q", got)
		}
	})
}

func TestBytesOfAFailedUnlockNeverArrive(t *testing.T) {
	for _, name := range []string{"locked", "db-wal"} {
		mounts, _, locked := newMappedDatabase(t)
		ino, h, _ := mounts.OpenOnBoth(t, name)
		if name == "locked" {
			locked = h
			must(t, mounts.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil))
		}

		writeString(t, mounts.A, h, 0, sampleText)
		mounts.Blocks.OnWrite = failWithNoSpace
		requireKind(t, mounts.A.Locks().UnlockOnClose(bg, locked, 1), fault.NoSpace)
		mounts.Blocks.OnWrite = nil

		mounts.A.FlushAll(bg)
		if readContent(t, mounts.B, ino) != "" {
			t.Errorf("%s has changed after the unlock", name)
		}
	}
}

// The two writes do not overlap, so only the lost lock tells that they conflict.
func TestOvertakenBytesGoIntoAConflictCopy(t *testing.T) {
	f := newFenceFixture(t, false)
	ino, mine, theirs := f.OpenOnBoth(t, "f")
	writeString(t, f.A, mine, 6, "mine")

	f.sessionEndIndex = f.MetaA.Machine().Applied() + 1
	f.A.Locks().SessionEnded(1)
	writeString(t, f.B, theirs, 0, "theirs")
	must(t, f.B.Flush(bg, theirs))
	f.A.Locks().Reclaim(bg)
	f.A.FlushAll(bg)

	if got := readContent(t, f.B, ino); got != "theirs" {
		t.Errorf("the file has %q", got)
	}
	e, err := f.B.Lookup(bg, meta.Root, "f.conflict-1", nil)
	must(t, err)
	if e.Inode.Ino == 0 || !strings.HasSuffix(readContent(t, f.B, e.Inode.Ino), "mine") {
		t.Error("no conflict copy has the bytes")
	}
}

// A close of db-wal has succeeded, but only the journal has its bytes. A second descriptor keeps the handle open.
func TestClosedBytesSurviveALaterLock(t *testing.T) {
	var d *fstest.Drive
	var walHandle, shmHandle vfs.Handle
	for _, tc := range []struct {
		name       string
		lockAndEnd func(*testing.T)
	}{
		{"their file loses a lock", func(t *testing.T) {
			must(t, d.FS.Locks().Lock(bg, walHandle, exclusiveLock(1), false, nil))
			d.FS.Locks().RevokeAll()
		}},
		{"their writer is fenced", func(t *testing.T) {
			_, h := createInNewDir(t, d, "LOCK")
			must(t, d.FS.Locks().Lock(lockHolder, h, rangeLock(1, 5, 6, true), false, nil))
			d.FS.Locks().RevokeAll()
		}},
		{"their database loses its lock", func(t *testing.T) {
			must(t, d.FS.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(1)), false, nil))
			d.FS.Locks().RevokeAll()
		}},
	} {
		clocktest.Run(t, func(t *testing.T) {
			d = fstest.NewDrive(t, vfs.Options{})
			must(t, errorOf(d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)))
			var ino meta.Ino
			_, shmHandle = createInNewDir(t, d, "db-shm")
			ino, walHandle = createInNewDir(t, d, "db-wal")
			writeString(t, d.FS, walHandle, 0, sampleText)
			must(t, d.FS.Flush(bg, walHandle))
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
	lockEndings := map[string]func(*testing.T, *fstest.Drive, vfs.Handle){
		"lost lock": func(_ *testing.T, d *fstest.Drive, _ vfs.Handle) { d.FS.Locks().RevokeAll() },
		"failed unlock": func(t *testing.T, d *fstest.Drive, shmHandle vfs.Handle) {
			d.Blocks.OnWrite = failWithNoSpace
			requireKind(t, d.FS.Locks().UnlockOnClose(bg, shmHandle, 1), fault.NoSpace)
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
		for name, end := range lockEndings {
			runCase := func(t *testing.T) {
				d := fstest.NewDrive(t, vfs.Options{})
				dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
				must(t, err)
				_, shmHandle := createInNewDir(t, d, "db-shm")
				must(t, d.FS.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(1)), false, nil))

				ino, walHandle := createInNewDir(t, d, "db-wal")
				writeString(t, d.FS, walHandle, 0, sampleText)
				must(t, d.FS.Flush(bg, walHandle))
				if !d.FS.Unflushed(ino) {
					t.Fatal("the flush was not delayed")
				}

				if tc.unclosed != "" {
					writeString(t, d.FS, walHandle, int64(len(sampleText)), tc.unclosed)
				}
				if tc.then.Mask != 0 {
					must(t, errorOf(d.FS.Fsetattr(bg, walHandle, tc.then)))
				}

				end(t, d, shmHandle)
				if tc.unclosed != "" && d.FS.Fsync(bg, walHandle) == nil {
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
			t.Run(name+" after "+tc.name, func(t *testing.T) { clocktest.Run(t, runCase) })
		}
	}
}

func TestFormerDataFileOutlivesTheLock(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		dir, err := d.FS.Mkdir(bg, vfs.Caller{}, meta.Root, "new", 0o755, nil)
		must(t, err)
		_, shmHandle := createInNewDir(t, d, "db-shm")
		former, h := createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(1)), false, nil))

		must(t, d.FS.Rename(bg, dir.Inode.Ino, "db-wal", meta.Root, "kept", 0))
		createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(1)), false, nil))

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
		_, shmHandle := createInNewDir(t, d, "db-shm")
		ino, walHandle := createInNewDir(t, d, "db-wal")
		must(t, d.FS.Locks().Lock(bg, shmHandle, presenceLock(sharedLock(1)), false, nil))

		writeString(t, d.FS, walHandle, 0, sampleText)
		must(t, d.FS.Flush(bg, walHandle))
		writeString(t, d.FS, walHandle, 0, "unclosed")

		d.FS.Locks().RevokeAll()
		requireKind(t, d.FS.Fsync(bg, walHandle), fault.Ended)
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
	e, opened, err := d.FS.Create(lockHolder, vfs.Caller{}, dir.Inode.Ino, name, 0o644, mode, nil)
	must(t, err)
	return e.Inode.Ino, opened.Handle
}
