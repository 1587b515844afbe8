package main

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"

	"dfs/net/fault"
)

func TestAMistypedDirectoryIsNotToBeStarted(t *testing.T) {
	for _, c := range []*cobra.Command{stopCommand(), reloadCommand(), leaveCommand()} {
		c.SetArgs([]string{"--data", filepath.Join(t.TempDir(), "typo")})
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if err := c.ExecuteContext(t.Context()); fault.NextStep(err) != findPeers {
			t.Errorf("%s: %v; next: %s", c.Name(), err, fault.NextStep(err))
		}
	}
}
