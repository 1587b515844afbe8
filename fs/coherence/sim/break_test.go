package sim

import (
	"testing"

	"dfs/net/testenv"
)

// brokenRuleCases are the rules that can be switched off, and the histories in which that shows. Some show only once in
// 150 to 500 histories. For these the search begins near a known seed.
var brokenRuleCases = []struct {
	rule  BrokenRule
	opts  Options
	seeds int
	first uint64 // seed; 0: 1
}{
	{ReadApplied, Options{}, 50, 0},
	{KeepListings, Options{Listings: true}, 20, 0},
	{KeepSpoiled, Options{Listings: true}, 20, 0},
	{ClaimLate, Options{Listings: true}, 50, 0},
	{CacheOld, Options{}, 20, 0},
	{NoWait, Options{}, 20, 0},
	{ExpireAlways, Options{}, 100, 0},
	{AcknowledgeAtOnce, Options{}, 20, 0},
	{NoReleaseWait, Options{}, 10, 0},
	{KeepAttrs, Options{}, 50, 0},
	{OverlayLong, Options{}, 100, 0},
	{NeverAgain, Options{Explicit: true}, 100, 0},
	{ForgetParents, Options{Machine: true}, 20, 0},
	{CountLate, Options{}, 100, 0},
	{LookAhead, Options{}, 100, 0},
	{AnswerRefusals, Options{}, 100, 0},
	{NoHold, Options{}, 20, 0},
	{KeepOwn, Options{Appends: true}, 50, 0},
	{BlindAppend, Options{Appends: true}, 20, 0},
	{WaitForLocks, Options{}, 100, 0},
	{LongValidity, Options{Rough: true}, 100, 0},
	{IgnoreLease, Options{Rough: true}, 100, 0},
	{NoHoldOff, Options{Rough: true}, 100, 0},
	{ShortHoldOff, Options{Rough: true, Long: true}, 100, 0},
	{RestWithPages, Options{Rests: true, Explicit: true}, 100, 0},
	{RestDespiteUse, Options{Rests: true, Guard: true}, 100, 0},
	{ShowPrepared, Options{Prepare: true}, 20, 0},
	{HideMoves, Options{}, 60, 130},
	{OutlastLease, Options{Rough: true, Straddle: true}, 60, 0},
	{CacheContended, Options{OldKernel: true}, 50, 0},
}

// TestSimNoticesBrokenRules switches off one rule at a time, and expects a broken promise within a few histories.
func TestSimNoticesBrokenRules(t *testing.T) {
	testenv.NeedAll(t, "tests the simulator itself")
	for _, b := range brokenRuleCases {
		t.Run(string(b.rule), func(t *testing.T) {
			t.Parallel()
			for i := range b.seeds {
				opts := b.opts
				opts.Break = b.rule
				opts.Seed = max(b.first, 1) + uint64(i)
				if r := Run(opts); len(r.Faults) > 0 {
					t.Logf("seed %d: %s", opts.Seed, r.Faults[0])
					return
				}
			}
			t.Errorf("%d histories kept every promise", b.seeds)
		})
	}
}
