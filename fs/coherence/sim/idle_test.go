package sim

import (
	"testing"

	"dfs/net/testenv"
)

// TestSimWithIdleMountsStaysCoherent runs histories in which mounts rest and wake. No promise may be broken.
func TestSimWithIdleMountsStaysCoherent(t *testing.T) {
	n := *runs
	if n == 0 {
		n = testenv.ByTier(1, 2, 1000)
	}
	for name, opts := range map[string]Options{
		"CalmExplicit":          {Explicit: true},
		"CalmGuardedEarly":      {Guard: true, Prepare: true, Listings: true},
		"RoughGuardedEarly":     {Guard: true, Prepare: true, Rough: true, Listings: true},
		"RoughOldFilesMachine":  {OldFiles: true, Guard: true, Machine: true, Rough: true},
		"RoughLongOldKernel":    {Long: true, OldKernel: true, Rough: true},
		"RoughMachineAndAppend": {Machine: true, Appends: true, Rough: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rests := 0
			for i := range n {
				opts.Rests = true
				opts.Seed = *seed + uint64(i)
				if *runs == 1 {
					opts.Trace = func(line string) { t.Log(line) }
				}
				r := Run(opts)
				rests += r.Rests
				if len(r.Faults) > 0 {
					t.Fatalf("seed %d: %v", opts.Seed, r.Faults[0])
				}
			}
			t.Logf("%d histories, %d rests", n, rests)
			if rests == 0 && n > 1 {
				t.Error("no mount has rested")
			}
		})
	}
}
