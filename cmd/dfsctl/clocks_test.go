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
type peerWithoutHistory struct {
	*admintest.Fake
	admin.VersionHandler // nil: only the methods below are called
}

func (peerWithoutHistory) RestoreVersions(_ context.Context, req admin.VersionAsk) (admin.VersionsRestored, error) {
	return admin.VersionsRestored{Path: req.Path, Directory: true, DryRun: req.DryRun, Unchanged: 1}, nil
}

func (peerWithoutHistory) Sources(context.Context, admin.VersionAsk) (admin.Sources, error) {
	return admin.Sources{Missing: true}, nil
}

func TestStatusAndRestoreNameAWrongClock(t *testing.T) {
	p := startCustomFakePeer(t, func(f *admintest.Fake) admin.ManagedPeer { return peerWithoutHistory{Fake: f} })
	for _, args := range [][]string{
		{"status", "--data", p.data},
		{"restore", p.mnt, "--at", "10 minutes ago"},
		{"restore", p.mnt, "--at", "10 minutes ago", "--json"},
		{"restore", filepath.Join(p.mnt, "removed")},
	} {
		p.fake.ChangeStatus(func(s *admin.Status) { s.Cluster.ClockProblem = "" })
		usualCode, out, stderr := p.runCtl(t, args...)
		if strings.Contains(out+stderr, "changes get the time") {
			t.Errorf("%q, with equal clocks: %s%s", args, out, stderr)
		}

		const problem = "the clock of desk is 2h0m0s behind that of server"
		p.fake.ChangeStatus(func(s *admin.Status) { s.Cluster.ClockProblem = problem })
		code, out, stderr := p.runCtl(t, args...)
		noteStream := stderr
		if args[0] == "status" {
			noteStream = out
		}
		if code != usualCode || !strings.Contains(noteStream, "note: "+problem) {
			t.Errorf("%q: exit code %d, usually %d: %s%s", args, code, usualCode, out, stderr)
		}
	}
}
