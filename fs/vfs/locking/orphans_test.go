package locking_test

import (
	"slices"
	"testing"

	"dfs/fs/ledger"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

// All processes outside the daemon's namespace have the number 0.
func TestUnknownProcessGetsNoOrphanedLock(t *testing.T) {
	drive := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, drive.FS, "f")
	held, wanted := rangeLock(1, 0, 1, true), rangeLock(2, 0, 1, true)
	held.PID = 0
	wanted.PID = 0
	must(t, drive.FS.Locks().Lock(bg, h, held, false, nil))

	drive.MountAnew(t)
	reopened, err := drive.FS.Open(bg, ino, readWrite)
	must(t, err)
	requireKind(t, drive.FS.Locks().Lock(bg, reopened.Handle, wanted, false, nil), fault.Locked)
}

func TestLossesAndExclusiveLocksOutliveTheirMount(t *testing.T) {
	drive := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, drive.FS, "f")
	must(t, drive.FS.Locks().Lock(bg, h, rangeLock(1, 0, 1, true), false, nil))
	want := drive.LoggedLocks(t)[ino]
	must(t, drive.FS.Locks().Lock(bg, h, rangeLock(1, 5, 6, false), false, nil))
	writeString(t, drive.FS, h, 0, "lost")
	if !vfs.HasLostWrites(ledger.Open(drive.Memory)) {
		t.Error("the loss is not noticed")
	}

	drive.MountAnew(t)
	drive.MountAnew(t)
	if got := drive.LoggedLocks(t)[ino]; !slices.Equal(got, want) {
		t.Errorf("locks %v, want %v", got, want)
	}

	reopened, err := drive.FS.Open(bg, ino, readWrite)
	must(t, err)
	requireKind(t, drive.FS.Fsync(bg, reopened.Handle), fault.Ended)
	must(t, drive.FS.Fsync(bg, reopened.Handle))

	stranger := rangeLock(2, 0, 1, true)
	stranger.PID++
	requireKind(t, drive.FS.Locks().Lock(bg, reopened.Handle, stranger, false, nil), fault.Locked)
	must(t, drive.FS.Locks().Lock(bg, reopened.Handle, rangeLock(3, 0, 1, true), false, nil))
}
