package segment

import (
	"errors"
	"math/rand/v2"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

var errNoPower = errors.New("no power")

// faultyDisk is a disk in memory with faults: one call fails, or the power fails at a call and every later one fails
// until cutPower.
type faultyDisk struct {
	disk.Disk  // used by the store
	mem        *disktest.Memory
	rng        *rand.Rand
	calls      int   // number of calls so far
	failAt     int   // number of the call that fails; 0: none
	failErr    error // error of that call
	powerOffAt int   // number of the call at which the power fails; 0: none
	poweredOff bool  // no power: every call fails
}

func newFaultyDisk(seed uint64) *faultyDisk {
	f := &faultyDisk{mem: disktest.NewMemory(), rng: rand.New(rand.NewPCG(seed, 2))}
	f.Disk = disktest.Faulty(f.mem, func(disktest.Op, string) error {
		f.calls++
		f.poweredOff = f.poweredOff || f.calls == f.powerOffAt
		switch {
		case f.poweredOff:
			return errNoPower
		case f.calls == f.failAt:
			return f.failErr
		}
		return nil
	})
	return f
}

// cutPower models a power cut and restores the power for a restarted machine.
func (f *faultyDisk) cutPower() {
	f.mem.Crash(f.rng)
	f.calls = 0
	f.failAt = 0
	f.powerOffAt = 0
	f.poweredOff = false
}

// killProcess ends the process only.
func (f *faultyDisk) killProcess() {
	f.mem.Crash(nil)
	f.calls = 0
	f.failAt = 0
	f.powerOffAt = 0
	f.poweredOff = false
}

// fileExists reports whether the file name exists.
func fileExists(t *testing.T, d disk.Disk, name string) bool {
	t.Helper()
	f, err := d.Open(name, false)
	if err != nil {
		return false
	}
	must(t, f.Close())
	return true
}
