package vfs_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"dfs/blockstore"
	"dfs/blockstore/placement"
	"dfs/fs/fstest"
	"dfs/fs/meta"
	"dfs/fs/vfs"
	"dfs/net/clock/clocktest"
	"dfs/net/fault"
)

// loseLeaseToAppender makes the drive's mount lose its lease and the delegation of a file. Another mount appends to the
// file before the first one notices.
func loseLeaseToAppender(t *testing.T, d *fstest.Drive, other *vfs.FS, ino meta.Ino) {
	t.Helper()
	// As the leader does.
	_, err := d.Meta.Apply(bg, meta.EndDelegation{Session: d.Meta.Session(), Inos: []meta.Ino{ino}})
	must(t, err)
	opened, err := other.Open(bg, ino, appendMode)
	must(t, err)
	writeString(t, other, opened.Handle, 0, "other ")
	must(t, other.Flush(bg, opened.Handle))
	d.FS.LoseDelegations()
}

// If the lease is lost while an append of any size is being committed, its bytes replace none that other mounts append.
func TestInFlightAppendSurvivesALostLease(t *testing.T) {
	for name, tc := range map[string]struct {
		size int
		unit uint32
	}{
		"little":          {size: 4},
		"several windows": {size: 3 * blockstore.MaxBlocks * blockstore.Size},
		"several ops":     {size: 1 << 20, unit: 1},
	} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			runInBackground(t, d.FS)
			synctest.Wait() // Run has begun: from now on work is done in the background
			_, err := d.FS.Setattr(bg, meta.Root,
				meta.SetAttr{Mask: meta.SetLayout, Layout: placement.Layout{Copies: 1, UnitBlocks: tc.unit}})
			must(t, err)

			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)

			var lost atomic.Bool
			d.Blocks.OnWrite = func([]byte) error {
				if !lost.CompareAndSwap(false, true) {
					return nil
				}
				// Earlier windows reach the log first. A commit that is still queued would become a conflict copy.
				time.Sleep(time.Second / 2)
				synctest.Wait()
				loseLeaseToAppender(t, d, other, e.Inode.Ino)
				return nil
			}

			ownText := strings.Repeat("one ", tc.size/4)
			writeString(t, d.FS, opened.Handle, 0, ownText)
			must(t, d.FS.Flush(bg, opened.Handle))

			buf := make([]byte, len(ownText)+100)
			reader, err := other.Open(bg, e.Inode.Ino, vfs.OpenMode{Read: true})
			must(t, err)
			n, err := other.Read(bg, reader.Handle, 0, buf)
			must(t, err)
			// The others' bytes follow the windows that were committed before.
			before, after, _ := strings.Cut(string(buf[:n]), "other ")
			if before+after != ownText || n == len(ownText) || len(before)%(blockstore.MaxBlocks*blockstore.Size) != 0 {
				t.Fatalf("%s: %d bytes, the others' after %d, %.60q", name, n, len(before), buf)
			}
		})
	}
}

// An append whose flush fails, before or after the lease is lost, replaces no bytes that other mounts append.
func TestFailedAppendSurvivesALostLease(t *testing.T) {
	for name, duringFlush := range map[string]bool{"during the flush": true, "after it": false} {
		clocktest.Run(t, func(t *testing.T) {
			d := fstest.NewDrive(t, vfs.Options{})
			runInBackground(t, d.FS)
			synctest.Wait()
			other := d.Join(vfs.Options{})
			e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
			must(t, err)

			loseLease := func() {
				d.Blocks.OnWrite = nil
				loseLeaseToAppender(t, d, other, e.Inode.Ino)
			}
			d.Blocks.OnWrite = func([]byte) error {
				writeString(t, d.FS, opened.Handle, 0, "two ")
				if duringFlush {
					loseLease()
				}
				return fault.NoSpace
			}

			writeString(t, d.FS, opened.Handle, 0, "one ")
			if err := d.FS.Fsync(bg, opened.Handle); !errors.Is(err, fault.NoSpace) {
				t.Fatal(err)
			}
			if !duringFlush {
				loseLease()
			}
			synctest.Wait()

			// The flush that the lost lease started may have failed behind the first one, after the fsync had returned.
			// The old handle would report that, too.
			opened, err = d.FS.Open(bg, e.Inode.Ino, appendMode)
			must(t, err)
			must(t, d.FS.Fsync(bg, opened.Handle))
			if got := readContent(t, other, e.Inode.Ino); got != "other one two " {
				t.Errorf("%s: got %q", name, got)
			}
			if n := d.FS.DirtyBytes(); n != 0 {
				t.Errorf("%s: %d bytes are still charged", name, n)
			}
		})
	}
}

// If a mount appends to a delegated file and loses its lease, its bytes replace none that other mounts have appended
// meanwhile.
func TestAppendFollowsOthersAfterALostLease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)
	writeString(t, d.FS, opened.Handle, 0, "one ")

	loseLeaseToAppender(t, d, other, e.Inode.Ino)
	must(t, d.FS.Flush(bg, opened.Handle))
	if got := readContent(t, other, e.Inode.Ino); got != "other one " {
		t.Fatalf("got %q", got)
	}
}

// Appended bytes follow those of other mounts, even if the beginning of the file was also written when the lease was
// lost.
func TestAppendAndOverwriteSurviveALostLease(t *testing.T) {
	d := fstest.NewDrive(t, vfs.Options{})
	other := d.Join(vfs.Options{})
	e, opened, err := d.FS.Create(bg, vfs.Caller{}, meta.Root, "log", 0o644, appendMode, nil)
	must(t, err)

	writeString(t, d.FS, opened.Handle, 0, "one ")
	must(t, d.FS.Fsync(bg, opened.Handle))
	writeString(t, d.FS, opened.Handle, 0, "two ")
	overwriter, err := d.FS.Open(bg, e.Inode.Ino, readWrite)
	must(t, err)
	writeString(t, d.FS, overwriter.Handle, 0, "ONE ")

	loseLeaseToAppender(t, d, other, e.Inode.Ino)
	must(t, d.FS.Flush(bg, opened.Handle))
	if got := readContent(t, other, e.Inode.Ino); got != "ONE other two " {
		t.Errorf("got %q", got)
	}
}
