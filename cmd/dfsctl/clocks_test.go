package main

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/cluster/admin/admintest"
)

// withoutHistory is a peer on which no restore finds anything.
type withoutHistory struct{ *admintest.Fake }

func (withoutHistory) RestoreVersions(_ context.Context, ask admin.VersionAsk) (admin.VersionsRestored, error) {
	return admin.VersionsRestored{Path: ask.Path, Directory: true, DryRun: ask.DryRun, Unchanged: 1}, nil
}

func (withoutHistory) Sources(context.Context, admin.VersionAsk) (admin.Sources, error) {
	return admin.Sources{Missing: true}, nil
}

func TestStatusAndRestoreNameAWrongClock(t *testing.T) {
	b := serveAs(t, func(f *admintest.Fake) admin.ManagedPeer { return withoutHistory{f} })
	for _, args := range [][]string{
		{"status", "--data", b.data},
		{"restore", b.mnt, "--at", "10 minutes ago"},
		{"restore", b.mnt, "--at", "10 minutes ago", "--json"},
		{"restore", filepath.Join(b.mnt, "removed")},
	} {
		b.fake.Change(func(s *admin.Status) { s.Cluster.ClockProblem = "" })
		usualCode, out, errs := b.ctl(t, args...)
		if strings.Contains(out+errs, "changes get the time") {
			t.Errorf("%q, with equal clocks: %s%s", args, out, errs)
		}

		const problem = "the clock of desk is 2h0m0s behind that of server"
		b.fake.Change(func(s *admin.Status) { s.Cluster.ClockProblem = problem })
		code, out, errs := b.ctl(t, args...)
		shown := errs
		if args[0] == "status" {
			shown = out
		}
		if code != usualCode || !strings.Contains(shown, "note: "+problem) {
			t.Errorf("%q: exit code %d, usually %d: %s%s", args, code, usualCode, out, errs)
		}
	}
}
