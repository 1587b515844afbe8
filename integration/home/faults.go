//go:build linux

package home

import (
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

// Disk is one disk of a machine.
type Disk struct {
	m   *Machine
	dir string
}

// SystemDisk returns the disk with the data directory.
func (m *Machine) SystemDisk() Disk { return Disk{m, filepath.Join(m.dir, "data")} }

// FurtherDisk returns the disk of Hardware.Disk.
func (m *Machine) FurtherDisk() Disk { return Disk{m, m.furtherDiskDir()} }

func (d Disk) String() string { return d.m.Name + "/" + filepath.Base(d.dir) }

// neverWaits matches the files of badger and the journal. Their locks are hot, and would stop the fake clock.
var neverWaits = regexp.MustCompile(`/(state|index|journal)(/|$)`)

func isSync(c disk.Syscall) bool { return c.Op == disk.OpSync || c.Op == disk.OpSyncDir }

// OnRequest runs hook before the calls that need the device: syncs, and the reads and writes of blocks. It may wait.
func (d Disk) OnRequest(hook disktest.Hook) (end func()) {
	return d.m.disks.Before(func(c disk.Syscall) error {
		blocks := (c.Op == disk.OpRead || c.Op == disk.OpWrite) && filepath.Ext(c.Path) == ".seg"
		if !disktest.Within(c.Path, d.dir) || (!isSync(c) && !blocks) ||
			neverWaits.MatchString(strings.TrimPrefix(c.Path, d.dir)) {
			return nil
		}
		return hook(c)
	})
}

// Slow lets each sync take some time, and blocks pass at 20 MB/s.
func (d Disk) Slow(sync time.Duration) (end func()) {
	d.m.home.Logf("a sync of %s takes %v", d, sync)
	return d.OnRequest(func(c disk.Syscall) error {
		time.Sleep(time.Duration(c.N) * time.Second / 20e6)
		if isSync(c) {
			time.Sleep(sync)
		}
		return nil
	})
}

// Hang holds all requests. The daemon cannot end meanwhile, so defer end, which may be called twice.
func (d Disk) Hang() (end func()) {
	d.m.home.Logf("%s hangs", d)
	over := make(chan struct{})
	remove := d.OnRequest(func(disk.Syscall) error { <-over; return nil })
	return sync.OnceFunc(func() {
		d.m.home.Logf("%s answers again", d)
		remove()
		close(over)
	})
}

// FailSync fails the nth sync from now. If the daemon ends because of that, another one is started.
func (d Disk) FailSync(nth int) (end func()) {
	var syncs atomic.Int64
	return d.OnRequest(func(c disk.Syscall) error {
		if !isSync(c) || syncs.Add(1) != int64(nth) {
			return nil
		}
		d.m.home.Logf("%s fails on %s", d.m.describeCall(c), d.m)
		d.m.newest.Load().mayFail.Store(true)
		return syscall.EIO
	})
}
