package integration

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestDevGoesOnWithoutRemovedPeerAndReplacesIt(t *testing.T) {
	harness.Parallel(t)
	for _, removed := range []string{"1", "3"} {
		t.Run("peer "+removed, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "run")
			startDev := func() (stop func() string) {
				return runUntil(t, exec.Command(harness.Program("dfsd"), "dev", "--dir", dir, "--no-mount"), "Ctrl-C")
			}
			stop := startDev()
			harness.Shell(t, dir, `"$0"/dfsd stop --data $1/data
				until "$0"/dfsctl peer remove peer-$1 --data 2/data; do [ $((tries += 1)) -lt 60 ]; sleep 1; done`,
				harness.Program(""), removed)
			stop()

			out := startDev()()

			_, advice, _ := strings.Cut(out, "peer "+removed+" is no longer a member of the drive; ")
			if advice == "" || !strings.Contains(out, ": 2 peers, ") || strings.Contains(out, "clock") {
				t.Fatalf("got\n%s\nwant a drive of two peers, and advice", out)
			}

			advice, _, _ = strings.Cut(advice, "\n")
			_, command, _ := strings.Cut(advice, ": ")
			harness.Shell(t, ".", command)

			if out := startDev()(); !strings.Contains(out, ": 3 peers, ") {
				t.Errorf("after the advice got\n%s\nwant three peers", out)
			}
		})
	}
}
