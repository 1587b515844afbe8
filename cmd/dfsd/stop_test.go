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
	for _, c := range []*cobra.Command{stopCommand(), reloadCommand(), leaveCommand()} {
		c.SetArgs([]string{"--data", filepath.Join(t.TempDir(), "typo")})
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if err := c.ExecuteContext(t.Context()); fault.NextStep(err) != findPeersHint {
			t.Errorf("%s: %v; next: %s", c.Name(), err, fault.NextStep(err))
		}
	}
}

func TestStopReportsUnsentChanges(t *testing.T) {
	data := t.TempDir()
	if err := printStopOutcome(io.Discard, data); err != nil {
		t.Errorf("a released daemon leaves no report: %v", err)
	}

	for _, c := range []struct {
		report         peerdir.UnsentAtShutdownReport
		says           string
		fails, refuses bool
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
		refusal := refuseUnsent(data)
		if (err != nil) != c.fails || (refusal != nil) != c.refuses || !strings.Contains(out.String(), c.says) {
			t.Errorf("%+v: stop says %q and %v; leave says %v", c.report, &out, err, refusal)
		}
	}
}
