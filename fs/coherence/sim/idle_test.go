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
		"CalmExplicit":          {NoAutoInval: true},
		"CalmGuardedEarly":      {Guard: true, Prepare: true, Listings: true},
		"RoughGuardedEarly":     {Guard: true, Prepare: true, InjectFaults: true, Listings: true},
		"RoughOldFilesMachine":  {OldFiles: true, Guard: true, RealMachine: true, InjectFaults: true},
		"RoughLongOldKernel":    {VaryLeases: true, OldKernel: true, InjectFaults: true},
		"RoughMachineAndAppend": {RealMachine: true, Appends: true, InjectFaults: true},
		"CalmClosedFiles":       {ClosedFiles: true, NoAutoInval: true, Prepare: true},
		"RoughClosedOldFiles":   {ClosedFiles: true, OldFiles: true, Guard: true, InjectFaults: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			idlePeriods := 0
			for i := range n {
				opts.IdleMounts = true
				opts.Seed = *seed + uint64(i)
				if *runs == 1 {
					opts.Trace = func(line string) { t.Log(line) }
				}
				r := Run(opts)
				idlePeriods += r.IdlePeriods
				if len(r.Faults) > 0 {
					t.Fatalf("seed %d: %v", opts.Seed, r.Faults[0])
				}
			}
			t.Logf("%d histories, %d rests", n, idlePeriods)
			if idlePeriods == 0 && n > 1 {
				t.Error("no mount has rested")
			}
		})
	}
}
