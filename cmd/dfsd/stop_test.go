package main

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"dfs/cmd/internal/host/peerdir"
	"dfs/net/fault"
)

func TestMistypedDataDirGetsHintToFindPeers(t *testing.T) {
	for _, cmd := range []*cobra.Command{stopCommand(), reloadCommand(), leaveCommand()} {
		cmd.SetArgs([]string{"--data", filepath.Join(t.TempDir(), "typo")})
		cmd.SetOut(io.Discard)
		cmd.SetErr(io.Discard)
		if err := cmd.ExecuteContext(t.Context()); fault.NextStep(err) != findPeersHint {
			t.Errorf("%s: %v; next: %s", cmd.Name(), err, fault.NextStep(err))
		}
	}
}

func TestStopReportsUnsentChanges(t *testing.T) {
	data := t.TempDir()
	if err := printStopOutcome(io.Discard, data); err != nil {
		t.Errorf("a released daemon leaves no report: %v", err)
	}

	for _, c := range []struct {
		report                  peerdir.UnsentAtShutdownReport
		wantText                string
		stopFails, leaveRefuses bool
	}{
		{peerdir.UnsentAtShutdownReport{Sealed: true, Bytes: 123, Changes: 2}, "123 B", false, true},
		{peerdir.UnsentAtShutdownReport{Bytes: 123, Changes: 2}, "", true, true},
		{peerdir.UnsentAtShutdownReport{Sealed: true, Lost: 1}, "", true, false},
		{peerdir.UnsentAtShutdownReport{Sealed: true}, "", false, false},
		{peerdir.UnsentAtShutdownReport{}, "", true, false},
	} {
		if err := c.report.Save(data); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := printStopOutcome(&out, data)
		leaveErr := refuseUnsent(data)
		if (err != nil) != c.stopFails || (leaveErr != nil) != c.leaveRefuses ||
			!strings.Contains(out.String(), c.wantText) {
			t.Errorf("%+v: stop says %q and %v; leave says %v", c.report, &out, err, leaveErr)
		}
	}
}
