package sim

import (
	"testing"

	"dfs/net/testenv"
)

// TestSimOfHundredMountsStaysCoherent runs histories in which a hundred mounts have leases, or rest.
func TestSimOfHundredMountsStaysCoherent(t *testing.T) {
	testenv.NeedAll(t, "simulates a hundred peers")
	n := *runs
	if n == 0 {
		n = testenv.ByTier(1, 1, 10)
	}
	for i := range uint64(n) {
		for _, opts := range []Options{
			{},
			{InjectFaults: true, Guard: true, Prepare: true},
			{InjectFaults: true, IdleMounts: true},
		} {
			opts.Seed = *seed + i
			opts.ExtraPeers = 97
			r := Run(opts)
			if len(r.Faults) > 0 || r.Commits == 0 {
				t.Fatalf("%+v: %d changes, %v", opts, r.Commits, r.Faults)
			}
			t.Logf("seed %d: %d calls, %d changes, %d leaders, %d leases lost", opts.Seed, r.Calls, r.Commits, r.Terms,
				r.LostLeases)
		}
	}
}
