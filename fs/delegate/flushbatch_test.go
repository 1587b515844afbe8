package delegate_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// Small files that were closed one after the other share their puts.
func TestClosedFilesAreStoredTogether(t *testing.T) {
	dir := t.TempDir()
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, dir)
		tree := mount.newDelegatedTree()
		before, _ := mount.blocks.Counts()
		const files = 200

		for i := range files {
			writeFile(t, tree, fmt.Sprint("f", i), strings.Repeat(fmt.Sprint(i), 10*i))
			synctest.Wait() // otherwise the size of a batch depends on a race with the flush
		}
		time.Sleep(time.Second)

		if mount.fs.AnyUnflushed() {
			t.Error("some files are not flushed")
		}
		if puts, _ := mount.blocks.Counts(); puts-before > files/20 {
			t.Errorf("%d puts for %d files", puts-before, files)
		}

		if err := mount.manager.WaitLogged(t.Context()); err != nil {
			t.Fatal(err)
		}
		other := mount.otherMount()
		for i := range files {
			if got := readText(t, other, fmt.Sprint("f", i)); got != strings.Repeat(fmt.Sprint(i), 10*i) {
				t.Errorf("file %d has %d bytes: %.20q", i, len(got), got)
			}
		}
		mount.stop()
	})
}

// A caller that waits for the log speeds up only the files that were closed before. Later ones share their puts again.
func TestFlushesAreBatchedAgainAfterWaitLogged(t *testing.T) {
	dir := t.TempDir()
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, dir)
		tree := mount.newDelegatedTree()
		mount.blocks.OnWrite = func([]byte) error {
			time.Sleep(300 * time.Microsecond) // so that there is always a closed file that is not stored yet
			return nil
		}

		var puts [2]int
		for round := range puts {
			if round == 1 {
				time.AfterFunc(5*time.Millisecond, func() { _ = mount.manager.WaitLogged(t.Context()) })
			}
			before, _ := mount.blocks.Counts()
			for i := range 400 {
				writeFile(t, tree, fmt.Sprint("f", round, i), strings.Repeat("x", 2000))
				time.Sleep(time.Millisecond)
			}
			time.Sleep(time.Second)
			after, _ := mount.blocks.Counts()
			puts[round] = int(after - before)
		}

		if puts[1] > puts[0]+5 {
			t.Errorf("%d puts after one wait, %d without", puts[1], puts[0])
		}
		mount.stop()
	})
}

// A file that cannot be stored does not fail the other files of its put.
func TestFailedFileDoesNotFailItsFlushBatch(t *testing.T) {
	dir := t.TempDir()
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, dir)
		tree := mount.newDelegatedTree()
		var repaired atomic.Bool
		mount.blocks.OnWrite = func(data []byte) error {
			if !repaired.Load() && bytes.HasPrefix(data, []byte("bad")) {
				return fault.Unreachable
			}
			return nil
		}

		for i := range 20 {
			writeFile(t, tree, fmt.Sprint("f", i), "good")
		}
		writeFile(t, tree, "bad", "bad")
		time.Sleep(500 * time.Millisecond)

		for i := range 20 {
			if ino := inoOf(t, tree, fmt.Sprint("f", i)); mount.fs.Unflushed(ino) {
				t.Errorf("file %d is not flushed", i)
			}
		}
		if !mount.fs.Unflushed(inoOf(t, tree, "bad")) {
			t.Error("a file is flushed whose bytes nobody has")
		}

		repaired.Store(true)
		time.Sleep(time.Minute)
		if mount.fs.AnyUnflushed() {
			t.Error("the file is not flushed although it can be stored again")
		}
		mount.stop()
	})
}

// newWriteBackTree is newDelegatedTree with commit=writeback, where the close of an append delays its flush too.
func newWriteBackTree(t *testing.T, m *mountFixture) fstest.Tree {
	t.Helper()
	tree := m.newDelegatedTree()
	_, err := m.log.Apply(t.Context(), meta.SetWriteBack{Dir: inoOf(t, fstest.Paths(m.fs), "own"), On: true})
	must(t, err)
	return tree
}

// An append must first read the file's last block. The files still share their puts, even if one read fails.
func TestAppendsAreStoredTogether(t *testing.T) {
	dir := t.TempDir()
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, dir)
		tree := newWriteBackTree(t, mount)
		const files = 200
		for i := range files {
			writeFile(t, tree, fmt.Sprint("f", i), fmt.Sprint(oldText, i))
		}
		time.Sleep(time.Second)
		before, _ := mount.blocks.Counts()
		var reads atomic.Int32
		mount.blocks.OnRead = func(blockstore.Span) error {
			if reads.Add(1) == 10 {
				return fault.Unreachable
			}
			return nil
		}

		for i := range files {
			must(t, writeWith(tree, fmt.Sprint("f", i), fstest.CreateOrAppend, "more"))
			synctest.Wait() // otherwise the size of a batch depends on a race with the flush
		}
		time.Sleep(time.Second)

		if mount.fs.AnyUnflushed() {
			t.Error("some files are not flushed")
		}
		if puts, _ := mount.blocks.Counts(); puts-before > files/20 {
			t.Errorf("%d puts for %d files", puts-before, files)
		}

		must(t, mount.manager.WaitLogged(t.Context()))
		other := mount.otherMount()
		for i := range files {
			got := readText(t, other, fmt.Sprint("f", i))
			if want := fmt.Sprint(oldText, i, "more"); got != want {
				t.Errorf("file %d is %q, want %q", i, got, want)
			}
		}
		mount.stop()
	})
}

// A peer that does not send the old block of one file does not hold up the other files of its batch.
func TestStuckReadDoesNotHoldUpItsFlushBatch(t *testing.T) {
	dir := t.TempDir()
	clocktest.Run(t, func(t *testing.T) {
		mount := newMount(t, dir)
		tree := newWriteBackTree(t, mount)
		writeFile(t, tree, "old", oldText)
		time.Sleep(time.Second)
		mount.blocks.ReadDelay = 3 * time.Second

		must(t, writeWith(tree, "old", fstest.CreateOrAppend, "more"))
		writeFile(t, tree, "new", oldText)
		time.Sleep(500 * time.Millisecond)

		if mount.fs.Unflushed(inoOf(t, tree, "new")) {
			t.Error("the new file is not flushed")
		}

		time.Sleep(time.Minute)
		must(t, mount.manager.WaitLogged(t.Context()))
		if got := readText(t, mount.otherMount(), "old"); got != oldText+"more" {
			t.Errorf("the old file is %q, want %q", got, oldText+"more")
		}
		mount.stop()
	})
}
