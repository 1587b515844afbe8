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
	{KeepStaleListing, Options{Listings: true}, 20, 0},
	{ClaimLate, Options{Listings: true}, 50, 0},
	{CacheOld, Options{}, 20, 0},
	{NoWait, Options{}, 20, 0},
	{ExpireAlways, Options{}, 100, 0},
	{AcknowledgeAtOnce, Options{}, 20, 0},
	{NoReleaseWait, Options{}, 10, 0},
	{KeepAttrs, Options{}, 50, 0},
	{OverlayLong, Options{}, 100, 0},
	{KeepOldPages, Options{NoAutoInval: true}, 100, 0},
	{ForgetParents, Options{RealMachine: true}, 20, 0},
	{CountLate, Options{}, 100, 0},
	{LookAhead, Options{}, 100, 0},
	{AnswerRefusals, Options{}, 100, 0},
	{NoHold, Options{}, 20, 0},
	{KeepOwnPages, Options{Appends: true}, 50, 0},
	{BlindAppend, Options{Appends: true}, 20, 0},
	{WaitForLocks, Options{}, 100, 0},
	{LongValidity, Options{InjectFaults: true}, 100, 0},
	{IgnoreLease, Options{InjectFaults: true}, 100, 0},
	{NoHoldOff, Options{InjectFaults: true}, 100, 0},
	{ShortHoldOff, Options{InjectFaults: true, VaryLeases: true}, 100, 0},
	{RestWithPages, Options{IdleMounts: true, NoAutoInval: true}, 100, 0},
	{RestDespiteUse, Options{IdleMounts: true, Guard: true}, 100, 0},
	{KeepChangedPages, Options{ClosedFiles: true, IdleMounts: true}, 100, 0},
	{TrustFirstOpen, Options{ClosedFiles: true, IdleMounts: true}, 200, 0},
	{KeepOpenPages, Options{ClosedFiles: true, IdleMounts: true, NoAutoInval: true}, 200, 0},
	{KeepChangedNames, Options{ClosedFiles: true, OldFiles: true, Guard: true, InjectFaults: true}, 300, 0},
	{KeepOverSnapshot, Options{ClosedFiles: true, OldFiles: true, Guard: true, InjectFaults: true}, 200, 0},
	{ShowPrepared, Options{Prepare: true}, 20, 0},
	{HideMoves, Options{}, 60, 130},
	{OutlastLease, Options{InjectFaults: true, SnapshotInListing: true}, 60, 0},
	{CacheContended, Options{OldKernel: true}, 50, 0},
}

// TestSimNoticesBrokenRules switches off one rule at a time, and expects a broken promise within a few histories.
func TestSimNoticesBrokenRules(t *testing.T) {
	testenv.NeedAll(t, "tests the simulator itself")
	for _, tc := range brokenRuleCases {
		t.Run(string(tc.rule), func(t *testing.T) {
			t.Parallel()
			for i := range tc.seeds {
				opts := tc.opts
				opts.Break = tc.rule
				opts.Seed = max(tc.first, 1) + uint64(i)
				if r := Run(opts); len(r.Faults) > 0 {
					t.Logf("seed %d: %s", opts.Seed, r.Faults[0])
					return
				}
			}
			t.Errorf("%d histories kept every promise", tc.seeds)
		})
	}
}
