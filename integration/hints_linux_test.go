package integration

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// A newcomer types commands of other tools, and then the line that dfsctl advises.
func TestFirstHintsWorkAsPrinted(t *testing.T) {
	harness.Parallel(t)
	for name, hasMount := range map[string]bool{"with a mount": true, "without a mount": false} {
		t.Run(name, func(t *testing.T) {
			flags := []string{"--weaker-sandbox", "--no-mount=" + strconv.FormatBool(!hasMount)}
			peer := harness.Start(t, 1, harness.Options{Args: flags}).Peer(1)
			ctlClient{peer, t}.dialPlane()
			dir := t.TempDir()

			runShell := func(line string) (string, error) {
				cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
				cmd.Dir = dir
				cmd.Env = []string{"HOME=" + dir, "DFS_DATA=" + peer.Data,
					"PATH=" + harness.Program("") + ":/usr/bin:/bin"}
				out, err := cmd.CombinedOutput()
				return string(out), err
			}
			file := "/my note"
			if hasMount {
				file = peer.Path("my note")
			}
			harness.Shell(t, dir, "echo hello >source")

			for _, step := range []struct{ args, followUp, want string }{
				{"put source '" + file + "'", "true", "stored /my note"},
				{"ls", "true", "my note"},
				{"cat '" + file + "'", "true", "hello\n"},
				{"get '" + file + "'", "cat 'my note'", "hello\n"},
				{"rm '" + file + "'", "dfsctl file ls /", "/ is empty"},
				{"sim banker", "true", "safe"},
				{"run 'echo $((6 * 7)) apples'", "true", "42 apples\n"},
			} {
				refusal, err := runShell("dfsctl " + step.args)
				_, hint, _ := strings.Cut(strings.TrimSpace(refusal), "\nnext: ")
				if err == nil || !strings.HasPrefix(hint, "dfsctl ") || strings.Contains(refusal, "dfsctl: dfsctl") {
					t.Fatalf("dfsctl %s: %v: %s", step.args, err, refusal)
				}

				out, err := runShell(hint + " && " + step.followUp)

				if err != nil || !strings.Contains(out, step.want) {
					t.Errorf("dfsctl %s advises %s: %v: %s", step.args, hint, err, out)
				}
			}
		})
	}
}
