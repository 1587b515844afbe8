package main

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
)

// peerWithoutHistory is a peer on which no restore finds anything.
type peerWithoutHistory struct{ *admintest.Fake }

func (peerWithoutHistory) RestoreVersions(_ context.Context, ask admin.VersionAsk) (admin.VersionsRestored, error) {
	return admin.VersionsRestored{Path: ask.Path, Directory: true, DryRun: ask.DryRun, Unchanged: 1}, nil
}

func (peerWithoutHistory) Sources(context.Context, admin.VersionAsk) (admin.Sources, error) {
	return admin.Sources{Missing: true}, nil
}

func TestStatusAndRestoreNameAWrongClock(t *testing.T) {
	p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer { return peerWithoutHistory{f} })
	for _, args := range [][]string{
		{"status", "--data", p.data},
		{"restore", p.mnt, "--at", "10 minutes ago"},
		{"restore", p.mnt, "--at", "10 minutes ago", "--json"},
		{"restore", filepath.Join(p.mnt, "removed")},
	} {
		p.fake.Change(func(s *admin.Status) { s.Cluster.ClockProblem = "" })
		usualCode, out, errs := p.runCtl(t, args...)
		if strings.Contains(out+errs, "changes get the time") {
			t.Errorf("%q, with equal clocks: %s%s", args, out, errs)
		}

		const problem = "the clock of desk is 2h0m0s behind that of server"
		p.fake.Change(func(s *admin.Status) { s.Cluster.ClockProblem = problem })
		code, out, errs := p.runCtl(t, args...)
		shown := errs
		if args[0] == "status" {
			shown = out
		}
		if code != usualCode || !strings.Contains(shown, "note: "+problem) {
			t.Errorf("%q: exit code %d, usually %d: %s%s", args, code, usualCode, out, errs)
		}
	}
}
