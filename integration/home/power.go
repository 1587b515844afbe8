//go:build linux

package home

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"dfs/blockstore/disk"
	"dfs/fs/meta"
	"dfs/net/cluster"
)

// ImageAfterPowerCut returns the disks that a power cut would leave at this moment. Each unsynced sector and name
// survives with the given chance. The machine keeps running.
func (m *Machine) ImageAfterPowerCut(survivalChance float64) DiskImage {
	return DiskImage{dir: m.copyDisks(survivalChance), rebooted: true}
}

// CutPower switches the machines off at one moment. Their SurvivalChance says how much they lose.
func (h *Home) CutPower(machines ...*Machine) {
	synctest.Wait()
	var images []DiskImage
	for _, m := range machines {
		h.Logf("%s loses power, with a luck of %v", m, m.SurvivalChance)
		m.isolate()
	}

	for _, m := range machines {
		images = append(images, m.ImageAfterPowerCut(m.SurvivalChance))
	}
	for i, m := range machines {
		m.haltAndRestore(images[i])
	}
}

// BeforeCalls runs fn before each call to the machine's disks, one at a time, until stop is called. fn must not wait.
func (m *Machine) BeforeCalls(fn func(disk.Syscall)) (stop func()) {
	var mu sync.Mutex
	var stopped bool
	remove := m.disks.AddHook(func(c disk.Syscall) error {
		mu.Lock()
		defer mu.Unlock()
		if !stopped {
			fn(c)
		}
		return nil
	})

	return func() {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		remove()
	}
}

// describeCall names a call for the history.
func (m *Machine) describeCall(c disk.Syscall) string {
	return "the " + string(c.Op) + " of ." + strings.TrimPrefix(c.Path, m.dir)
}

// briefPowerCut is a power cut after which a machine starts by itself.
type briefPowerCut struct {
	image    DiskImage
	downtime time.Duration
}

// CutPowerAt lets the power fail before the first call to a disk that isTrigger accepts, whatever else happens then.
// The machine starts again after downtime, unless it was told to stop. disarm reports whether the power has failed.
func (m *Machine) CutPowerAt(isTrigger func(disk.Syscall) bool, downtime time.Duration) (disarm func() bool) {
	var failed bool
	stop := m.BeforeCalls(func(c disk.Syscall) {
		d := m.newestDaemon.Load()
		if failed || d.killed.Load() || m.programs.Frozen() || !isTrigger(c) {
			return
		}
		failed = true
		m.home.Logf("%s loses power before %s, with a luck of %v", m, m.describeCall(c), m.SurvivalChance)
		m.isolate()
		m.powerCut.Store(&briefPowerCut{m.ImageAfterPowerCut(m.SurvivalChance), downtime})
		d.stop()
	})
	return func() bool { stop(); return failed }
}

// checkSynced fails the test if a mount commits an extent that neither the log nor a holder syncs first. A holder that
// has failed since cannot tell.
func (h *Home) checkSynced(op meta.Commit) {
	for _, e := range op.Extents {
		id := e.Span.Extent
		mayHaveSynced := func(holder cluster.PeerID) bool {
			value, _ := h.daemons.Load(holder)
			d, _ := value.(*daemon)
			if d == nil || !d.admitRequest() {
				return true
			}
			defer d.requests.Done()
			store := d.node.FileAdminService.Upkeep.Blocks
			live, _ := store.Live(context.Background(), id)
			durable, err := store.DurableBlocks(context.Background(), id)
			return err != nil || len(live) == 0 || len(durable) > 0
		}
		inLog := e.Inline != "" || (op.Logged != nil && op.Logged.ID == id)
		if !inLog && !slices.ContainsFunc(e.Location.Peers, mayHaveSynced) {
			h.Logf("FAILURE: a commit of inode %d names the unsynced extent %v", op.Ino, id)
			h.t.Errorf("a commit of inode %d names the unsynced extent %v", op.Ino, id)
		}
	}
}
