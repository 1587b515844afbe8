package vfs_test

import (
	"testing"

	"dfs/net/fault"
)

// All processes outside the daemon's namespace have the number 0.
func TestUnknownProcessGetsNoOrphanedLock(t *testing.T) {
	d := newHeirs(t)
	ino, h := create(t, d.FS, "f")
	held, wanted := bytesLock(1, 0, 1, true), bytesLock(2, 0, 1, true)
	held.PID, wanted.PID = 0, 0
	must(t, d.FS.Locks().Lock(bg, h, held, false, nil))
	d.mountAnew(t)
	again, err := d.FS.Open(bg, ino, update)
	must(t, err)
	isKind(t, d.FS.Locks().Lock(bg, again.Handle, wanted, false, nil), fault.Locked)
}
