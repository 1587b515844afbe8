package vfs_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"dfs/blockstore"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// Two mounts append to one file at the same time. One of them has to write its bytes again, and its first extents are
// deleted.
func TestOvertakenAppendLeavesNoOrphanedExtents(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	ino, h := createFile(t, d.FS, "log")
	must(t, d.FS.AnswerRecall(bg, ino))

	line := strings.Repeat("a", blockstore.Size)
	isFirstWrite := true
	d.Blocks.OnWrite = func([]byte) error {
		if !isFirstWrite {
			return nil
		}
		isFirstWrite = false
		opened, err := other.Open(bg, ino, appendMode)
		must(t, err)
		writeString(t, other, opened.Handle, 0, line)
		return other.Flush(bg, opened.Handle)
	}

	writeString(t, d.FS, h, vfs.AtEnd, line)
	must(t, d.FS.Flush(bg, h))
	if got := readContent(t, other, ino); got != line+line || d.Blocks.ExtentCount() != 2 {
		t.Errorf("%d bytes in %d extents", len(got), d.Blocks.ExtentCount())
	}
}

// If a drive has room for a part of a flush only, the repeated tries do not fill it.
func TestFlushWithoutRoomLeavesNoOrphanedExtents(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	_, h := createFile(t, d.FS, "f")

	full := true
	var writes atomic.Int64
	d.Blocks.OnWrite = func([]byte) error {
		if writes.Add(1)%2 == 0 && full {
			return fault.NoSpace
		}
		return nil
	}

	writeString(t, d.FS, h, 0, "here")
	writeString(t, d.FS, h, 64<<20, strings.Repeat("and there", 10000))
	for range 3 {
		if err := d.FS.Flush(bg, h); !errors.Is(err, fault.NoSpace) || d.Blocks.ExtentCount() != 0 {
			t.Fatalf("%d extents are left, %v", d.Blocks.ExtentCount(), err)
		}
	}

	full = false
	must(t, d.FS.Flush(bg, h))
	if d.Blocks.ExtentCount() != 2 {
		t.Errorf("%d extents", d.Blocks.ExtentCount())
	}
}

// acquiredDirDelegations is the Delegations of a mount that holds an existing directory.
type acquiredDirDelegations struct{ noDelegations }

func (acquiredDirDelegations) HasWriteBack(meta.Ino) bool { return false }
func (acquiredDirDelegations) InOldDir(meta.Ino) bool     { return true }

// A closed file stays delegated in such a directory. That does not protect it once it is removed.
func TestDelegationDoesNotHoldARemovedFile(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{Delegations: acquiredDirDelegations{}})
	ino, h := createFile(t, d.FS, "f")
	writeString(t, d.FS, h, 0, strings.Repeat("a", blockstore.Size))
	must(t, d.FS.Flush(bg, h))
	must(t, d.FS.Unlink(bg, meta.Root, "f"))

	if held := d.FS.OpenOrphans(); len(held) != 1 || held[0] != ino {
		t.Fatalf("while the file is open, the mount holds %v", held)
	}
	d.FS.Release(h)
	if held := d.FS.OpenOrphans(); len(held) != 0 {
		t.Errorf("after the close, the mount holds %v", held)
	}
}

// The mount looks at each tracked file several times a second, and a recall of their directory skips them.
func TestClosedFilesInAnAcquiredDirectoryAreForgotten(t *testing.T) {
	clocktest.Run(t, func(t *testing.T) {
		d := fstest.NewDrive(t, vfs.Options{Delegations: acquiredDirDelegations{}})
		go d.FS.Run(t.Context())
		open, _ := createFile(t, d.FS, "open")
		_, h := createFile(t, d.FS, "closed")
		writeString(t, d.FS, h, 0, "bytes")
		must(t, d.FS.Flush(bg, h))

		d.FS.Release(h)
		time.Sleep(time.Minute)
		if tracked := d.FS.TrackedFiles(); len(tracked) != 1 || tracked[0] != open {
			t.Errorf("the mount tracks %v, but only %d is open", tracked, open)
		}
	})
}
