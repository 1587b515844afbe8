package sim

import (
	"flag"
	"testing"

	"dfs/net/testenv"
)

var (
	seed = flag.Uint64("sim.seed", testenv.FirstSeed(), "first seed")
	runs = flag.Int("sim.runs", 0, "histories of each kind; 0: as many as the tier has")
)

// historyKinds are the combinations of options that TestSim runs.
var historyKinds = []struct {
	name string
	opts Options
}{
	{"Calm", Options{}},
	{"CalmOldKernel", Options{OldKernel: true}},
	{"CalmExplicit", Options{NoAutoInval: true}},
	{"Rough", Options{InjectFaults: true}},
	{"CalmMachine", Options{RealMachine: true}},
	{"RoughMachine", Options{RealMachine: true, InjectFaults: true}},
	{"RoughAppends", Options{Appends: true, InjectFaults: true}},
	{"CalmMachineAppends", Options{Appends: true, RealMachine: true}},
	{"CalmEarly", Options{Prepare: true}},
	{"RoughEarly", Options{Prepare: true, InjectFaults: true}},
	{"CalmShortcuts", Options{Shortcuts: true, Prepare: true}},
	{"RoughShortcuts", Options{Shortcuts: true, Prepare: true, Guard: true, InjectFaults: true}},
	{"CalmEarlyOldKernel", Options{Prepare: true, OldKernel: true}},
	{"RoughEarlyMachine", Options{Prepare: true, RealMachine: true, InjectFaults: true}},
	{"CalmGuarded", Options{Guard: true, Listings: true}},
	{"RoughGuarded", Options{Guard: true, InjectFaults: true, SlowNames: true}},
	{"RoughStraddling", Options{InjectFaults: true, SnapshotInListing: true}},
	{"RoughGuardedEarlyMachine", Options{Guard: true, Prepare: true, RealMachine: true, InjectFaults: true}},
	{"RoughLongGuardedEarly",
		Options{VaryLeases: true, Guard: true, Prepare: true, InjectFaults: true, Listings: true}},
	{"RoughLongOldKernel", Options{VaryLeases: true, OldKernel: true, InjectFaults: true, Listings: true}},
	{"RoughOldKernel", Options{InjectFaults: true, OldKernel: true}},
	{"CalmOldFiles", Options{OldFiles: true, Guard: true, Listings: true}},
	{"RoughOldFiles", Options{OldFiles: true, Guard: true, Prepare: true, InjectFaults: true, Listings: true}},
	{"RoughClosedFiles", Options{ClosedFiles: true, InjectFaults: true, Prepare: true, Listings: true}},
	{"RoughClosedFilesOldKernel", Options{ClosedFiles: true, InjectFaults: true, OldKernel: true, RealMachine: true}},
	{"RoughClosedOldFiles",
		Options{ClosedFiles: true, OldFiles: true, Guard: true, Prepare: true, InjectFaults: true, Listings: true}},
}

// TestSim runs histories and expects that no promise is broken.
func TestSim(t *testing.T) {
	n := *runs
	if n == 0 {
		n = testenv.ByTier(1, 30, 2000)
	}
	for _, kind := range historyKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			calls := 0
			versionsChecked := 0
			lostLeases := 0
			cachedParts := 0
			longNames := 0
			keptPages := 0
			withoutExpiry := 0
			failures := 0

			for i := range n {
				opts := kind.opts
				opts.Seed = *seed + uint64(i)
				if *runs == 1 {
					opts.Trace = func(line string) { t.Log(line) }
				}

				r := Run(opts)
				calls += r.Calls
				versionsChecked += r.VersionsChecked
				lostLeases += r.LostLeases
				cachedParts += r.CachedListParts
				longNames += r.LongNames
				keptPages += r.KeptPages
				withoutExpiry += r.LeasesWithoutExpiry

				if len(r.Faults) > 0 {
					t.Errorf("seed %d: %v\n\tgo test ./fs/coherence/sim -run Sim$/%s$ -sim.seed=%d -sim.runs=1 -v",
						opts.Seed, r.Faults[0], kind.name, opts.Seed)
					failures++
					if failures == 3 {
						break
					}
				}
				if i%50 == 0 && *runs != 1 {
					if rerun := Run(opts); rerun.Hash != r.Hash {
						t.Fatalf("seed %d: two runs of the same seed differ", opts.Seed)
					}
				}
			}

			if kind.opts.Listings && cachedParts == 0 {
				t.Error("no listing came from a cache")
			}
			if kind.opts.OldFiles && longNames == 0 {
				t.Error("no name was long")
			}
			if kind.opts.ClosedFiles && n >= 30 && (keptPages == 0 || (withoutExpiry == 0 && !kind.opts.OldKernel)) {
				t.Errorf("%d opens kept a page, and %d leases were lost without an expiry", keptPages, withoutExpiry)
			}
			t.Logf("%d histories: %d calls, %d versions judged, %d leases lost", n, calls, versionsChecked, lostLeases)
		})
	}
}
