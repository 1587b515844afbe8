package segment

import (
	"errors"
	"math/rand/v2"
	"testing"

	"dfs/blockstore/disk"
	"dfs/blockstore/disk/disktest"
)

var errNoPower = errors.New("no power")

// faults is a disk in memory with faults: one call fails, or the power fails at a call and every later one fails
// until cut.
type faults struct {
	disk.Disk // used by the store
	mem       *disktest.Memory
	rng       *rand.Rand
	calls     int   // number of calls so far
	failAt    int   // number of the call that fails; 0: none
	fail      error // error of that call
	offAt     int   // number of the call at which the power fails; 0: none
	off       bool  // no power: every call fails
}

func newFaults(seed uint64) *faults {
	f := &faults{mem: disktest.NewMemory(), rng: rand.New(rand.NewPCG(seed, 2))}
	f.Disk = disktest.Faulty(f.mem, func(disktest.Op, string) error {
		f.calls++
		f.off = f.off || f.calls == f.offAt
		switch {
		case f.off:
			return errNoPower
		case f.calls == f.failAt:
			return f.fail
		}
		return nil
	})
	return f
}

// cut models a power cut and restores the power for a restarted machine.
func (f *faults) cut() {
	f.mem.Cut(f.rng)
	f.calls = 0
	f.failAt = 0
	f.offAt = 0
	f.off = false
}

// kill ends the process only.
func (f *faults) kill() {
	f.mem.Cut(nil)
	f.calls = 0
	f.failAt = 0
	f.offAt = 0
	f.off = false
}

// exists reports whether the file name exists.
func exists(t *testing.T, d disk.Disk, name string) bool {
	t.Helper()
	f, err := d.Open(name, false)
	if err != nil {
		return false
	}
	ok(t, f.Close())
	return true
}
