package locking_test

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/locking"
	"dfs/fs/vfs/vfstest"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

func TestEndOfALockPublishesOtherFiles(t *testing.T) {
	for name, end := range map[string]func(*vfs.FS, meta.Ino, vfs.Handle) error{
		"unlock": func(fs *vfs.FS, _ meta.Ino, h vfs.Handle) error {
			return fs.Locks().Unlock(bg, h, exclusiveLock(1))
		},
		"close":     func(fs *vfs.FS, _ meta.Ino, h vfs.Handle) error { return fs.Locks().UnlockOnClose(bg, h, 1) },
		"release":   func(fs *vfs.FS, _ meta.Ino, h vfs.Handle) error { fs.Release(h); return nil },
		"downgrade": downgradeAndRecall,
	} {
		for _, reserved := range []bool{false, true} {
			mounts := vfstest.NewMountPair(t)
			mounts.MayReserve.Store(reserved)
			locked, lockFile, _ := mounts.OpenOnBoth(t, "lock")
			earlier, earlierHandle, _ := mounts.OpenOnBoth(t, "earlier")
			counter, counterHandle, _ := mounts.OpenOnBoth(t, "counter")

			writeString(t, mounts.A, earlierHandle, 0, "unprotected")
			must(t, mounts.A.Locks().Lock(bg, lockFile, sharedLock(1), false, nil))
			must(t, mounts.A.Locks().Lock(bg, lockFile, exclusiveLock(1), false, nil))
			writeString(t, mounts.A, counterHandle, 0, "1")

			must(t, end(mounts.A, locked, lockFile))
			if got := readContent(t, mounts.B, counter); got != "1" {
				t.Errorf("%s, reserved: %v: the next holder reads %q", name, reserved, got)
			}
			if !mounts.A.Unflushed(earlier) {
				t.Errorf("%s, reserved: %v: it has waited for bytes from before the lock", name, reserved)
			}
		}
	}
}

func downgradeAndRecall(fs *vfs.FS, ino meta.Ino, h vfs.Handle) error {
	if err := fs.Locks().Lock(bg, h, sharedLock(1), false, nil); err != nil {
		return err
	}
	return fs.AnswerRecall(bg, ino)
}

func TestUnlockSucceedsIfAnotherFilesFlushFails(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, a, b := mounts.OpenOnBoth(t, "lock")
	data, dataHandle, _ := mounts.OpenOnBoth(t, "data")
	tries := 0
	mounts.Blocks.OnWrite = func([]byte) error {
		tries++
		return fault.NoSpace
	}
	text := strings.Repeat("x", 5000)

	must(t, mounts.A.Locks().Lock(bg, a, exclusiveLock(1), false, nil))
	writeString(t, mounts.A, dataHandle, 0, text)
	must(t, mounts.A.Locks().Unlock(bg, a, exclusiveLock(1)))
	must(t, mounts.B.Locks().Lock(bg, b, exclusiveLock(2), false, nil))
	if tries != 1 {
		t.Errorf("%d tries", tries)
	}

	mounts.Blocks.OnWrite = nil
	mounts.A.FlushAll(bg)
	if readContent(t, mounts.B, data) != text {
		t.Error("the bytes are lost")
	}
}

func TestUnlockDoesNotFlushUnrelatedLargeWrites(t *testing.T) {
	f := newFenceFixture(t, false)
	first := f.startChild()
	second := f.startChild()
	hidden := callerContext{bg, 0}

	for _, tc := range []struct {
		name           string
		holder, writer callerContext
		bytes          int
		flushed        bool
	}{
		{"a large copy", first, second, 1 << 20, false},
		{"a small write", first, second, 1 << 10, true},
		{"the holder writes", first, first, 1 << 20, true},
		{"its child writes", lockHolder, second, 1 << 20, true},
		{"a hidden writer", first, hidden, 1 << 20, true},
		{"a hidden holder", hidden, second, 1 << 20, true},
	} {
		data := f.openAs(tc.writer, f.db, tc.name)
		locked := f.lockAs(tc.holder, f.db, "lock")
		must(t, errorOf(f.A.Write(tc.writer, data.handle, 0, make([]byte, tc.bytes), false)))
		f.A.Release(locked.handle)
		if flushed := !f.A.Unflushed(data.ino); flushed != tc.flushed {
			t.Errorf("%s: flushed: %v", tc.name, flushed)
		}
	}
}

// Each flush takes longer than a recall waits, and the file gets new bytes all the time.
func TestRepeatedRecallsShareOneFlush(t *testing.T) {
	runWithTies(t, func(t *testing.T, mounts *vfstest.MountPair) {
		locked, h, _ := mounts.OpenOnBoth(t, "lock")
		_, logHandle, _ := mounts.OpenOnBoth(t, "log")

		mounts.Blocks.OnWrite = func([]byte) error {
			time.Sleep(250 * time.Millisecond)
			return nil
		}
		must(t, cmp.Or(mounts.A.Locks().Lock(bg, h, sharedLock(1), false, nil),
			mounts.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil),
			mounts.A.Locks().Lock(bg, h, sharedLock(1), false, nil)))

		for try := range 3 {
			writeString(t, mounts.A, logHandle, 0, strings.Repeat("x", 5000))
			ctx, cancel := context.WithTimeout(bg, 100*time.Millisecond)
			err := mounts.A.AnswerRecall(ctx, locked)
			cancel()
			if isReserved(t, mounts, locked) != (try < 2) {
				t.Fatalf("try %d: %v", try, err)
			}
		}
	})
}

// A database is queried while its mount is cut off and its log has unflushed bytes. The session survives.
func TestReservedLocksReturnBesideUnflushedBytes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		f := newFenceFixture(t, false)
		var cutOff error
		f.A = fstest.NewFS(f.MetaA.Machine(), f.MetaA, f.Blocks, coherencetest.SingleMount{Store: f.MetaA}, vfs.Options{
			Session:  f.MetaA.Session(),
			Proposer: f,
			CutOff:   func() error { return cutOff },
			Locks:    locking.Options{History: f, MayReserve: func() bool { return true }},
		})

		_, h, _ := f.OpenOnBoth(t, "lock")
		_, logHandle, _ := f.OpenOnBoth(t, "log")
		must(t, cmp.Or(f.A.Locks().Lock(bg, h, sharedLock(1), false, nil),
			f.A.Locks().Lock(bg, h, exclusiveLock(1), false, nil)))
		writeString(t, f.A, logHandle, 0, "record")
		must(t, f.A.Locks().Lock(bg, h, sharedLock(1), false, nil))

		cutOff = fault.ReadOnly
		must(t, f.A.Locks().Lock(bg, h, sharedLock(2), false, nil))
		cutOff = nil

		start := time.Now()
		must(t, f.A.Locks().Reclaim(bg).Why)
		must(t, f.A.Fsync(bg, logHandle))
		if waited := time.Since(start); waited > 0 {
			t.Errorf("the locks have returned only after %v", waited)
		}
	})
}

// largeText is larger than bulkBytes, and smaller than a window.
var largeText = strings.Repeat("f", 3<<20)

func TestUnlockFlushesTheHoldersWritesAtAnySize(t *testing.T) {
	for _, tc := range []struct {
		// w: 3 MiB are written, s: 1 MiB, b: a few bytes; f: they are flushed; r: the mount answers a recall
		// 1 and 2: an owner locks its byte; ! and ": it unlocks that byte
		steps   string
		flushed bool
	}{
		{"w1!r", false},
		{"w1b!r", true},
		{"w1b!1b!r", true},
		{"w1fw!r", true},
		{`w12b"r`, true},
		{"1w!r", true},
		{"s1w!r", true},
		{"wf1w!r", true},
		{"w1fb!r", true},
		{"w1!f1w!r", true},
		{"1w!1b!r", true},
		{"1w!1rw!", true},
		{`1w2b"r`, true},
	} {
		for _, reserved := range []bool{false, true} {
			mounts := vfstest.NewMountPair(t)
			mounts.MayReserve.Store(reserved)
			locked, lockFile, _ := mounts.OpenOnBoth(t, "lock")
			data, dataFile, _ := mounts.OpenOnBoth(t, "data")
			must(t, mounts.A.Locks().Lock(bg, lockFile, rangeLock(3, 3, 4, false), false, nil)) // keeps a reservation

			for _, step := range tc.steps {
				switch step {
				case 'w':
					writeString(t, mounts.A, dataFile, 0, largeText)
				case 's':
					writeString(t, mounts.A, dataFile, 0, largeText[:1<<20])
				case 'b':
					writeString(t, mounts.A, dataFile, 0, "record")
				case 'f':
					must(t, mounts.A.Fsync(bg, dataFile))
				case 'r':
					must(t, mounts.A.AnswerRecall(bg, locked))
				case '1', '2':
					owner := uint64(step - '0')
					must(t, mounts.A.Locks().Lock(bg, lockFile, exclusiveRange(owner, owner, owner+1), false, nil))
					if isReserved(t, mounts, locked) != reserved {
						t.Fatalf("%s, reserved: %v: %+v", tc.steps, reserved, mounts.LockTable(t, locked))
					}
				default:
					owner := uint64(step - ' ')
					must(t, mounts.A.Locks().Unlock(bg, lockFile, exclusiveRange(owner, owner, owner+1)))
				}
			}
			if flushed := !mounts.A.Unflushed(data); flushed != tc.flushed {
				t.Errorf("%s, reserved: %v: flushed: %v", tc.steps, reserved, flushed)
			}
		}
	}
}

func TestUnlockAndRenamePublishLargeBuffers(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	_, lockFile, lockFileOnB := mounts.OpenOnBoth(t, "lock")
	_, otherFile, otherFileOnB := mounts.OpenOnBoth(t, "tmp")

	published := func(onB vfs.Handle) bool {
		end := make([]byte, 10)
		n, err := mounts.B.Read(bg, onB, int64(len(largeText)), end)
		return err == nil && string(end[:n]) == "end"
	}

	for _, h := range []vfs.Handle{lockFile, otherFile} {
		writeString(t, mounts.A, h, 0, largeText)
	}
	must(t, mounts.A.Locks().Lock(bg, lockFile, exclusiveLock(1), false, nil))
	for _, h := range []vfs.Handle{lockFile, otherFile} {
		writeString(t, mounts.A, h, int64(len(largeText)), "end")
	}

	must(t, mounts.A.Locks().Unlock(bg, lockFile, exclusiveLock(1)))
	if !published(lockFileOnB) {
		t.Error("the locked file is not published")
	}
	must(t, mounts.A.Rename(bg, meta.Root, "tmp", meta.Root, "done", 0))
	if !published(otherFileOnB) {
		t.Error("the renamed file is not published")
	}
}
