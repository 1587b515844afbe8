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
	{"CalmExplicit", Options{Explicit: true}},
	{"Rough", Options{Rough: true}},
	{"CalmMachine", Options{Machine: true}},
	{"RoughMachine", Options{Machine: true, Rough: true}},
	{"RoughAppends", Options{Appends: true, Rough: true}},
	{"CalmMachineAppends", Options{Appends: true, Machine: true}},
	{"CalmEarly", Options{Prepare: true}},
	{"RoughEarly", Options{Prepare: true, Rough: true}},
	{"CalmShortcuts", Options{Shortcuts: true, Prepare: true}},
	{"RoughShortcuts", Options{Shortcuts: true, Prepare: true, Guard: true, Rough: true}},
	{"CalmEarlyOldKernel", Options{Prepare: true, OldKernel: true}},
	{"RoughEarlyMachine", Options{Prepare: true, Machine: true, Rough: true}},
	{"CalmGuarded", Options{Guard: true, Listings: true}},
	{"RoughGuarded", Options{Guard: true, Rough: true, SlowNames: true}},
	{"RoughStraddling", Options{Rough: true, Straddle: true}},
	{"RoughGuardedEarlyMachine", Options{Guard: true, Prepare: true, Machine: true, Rough: true}},
	{"RoughLongGuardedEarly", Options{Long: true, Guard: true, Prepare: true, Rough: true, Listings: true}},
	{"RoughLongOldKernel", Options{Long: true, OldKernel: true, Rough: true, Listings: true}},
	{"RoughOldKernel", Options{Rough: true, OldKernel: true}},
	{"CalmOldFiles", Options{OldFiles: true, Guard: true, Listings: true}},
	{"RoughOldFiles", Options{OldFiles: true, Guard: true, Prepare: true, Rough: true, Listings: true}},
}

// TestSim runs histories and expects that no promise is broken.
func TestSim(t *testing.T) {
	n := *runs
	if n == 0 {
		n = testenv.ByTier(1, 30, 2000)
	}
	for _, w := range historyKinds {
		t.Run(w.name, func(t *testing.T) {
			t.Parallel()
			calls := 0
			shown := 0
			losses := 0
			cached := 0
			long := 0
			failed := 0

			for i := range n {
				opts := w.opts
				opts.Seed = *seed + uint64(i)
				if *runs == 1 {
					opts.Trace = func(line string) { t.Log(line) }
				}

				r := Run(opts)
				calls += r.Calls
				shown += r.Shown
				losses += r.Losses
				cached += r.Cached
				long += r.Long

				if len(r.Faults) > 0 {
					t.Errorf("seed %d: %v\n\tgo test ./fs/coherence/sim -run Sim$/%s$ -sim.seed=%d -sim.runs=1 -v",
						opts.Seed, r.Faults[0], w.name, opts.Seed)
					failed++
					if failed == 3 {
						break
					}
				}
				if i%50 == 0 && *runs != 1 {
					if again := Run(opts); again.Hash != r.Hash {
						t.Fatalf("seed %d: two runs of the same seed differ", opts.Seed)
					}
				}
			}

			if w.opts.Listings && cached == 0 {
				t.Error("no listing came from a cache")
			}
			if w.opts.OldFiles && long == 0 {
				t.Error("no name was long")
			}
			t.Logf("%d histories: %d calls, %d versions judged, %d leases lost", n, calls, shown, losses)
		})
	}
}
