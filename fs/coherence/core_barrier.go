package coherence

import (
	"time"

	"dfs/fs/meta"
)

// The names of a listing may reach the kernel's cache much later than its reply. If a program is looking up one of
// them, the kernel waits for that look-up before it enters the rest, and counts their validity from then. The look-up
// may wait in the daemon for a lease or a release. No notify and no expiry reaches those names meanwhile.
//
// But the kernel checks the mode of a directory before it uses a name in it. So if Core acknowledges a
// change without its notify while there may be late names, it closes the directory's barrier: the attributes are not
// cached, and a request for them waits until these names have timed out. The change or the lost lease has dropped the
// attributes.
//
// The barrier waits only for look-ups and for time, and look-ups never wait at a barrier. So it may hold up a program
// that has locked the directory.

// quietSweeps is how often Sweep must find no look-up in a directory until a listing counts as entered. Once is not
// enough: after a freeze, Sweep may run before the daemon has read the look-up.
const quietSweeps = 2

// dirBarrier tracks the late names of one directory.
type dirBarrier struct {
	activeLookups   int           // in the daemon
	quietSweepsLeft int           // quiet sweeps that are missing until the last listing counts as entered
	sweptAt         time.Duration // the next quiet sweep counts DeliverySlack after this time
	lateUntil       time.Duration // end of the validity of names that may have waited for a look-up; 0: it has passed
	closed          bool
}

func (b *dirBarrier) hasLateNames() bool { return b.quietSweepsLeft > 0 || b.lateUntil != 0 }

func (b *dirBarrier) sweep(now time.Duration) {
	if b.quietSweepsLeft > 0 && b.activeLookups > 0 {
		b.quietSweepsLeft = quietSweeps
		b.sweptAt = now
	} else if b.quietSweepsLeft > 0 && now >= b.sweptAt+DeliverySlack {
		b.quietSweepsLeft--
		b.sweptAt = now
	}
	if now > b.lateUntil+DeliverySlack {
		b.lateUntil = 0
	}
	b.closed = b.closed && b.hasLateNames()
}

// RecordListing records that a listing has allowed the kernel to cache names in dir.
func (m *Core) RecordListing(dir meta.Ino, now time.Duration) {
	d := m.dirOf(dir)
	d.quietSweepsLeft = quietSweeps
	d.sweptAt = now
}

// BeginLookup notes that the daemon has a look-up in dir. EndLookup must follow.
func (m *Core) BeginLookup(dir meta.Ino) { m.dirOf(dir).activeLookups++ }

// EndLookup notes that the look-up is answered. It reads the clock only if a listing may have waited.
func (m *Core) EndLookup(dir meta.Ino, now func() time.Duration) {
	d := m.dirOf(dir)
	d.activeLookups--
	if d.quietSweepsLeft > 0 {
		d.lateUntil = now() + NameValidity
	}
	m.pruneDir(dir)
}

// closeBarrier must precede the acknowledgement of a change whose names the kernel has not dropped.
func (d *kernelDir) closeBarrier() { d.closed = d.hasLateNames() }

// IsBarrierClosed reports whether obj is the attributes of a directory whose barrier is closed.
func (m *Core) IsBarrierClosed(obj CachedObject) bool {
	d := m.dirs[obj.ino]
	return obj.kind == kindAttr && d != nil && d.closed
}
