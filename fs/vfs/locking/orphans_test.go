package locking_test

import (
	"slices"
	"testing"

	"dfs/fs/mount/ledger"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

// All processes outside the daemon's namespace have the number 0.
func TestUnknownProcessGetsNoOrphanedLock(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	held, wanted := rangeLock(1, 0, 1, true), rangeLock(2, 0, 1, true)
	held.PID = 0
	wanted.PID = 0
	must(t, d.FS.Locks().Lock(bg, h, held, false, nil))

	d.MountAnew(t)
	again, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)
	requireKind(t, d.FS.Locks().Lock(bg, again.Handle, wanted, false, nil), fault.Locked)
}

func TestLossesAndExclusiveLocksOutliveTheirMount(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	must(t, d.FS.Locks().Lock(bg, h, rangeLock(1, 0, 1, true), false, nil))
	want := d.LoggedLocks(t)[ino]
	must(t, d.FS.Locks().Lock(bg, h, rangeLock(1, 5, 6, false), false, nil))
	writeString(t, d.FS, h, 0, "lost")
	if !vfs.HasLostWrites(ledger.Open(d.Memory)) {
		t.Error("the loss is not noticed")
	}

	d.MountAnew(t)
	d.MountAnew(t)
	if got := d.LoggedLocks(t)[ino]; !slices.Equal(got, want) {
		t.Errorf("locks %v, want %v", got, want)
	}

	again, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)
	requireKind(t, d.FS.Fsync(bg, again.Handle), fault.Ended)
	must(t, d.FS.Fsync(bg, again.Handle))

	stranger := rangeLock(2, 0, 1, true)
	stranger.PID++
	requireKind(t, d.FS.Locks().Lock(bg, again.Handle, stranger, false, nil), fault.Locked)
	must(t, d.FS.Locks().Lock(bg, again.Handle, rangeLock(3, 0, 1, true), false, nil))
}
