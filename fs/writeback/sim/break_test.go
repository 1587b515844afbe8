package sim

import (
	"fmt"
	"testing"

	"dfs/net/testenv"
)

// The model notices each broken rule within a few seeds.
func TestSimNoticesBrokenRules(t *testing.T) {
	testenv.NeedAll(t, "tests the simulator itself")
	for _, c := range []struct {
		rule BrokenRule
		opts Options
	}{
		{ReleaseEarly, Options{}},
		{ReleaseEarly, Options{Shared: true}},
		{CommitWholePages, Options{Shared: true, Mapped: true}},
		{AckBeforeMerge, Options{Shared: true, Mapped: true}},
		{IgnoreCollisions, Options{Shared: true, Mapped: true}},
		{CopyAlways, Options{Shared: true, Mapped: true, LostLeases: true}},
		{ForgetUnseenWrites, Options{Shared: true, Mapped: true, Crashes: true, Steps: 2000}},
		{RepeatBlindly, Options{Shared: true, Mapped: true, Crashes: true, Steps: 2000}},
		{ForgetRecords, Options{Crashes: true}},
		{ForgetRevoke, Options{Crashes: true}},
		{SkipSync, Options{Blackouts: true}},
		{SkipSync, Options{Streams: true}},
		{NeverExpedite, Options{Streams: true}},
		{IgnoreOtherWrites, Options{Rivals: true}},
		{IgnoreTruncations, Options{Rivals: true}},
		{RaceAlways, Options{Rivals: true, Steps: 4000}},
		{CopyAlways, Options{Rivals: true}},
		{CopyAlways, Options{Raft: true, Shared: true, Crashes: true}},
		{KeepSessionExtents, Options{SessionEnds: true}},
		{AppendTwice, Options{Appends: true, Faults: true}},
		{ReleaseEarly, Options{Raft: true, Shared: true}},
		{AckEarly, Options{Raft: true, Shared: true}},
		{CloseEarly, Options{Raft: true, Shared: true}},
		{CloseEarly, Options{Raft: true}},
		{IgnoreLease, Options{Raft: true, Shared: true, Crashes: true}},
		{AppendTwice, Options{Raft: true, Appends: true, Faults: true}},
	} {
		t.Run(fmt.Sprintf("%s, shared %v, raft %v", c.rule, c.opts.Shared, c.opts.Raft), func(t *testing.T) {
			if !c.opts.Raft {
				t.Parallel()
			}
			for seed := range uint64(300) {
				opts := c.opts
				opts.Seed = seed
				opts.Break = c.rule
				if r := runSeeded(t, opts); r.Fault != "" {
					t.Logf("seed %d: %.200s", seed, r.Fault)
					return
				}
			}
			t.Error("nobody notices it")
		})
	}
}
