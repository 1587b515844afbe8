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
	"dfs/net/fspath"
)

// Disk is one disk of a machine.
type Disk struct {
	machine *Machine
	dir     string
}

// SystemDisk returns the disk with the data directory.
func (m *Machine) SystemDisk() Disk { return Disk{m, filepath.Join(m.dir, "data")} }

// ExtraDisk returns the disk of Hardware.Disk.
func (m *Machine) ExtraDisk() Disk { return Disk{m, m.extraDiskDir()} }

func (d Disk) String() string { return d.machine.Name + "/" + filepath.Base(d.dir) }

// undelayedPaths matches the files of badger and the journal. Their locks are hot, and would stop the fake clock.
var undelayedPaths = regexp.MustCompile(`/(state|index|journal)(/|$)`)

func isSync(c disk.Syscall) bool { return c.Op == disk.OpSync || c.Op == disk.OpSyncDir }

// OnRequest runs hook before the calls that need the device: syncs, and the reads and writes of blocks. It may wait.
func (d Disk) OnRequest(hook disktest.Hook) (end func()) {
	return d.machine.disks.AddHook(func(c disk.Syscall) error {
		isBlockIO := (c.Op == disk.OpRead || c.Op == disk.OpWrite) && filepath.Ext(c.Path) == ".seg"
		if !fspath.IsWithin(c.Path, d.dir) || (!isSync(c) && !isBlockIO) ||
			undelayedPaths.MatchString(strings.TrimPrefix(c.Path, d.dir)) {
			return nil
		}
		return hook(c)
	})
}

// SlowDown lets each sync take some time, and blocks pass at 20 MB/s.
func (d Disk) SlowDown(syncDelay time.Duration) (end func()) {
	d.machine.home.Logf("a sync of %s takes %v", d, syncDelay)
	return d.OnRequest(func(c disk.Syscall) error {
		time.Sleep(time.Duration(c.N) * time.Second / 20e6)
		if isSync(c) {
			time.Sleep(syncDelay)
		}
		return nil
	})
}

// Hang holds all requests. The daemon cannot end meanwhile, so defer end, which may be called twice.
func (d Disk) Hang() (end func()) {
	d.machine.home.Logf("%s hangs", d)
	released := make(chan struct{})
	removeHook := d.OnRequest(func(disk.Syscall) error { <-released; return nil })
	return sync.OnceFunc(func() {
		d.machine.home.Logf("%s answers again", d)
		removeHook()
		close(released)
	})
}

// FailSync fails the nth sync from now. If the daemon ends because of that, another one is started.
func (d Disk) FailSync(nth int) (end func()) {
	var syncs atomic.Int64
	return d.OnRequest(func(c disk.Syscall) error {
		if !isSync(c) || syncs.Add(1) != int64(nth) {
			return nil
		}
		d.machine.home.Logf("%s fails on %s", d.machine.describeCall(c), d.machine)
		d.machine.newestDaemon.Load().mayFail.Store(true)
		return syscall.EIO
	})
}
