package integration

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestDevGoesOnWithoutRemovedPeerAndReplacesIt(t *testing.T) {
	harness.Parallel(t)
	for _, removed := range []string{"1", "2"} {
		t.Run("peer "+removed, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "run")
			startDev := func() (stop func() string) {
				return runUntil(t, exec.Command(harness.Program("dfsd"), "dev", "--dir", dir, "--no-mount"), "Ctrl-C")
			}
			stop := startDev()
			harness.Shell(t, dir, `"$0"/dfsd stop --data $1/data
				until "$0"/dfsctl peer remove peer-$1 --data 3/data; do [ $((tries += 1)) -lt 60 ]; sleep 1; done`,
				harness.Program(""), removed)
			stop()

			out := startDev()()

			_, advice, _ := strings.Cut(out, "peer "+removed+" is no longer a member of the drive; ")
			if advice == "" || !strings.Contains(out, ": 2 peers, ") || strings.Contains(out, "clock") {
				t.Fatalf("got\n%s\nwant a drive of two peers, and advice", out)
			}

			if strings.Contains(out, " up --data "+filepath.Join(dir, removed, "data")) {
				t.Errorf("got\n%s\nwant no advice to start the removed peer", out)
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

func TestDevDoesNotAdviseStartingPeerThatIsRemovedWhileItRuns(t *testing.T) {
	harness.Parallel(t)
	dir := filepath.Join(t.TempDir(), "run")
	dev := exec.Command(harness.Program("dfsd"), "dev", "--dir", dir, "--no-mount")
	stop := runUntil(t, dev, "Ctrl-C")
	out := dev.Stdout.(*outputWatcher)
	announcement := out.String()

	harness.Shell(t, dir, `"$0"/dfsctl peer remove peer-3 --yes --data 1/data; "$0"/dfsd stop --data 3/data`,
		harness.Program(""))
	eventually(t, "dev reports the end of peer 3", func() error {
		if news := strings.TrimPrefix(out.String(), announcement); !strings.Contains(news, "peer 3 ") {
			return fmt.Errorf("it has printed %q", news)
		}
		return nil
	})

	got := stop()
	if !strings.Contains(got, "peer 3 is no longer a member") || strings.Contains(got, "start it again") {
		t.Errorf("got\n%s\nwant advice to replace peer 3, and none to start it", got)
	}
}
