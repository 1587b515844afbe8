package vfs_test

import (
	"slices"
	"testing"

	"dfs/fs/ledger"
	"dfs/fs/vfs"
	"dfs/fs/vfs/vfstest"
	"dfs/net/fault"
)

// The peers lose power before they have synced, and the daemon that knew of these bytes is gone.
func TestUnsyncedBytesOfTheLastDaemonAreChecked(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	_, h := createUnsynced(t, d.Drive, "f", "bytes")
	d.Blocks.CutPower()
	d.Crash(t)
	requireKind(t, d.FS.Fsync(bg, h), fault.Damaged)
}

func TestUnreportedErrorSurvivesACrash(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, reported := createFile(t, d.FS, "f")
	unreported, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)
	d.FS.NoteRefused(ino, fault.Quota)
	requireKind(t, d.FS.Flush(bg, reported), fault.Quota)

	d.Crash(t)
	must(t, d.FS.Flush(bg, reported))
	requireKind(t, d.FS.Flush(bg, unreported.Handle), fault.Ended)
}

// LMDB never syncs its mapped lock file, so its handle may carry an error for weeks.
func TestTransientFlushErrorBreaksNoInheritedHandle(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	idle, err := d.FS.Open(bg, ino, readWrite)
	must(t, err)

	d.Blocks.OnWrite = func([]byte) error { return fault.NoSpace }
	writeString(t, d.FS, h, 0, "stored later")
	requireKind(t, d.FS.Flush(bg, h), fault.NoSpace)
	d.Blocks.OnWrite = nil
	must(t, d.FS.Fsync(bg, h))

	d.Crash(t)
	d.Crash(t)
	_, err = d.FS.Read(bg, idle.Handle, 0, make([]byte, 1))
	must(t, err)
	requireKind(t, d.FS.Fsync(bg, idle.Handle), fault.Ended)
	must(t, d.FS.Fsync(bg, idle.Handle))

	d.Crash(t)
	must(t, d.FS.Fsync(bg, idle.Handle))
}

func TestClosedFilesLeaveTheLedger(t *testing.T) {
	d := vfstest.NewCrashableDrive(t)
	ino, h := createFile(t, d.FS, "f")
	for i := range uint64(200) { // more than the ledger has room for
		must(t, d.FS.Locks().Lock(bg, h, rangeLock(i+1, 0, 9, true), false, nil))
		writeString(t, d.FS, h, 0, "x")
		must(t, d.FS.Locks().Unlock(bg, h, rangeLock(i+1, 3, 4, true)))
		d.FS.Release(h)
		opened, err := d.FS.Open(bg, ino, readWrite)
		must(t, err)
		h = opened.Handle
	}
	if !ledger.Open(d.Memory).Valid() {
		t.Error("the ledger is full")
	}
}

func TestLostFilesSeparatesRefusedFromDropped(t *testing.T) {
	const dropped, refused, replayed = 100, 101, 102
	d := vfstest.NewCrashableDrive(t)
	oldLedger := ledger.Open(d.Memory)
	vfs.NoteLoss(oldLedger, dropped)
	vfs.NoteLoss(oldLedger, refused) // a conflict copy leaves the same record
	vfs.NoteRefusal(oldLedger, refused)
	d.MountAnew(t)
	vfs.NoteLoss(ledger.Open(d.Memory), replayed)
	lost, late := d.FS.LostFiles()
	if !slices.Equal(lost, []uint64{dropped}) || !slices.Equal(late, []uint64{refused}) {
		t.Errorf("%v have lost bytes, and the changes of %v were late", lost, late)
	}
}
