package vfs_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore/placement"
	"dfs/fs/coherence/coherencetest"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// largeWrite is a program that writes one file in steps of a mebibyte.
type largeWrite struct {
	*testing.T
	drive      *fstest.Drive
	ino        meta.Ino
	handle     vfs.Handle
	writtenMiB atomic.Int64
	done       chan error
}

// newLargeWrite mounts the drive with the given data plane, and creates the file.
func newLargeWrite(t *testing.T, d *fstest.Drive, blocks vfs.BlockPool) *largeWrite {
	runInBackground(t, d.Remount(d.Meta, blocks, coherencetest.SingleMount{Store: d.Meta}, vfs.Options{}))
	synctest.Wait() // before Run has started, the writer flushes each window itself
	w := &largeWrite{T: t, drive: d, done: make(chan error, 1)}
	w.ino, w.handle = createFile(t, d.FS, "checkpoint")
	must(t, d.FS.AnswerRecall(bg, w.ino)) // otherwise commits would also wait in the queue of ops
	return w
}

func mebibyteAt(n int64) string { return strings.Repeat(string(rune('0'+n%64)), 1<<20) }

// start writes the range [from, to), in mebibytes, in the background. It returns when nothing moves any more.
func (w *largeWrite) start(from, to int64) {
	go func() {
		var err error
		for n := from; n < to && err == nil; n++ {
			if _, err = w.drive.FS.Write(bg, w.handle, n<<20, []byte(mebibyteAt(n)), false); err == nil {
				w.writtenMiB.Add(1)
			}
		}
		w.done <- err
	}()
	synctest.Wait()
}

// committedMiB returns the bytes of the file that the log has.
func (w *largeWrite) committedMiB() int64 { return extentMapOf(w.T, w.drive, w.ino).Bytes() >> 20 }

// requireDurable syncs the file, and expects that all written bytes survive a power cut.
func (w *largeWrite) requireDurable() {
	w.Helper()
	must(w.T, w.drive.FS.Fsync(bg, w.handle))
	w.drive.Blocks.CutPower()
	got := readBytes(w.T, w.drive.FS, w.ino, int(w.writtenMiB.Load())<<20)
	for n := range w.writtenMiB.Load() {
		if string(got[n<<20:(n+1)<<20]) != mebibyteAt(n) {
			w.Fatalf("mebibyte %d has other bytes", n)
		}
	}
}

// holdSyncs makes all syncs wait until the returned function is called.
func holdSyncs(d *fstest.Drive) (allow func()) {
	gate := make(chan struct{})
	d.Blocks.OnSync = func([]placement.ExtentLocation) { <-gate }
	return func() { close(gate) }
}

func TestWindowsAreStoredDuringTheSyncOfEarlierOnes(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		allowSyncs := holdSyncs(d)
		w := newLargeWrite(t, d, d.Blocks)

		w.start(0, 64)
		if windows, _ := d.Blocks.Counts(); windows != 13 {
			t.Errorf("got %d stored windows, want the 7 of the sync and 6 more", windows)
		}
		if got := w.writtenMiB.Load(); got != 55 {
			t.Errorf("got %d MiB in the buffer, want 55, which leaves an eighth of the mount's buffers", got)
		}
		if got := w.committedMiB(); got != 0 {
			t.Errorf("%d MiB are committed before their sync", got)
		}

		// Another file still has room.
		_, other := createFile(t, d.FS, "log")
		writeString(t, d.FS, other, 0, mebibyteAt(0))

		d.Blocks.CutPower() // both commits must store their windows again
		allowSyncs()
		must(t, <-w.done)
		w.requireDurable()
	})
}

func TestFullDriveDuringASyncKeepsTheOrderOfCommits(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		var hasRoom atomic.Bool
		d.Blocks.OnWrite = func(data []byte) error {
			if data[0] == mebibyteAt(32)[0] && !hasRoom.Load() { // only the ninth window is refused
				return fault.NoSpace
			}
			return nil
		}
		allowSyncs := holdSyncs(d)
		w := newLargeWrite(t, d, d.Blocks)

		w.start(0, 64)
		allowSyncs()
		if err := <-w.done; !errors.Is(err, fault.NoSpace) {
			t.Errorf("got %v from the write, want no space", err)
		}
		synctest.Wait()
		if got := w.committedMiB(); got != 32 {
			t.Errorf("got %d committed MiB, want the 32 before the refused window", got)
		}

		hasRoom.Store(true)
		_ = d.FS.Fsync(bg, w.handle) // it may report the earlier failure
		w.requireDurable()
	})
}

// A stream that is faster than its link never pauses, but its writes outside full windows are flushed too.
func TestHeaderIsFlushedDuringAStream(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		w := newLargeWrite(t, d, &slowLinkBlocks{Blocks: d.Blocks, linkLock: make(chan struct{}, 1), rate: 9 << 20})
		writeString(t, d.FS, w.handle, 0, "header")

		w.start(8, 8+128)
		time.Sleep(10 * time.Second)
		if m := extentMapOf(t, d, w.ino); len(m) == 0 || m[0].Off != 0 {
			t.Error("the header is not committed")
		}
		must(t, <-w.done)
		must(t, d.FS.Fsync(bg, w.handle))
	})
}

// Streams refill the buffers as soon as there is room, so a small file would wait for a whole stream's flush.
func TestSeveralStreamsLeaveRoomForOtherFiles(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{})
		allowSyncs := holdSyncs(d)
		first := newLargeWrite(t, d, d.Blocks)
		second := &largeWrite{T: t, drive: d, done: make(chan error, 1)}
		second.ino, second.handle = createFile(t, d.FS, "second")
		must(t, d.FS.AnswerRecall(bg, second.ino))

		first.start(0, 40)
		second.start(0, 40)
		if got := d.FS.DirtyBytes(); got > 56<<20 {
			t.Errorf("got %d buffered bytes, want at most 56 MiB", got)
		}

		allowSyncs()
		must(t, <-first.done)
		must(t, <-second.done)
		must(t, d.FS.Fsync(bg, second.handle))
		first.requireDurable()
		second.requireDurable()
	})
}
