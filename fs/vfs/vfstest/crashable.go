package vfstest

import (
	"slices"
	"testing"

	"dfs/fs/fstest"
	"dfs/fs/ledger"
	"dfs/fs/lock"
	"dfs/fs/meta"
	"dfs/fs/vfs"
)

// CrashableDrive is a drive whose FS can crash. Its successor has the same session, and so the locks that the log has.
type CrashableDrive struct {
	*fstest.Drive
	Memory []byte // of the ledger
}

// NewCrashableDrive returns a drive with a ledger.
func NewCrashableDrive(t *testing.T) *CrashableDrive {
	memory := make([]byte, ledger.SizeFor(100))
	return &CrashableDrive{fstest.NewDrive(t, vfs.Options{Ledger: ledger.New(memory, ledger.MountTerms{})}), memory}
}

// LoggedLocks returns the locks of the session in the log.
func (d *CrashableDrive) LoggedLocks(t *testing.T) map[meta.Ino][]lock.Lock {
	v := meta.NewView(d.Meta.Machine().At(0))
	defer v.Close()
	held, err := v.HeldBy(d.Meta.Session())
	Must(t, err)
	return held
}

// Crash reports whether the locks were lost.
func (d *CrashableDrive) Crash(t *testing.T) bool {
	d.Memory = slices.Clone(d.Memory)
	d.FS = d.NewPlainFS(vfs.Options{Ledger: ledger.Open(d.Memory)})
	d.FS.OpenPagesDropped()
	return d.FS.Locks().Unrecoverable(d.LoggedLocks(t)) || d.FS.Locks().Recover(d.LoggedLocks(t))
}

// MountAnew is a crash that ends the mount.
func (d *CrashableDrive) MountAnew(t *testing.T) {
	ended := ledger.Open(d.Memory)
	d.Memory = make([]byte, len(d.Memory))
	vfs.CarryOverLedger(ended, ledger.New(d.Memory, ledger.MountTerms{}))
	d.Crash(t)
	Must(t, d.FS.Resume(bg))
}

// ApplyInFlight applies the op of a call that the crash ends.
func (d *CrashableDrive) ApplyInFlight(t *testing.T, op meta.Op) {
	_, err := d.Meta.Apply(bg, op)
	Must(t, err)
}
