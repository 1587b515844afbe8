package vfs_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/fs/writeback"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// A failed flush is reported once for each open, and the bytes stay in the buffer until a later flush succeeds.
func TestFlushErrorIsReportedOncePerHandle(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	opened, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)

	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	writeString(t, d.FS, h, 0, "pinned")
	if err := d.FS.Flush(bg, h); !errors.Is(err, fault.NoSpace) {
		t.Fatalf("close: %v", err)
	}
	if got := readContent(t, d.FS, ino); got != "pinned" {
		t.Fatalf("after the failure %q", got)
	}

	d.Blocks.OnWrite = nil
	must(t, d.FS.Flush(bg, h)) // the error was already reported to this handle
	if err := d.FS.Fsync(bg, opened.Handle); !errors.Is(err, fault.NoSpace) {
		t.Fatalf("the other handle: %v", err)
	}
	must(t, d.FS.Fsync(bg, opened.Handle))
	if got := readContent(t, d.FS, ino); got != "pinned" {
		t.Fatalf("in the end %q", got)
	}
	if n := d.FS.DirtyBytes(); n != 0 {
		t.Fatalf("%d bytes are still charged", n)
	}
}

// If the base of a commit has changed, the flush starts again from the new base. So two writers of one block lose
// nothing.
func TestConflictingFlushKeepsBothWritersBytes(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.NewPlainFS(vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "aaaaaaaa")
	must(t, d.FS.Flush(bg, h))

	otherOpened, err := other.Open(bg, ino, readWrite)
	must(t, err)
	writeString(t, d.FS, h, 0, "1")
	writeString(t, other, otherOpened.Handle, 7, "2")

	isFirstWrite := true
	d.Blocks.OnWrite = func([]byte) error {
		if isFirstWrite { // the other mount commits between this mount's read of the base and its commit
			isFirstWrite = false
			return other.Flush(bg, otherOpened.Handle)
		}
		return nil
	}

	must(t, d.FS.Flush(bg, h))
	if got := readContent(t, other, ino); got != "1aaaaaa2" {
		t.Fatalf("got %q", got)
	}
}

// The appends of two mounts follow each other, each whole, even if they consist of whole blocks.
func TestAppendsOfTwoMountsStayWhole(t *testing.T) {
	for _, n := range []int{1, 128} {
		textA, textB := strings.Repeat("one ", n), strings.Repeat("two ", n)
		d := fstest.NewDrive(t, vfs.Options{})
		other := d.NewPlainFS(vfs.Options{})
		ino, h := createFile(t, d.FS, "log")
		must(t, d.FS.Flush(bg, h))
		d.FS.FlushAll(bg)

		mode := vfs.OpenMode{Write: true, Append: true}
		openedA, err := d.FS.Open(bg, ino, mode)
		must(t, err)
		openedB, err := other.Open(bg, ino, mode)
		must(t, err)
		writeString(t, d.FS, openedA.Handle, 0, textA)
		writeString(t, other, openedB.Handle, 0, textB)

		isFirstWrite := true
		d.Blocks.OnWrite = func([]byte) error {
			if isFirstWrite {
				isFirstWrite = false
				return other.Flush(bg, openedB.Handle)
			}
			return nil
		}

		must(t, d.FS.Flush(bg, openedA.Handle))
		if got := readContent(t, other, ino); got != textB+textA {
			t.Fatalf("%d bytes each: got %q", len(textA), got)
		}
	}
}

// A new file is delegated to its creator until the close. If another mount looks at it, the creator flushes first.
func TestRecallFlushesANewFile(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	recalls := 0
	other := d.NewPlainFS(vfs.Options{
		Session: 99,
		Recall: func(ctx context.Context, session uint64, ino meta.Ino) error {
			recalls++
			return d.FS.AnswerRecall(ctx, ino)
		},
	})

	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "bytes")
	_, err := d.FS.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o600, Time: 1})
	must(t, err)

	attr, err := other.Getattr(bg, ino)
	must(t, err)
	if attr.Inode.Size != 5 || attr.Inode.Mode != 0o600 || attr.Inode.DelegatedTo != 0 || recalls != 1 {
		t.Fatalf("%+v after %d recalls", attr.Inode, recalls)
	}

	writeString(t, d.FS, h, 5, " more")
	must(t, d.FS.Flush(bg, h))
	if got := readContent(t, other, ino); got != "bytes more" || recalls != 1 {
		t.Fatalf("%q after %d recalls", got, recalls)
	}
}

// On a full drive other mounts can look at and remove a new file whose bytes found no room, while its creator has it
// open. They see what was committed, with the mode that was set.
func TestRecallSucceedsOnAFullDrive(t *testing.T) {
	mounts := vfstest.NewMountPair(t)
	ino, h := createFile(t, mounts.A, "f")
	writeString(t, mounts.A, h, 0, "too much")
	mounts.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	requireKind(t, mounts.A.Flush(bg, h), fault.NoSpace)

	_, err := mounts.A.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o640})
	must(t, err)
	attr, err := mounts.B.Getattr(bg, ino)
	if err != nil || attr.Inode.Size != 0 || attr.Inode.Mode != 0o640 {
		t.Errorf("the other mount sees %+v, %v", attr.Inode, err)
	}

	must(t, mounts.B.Unlink(bg, meta.Root, "f"))
	if e, err := mounts.A.Lookup(bg, meta.Root, "f", nil); err != nil || e.Inode.Ino != 0 {
		t.Errorf("it was removed, and is found: %+v, %v", e, err)
	}
}

// The delegations of files that were closed empty are given up in a batch.
func TestDelegationsOfEmptyFilesEndInOneOp(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	var inos []meta.Ino
	for _, name := range []string{"a", "b", "c"} {
		ino, h := createFile(t, d.FS, name)
		must(t, d.FS.Flush(bg, h))
		d.FS.Release(h)
		inos = append(inos, ino)
	}

	before, err := d.Meta.At(0)
	must(t, err)
	d.FS.FlushAll(bg)
	after, err := d.Meta.At(0)
	must(t, err)

	for _, ino := range inos {
		if st, err := after.Stat(ino); err != nil || st.DelegatedTo != 0 {
			t.Fatalf("inode %d: %+v, %v", ino, st, err)
		}
	}
	if ops := after.Index() - before.Index(); ops != 1 {
		t.Fatalf("%d ops for three delegations", ops)
	}
}

// If extents are gone, others have replaced them, and the reader reads the map again.
func TestReadRetriesAfterExtentsAreReplaced(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "first")
	must(t, d.FS.Flush(bg, h))

	isFirstRead := true
	d.Blocks.OnRead = func(s blockstore.Span) error {
		if isFirstRead {
			isFirstRead = false
			writeString(t, d.FS, h, 0, "again")
			must(t, d.FS.Flush(bg, h))
			return fault.NotExist
		}
		return nil
	}

	opened, err := d.FS.Open(bg, ino, vfs.OpenMode{Read: true})
	must(t, err)
	buf := make([]byte, 5)
	if _, err := d.FS.Read(bg, opened.Handle, 0, buf); err != nil || !bytes.Equal(buf, []byte("again")) {
		t.Fatalf("%q, %v", buf, err)
	}

	d.Blocks.OnRead = func(blockstore.Span) error { return fault.Damaged }
	if _, err := d.FS.Read(bg, opened.Handle, 0, buf); !errors.Is(err, fault.Damaged) {
		t.Fatalf("damaged: %v", err)
	}
}

// Idle files are flushed in the background, and full windows at once.
func TestIdleFilesAndFullWindowsFlushInBackground(t *testing.T) {
	var flushedBytes atomic.Int64
	wrote := make(chan struct{}, 100)
	d := fstest.NewDrive(t, vfs.Options{Idle: 20 * time.Millisecond})
	d.Blocks.OnWrite = func(p []byte) error {
		flushedBytes.Add(int64(len(p)))
		wrote <- struct{}{}
		return nil
	}

	runInBackground(t, d.FS)
	_, h := createFile(t, d.FS, "f")
	_, err := d.FS.Write(bg, h, 0, make([]byte, 4<<20+100), false)
	must(t, err)

	<-wrote
	<-wrote
	if n := flushedBytes.Load(); n != 4<<20+512 {
		t.Fatalf("%d bytes were flushed", n)
	}
}

// Open files without a name are held.
func TestOpenOrphansListsUnlinkedFileUntilRelease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Unlink(bg, meta.Root, "f"))
	if held := d.FS.OpenOrphans(); len(held) != 1 || held[0] != ino {
		t.Fatalf("held: %v", held)
	}
	d.FS.Release(h)
	d.FS.FlushAll(bg)
	if held := d.FS.OpenOrphans(); len(held) != 0 {
		t.Fatalf("held after release: %v", held)
	}
}

// A recall is repeated until the holder has given up the file; a commit is not enough. The inode has no reference
// meanwhile, because the holder waits until this mount has acknowledged its commit.
func TestRecallIsRetriedUntilAnswerOrTimeout(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	refs := refCounts{}
	tries := 0
	opts := vfs.Options{Session: 99, Recall: func(ctx context.Context, _ uint64, ino meta.Ino) error {
		if refs[ino] != 0 {
			t.Errorf("%d references during the recall", refs[ino])
		}
		tries++
		if tries < 3 {
			return fault.Unreachable
		}
		return d.FS.AnswerRecall(ctx, ino)
	}}
	other := d.NewPlainFS(opts)

	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, "bytes")
	e, err := other.Lookup(bg, meta.Root, "f", refs)
	if err != nil || e.Inode.Size != 5 || tries < 3 || refs[ino] != 1 {
		t.Fatalf("%+v, %v after %d tries, %v", e.Inode, err, tries, refs)
	}

	ino, _ = createFile(t, d.FS, "g")
	tries = -1 << 30
	opts.RecallWait = time.Nanosecond
	other = d.NewPlainFS(opts)
	if attr, err := other.Getattr(bg, ino); !errors.Is(err, fault.CutOff) {
		t.Fatalf("%+v, %v", attr, err)
	}

	ctx, cancel := context.WithCancel(bg)
	cancel()
	opts.RecallWait = time.Hour
	other = d.NewPlainFS(opts)
	if attr, err := other.Getattr(ctx, ino); !errors.Is(err, fault.Timeout) {
		t.Fatalf("%+v, %v", attr, err)
	}
}

// A reader that waits for the outcome of a flush's op is answered as soon as the op is refused.
func TestRefusedCommitWakesWaitingReaders(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts := vfstest.NewMountPair(t)
		ino, h := createFile(t, mounts.B, "f")
		writeString(t, mounts.B, h, 0, strings.Repeat("0", 1024))
		mounts.B.FlushAll(bg)
		writeString(t, mounts.B, h, 0, "b") // a part of a block

		proposed, proceed, writeGate := make(chan struct{}), make(chan struct{}), make(chan struct{})
		isFirstCommit := true
		mounts.BeforeOp = func(op meta.Op) {
			if _, ok := op.(meta.Commit); ok && isFirstCommit {
				isFirstCommit = false
				close(proposed)
				<-proceed
			}
		}

		flushed, readResults := make(chan error, 1), make(chan error, 2)
		go func() { flushed <- mounts.B.Flush(bg, h) }()
		<-proposed

		opened, err := mounts.A.Open(bg, ino, readWrite)
		must(t, err)
		writeString(t, mounts.A, opened.Handle, 1, "a")
		must(t, mounts.A.Flush(bg, opened.Handle)) // comes first: B's op will be refused
		mounts.Blocks.OnWrite = func([]byte) error { <-writeGate; return nil }
		readFile := func() { _, err := mounts.B.Read(bg, h, 0, make([]byte, 1024)); readResults <- err }
		go readFile()
		synctest.Wait()
		close(proceed)
		synctest.Wait() // the next try places its bytes
		go readFile()

		for i := range 2 {
			select {
			case <-readResults:
			case <-time.After(time.Second):
				t.Errorf("%d of 2 reads are answered: the earlier one still waits", i)
			}
		}

		close(writeGate)
		must(t, <-flushed)
	})
}

// The commit of a full window with new bytes removes the setuid bit.
func TestCommitOfAFullWindowClearsSetuid(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		mounts := vfstest.NewMountPair(t)
		runInBackground(t, mounts.A)
		ino, h := createFile(t, mounts.A, "su")
		writeString(t, mounts.A, h, 0, "root's program")
		must(t, mounts.A.Flush(bg, h))
		mounts.A.Release(h)
		mounts.A.FlushAll(bg)

		_, err := mounts.A.Setattr(bg, ino, meta.SetAttr{Mask: meta.SetMode, Mode: 0o4777})
		must(t, err)

		opened, err := mounts.A.Open(bg, ino, readWrite)
		must(t, err)
		_, err = mounts.A.Write(bg, opened.Handle, 0, []byte(strings.Repeat("evil", writeback.WindowBytes/4)), true)
		must(t, err)

		for !strings.HasPrefix(readContent(t, mounts.B, ino), "evil") {
			time.Sleep(time.Millisecond)
		}
		if attr, err := mounts.B.Getattr(bg, ino); err != nil || attr.Inode.Mode&0o4000 != 0 {
			t.Errorf("another mount shows the new bytes with mode %o, %v", attr.Inode.Mode, err)
		}
	})
}
