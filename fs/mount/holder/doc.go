// Package holder lets a mount outlive its daemon. The kernel ends a FUSE connection when the last descriptor of its
// device is closed. So `dfsd up` holds one, and never reads it. It also holds the mount's ledger (fs/ledger), and
// gives both to the next daemon. If none takes them in time, it closes the device, and programs get errors. The
// ledger stays until there is a new mount, because some of its records pass to that one.
//
// Holder is the side of `dfsd up`, and DaemonLink that of the daemon. Only Linux has them; elsewhere they do nothing.
package holder

import (
	"context"
	"slices"
)

// HeldMount has the descriptors that the next daemon needs to continue a mount.
type HeldMount struct {
	Device int // 0: the mount has ended
	Ledger int
	Below  int // the directory below the mount (mount.CoveredDir); 0: it is not open
}

// Descriptors returns the open file descriptors of m. m may be nil.
func (m *HeldMount) Descriptors() []int {
	if m == nil {
		return nil
	}
	return slices.DeleteFunc([]int{m.Device, m.Ledger, m.Below}, func(fd int) bool { return fd == 0 })
}

// MountHandOverSource is what a Holder may ask of its daemon before a reload.
type MountHandOverSource interface {
	// PrepareHandOver does the slow part of HandOver while the mount is served. It returns the refusals that it
	// foresees.
	PrepareHandOver(context.Context) error
	// HandOver stops serving at a quiet moment, so that the next daemon inherits everything. The daemon must then be
	// told to end. After an error it serves as before.
	HandOver(context.Context) error
}
