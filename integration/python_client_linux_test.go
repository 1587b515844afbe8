package integration

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/sched/control"
)

func TestPythonClientTakesCommandsWithFlags(t *testing.T) {
	harness.Parallel(t)
	harness.NeedProgram(t, "python3", "python3")
	peer := harness.Start(t, 1, harness.Options{}).Peer(1)
	host, port, _ := net.SplitHostPort(peer.PlaneAddress())
	script, err := filepath.Abs("../sched/client/dfs.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	prelude := `client() { python3 "$0" --host ` + host + ` --port ` + port + ` "$@"; }; `

	for _, tc := range []struct {
		line string
		code int
		want string
	}{
		{`client cpu --program 'print("hello")'`, 0, "hello\n"},
		{`client cpu --program 'def f(a, b): return a * b' --function f --args '[6, 7]'`, 0, "42\n"},
		{`client cpu --program 'def main(a, b): return a * b' --args ab 2`, 0, "abab\n"},
		{`echo 'def f(a): return a[1]' >f.py; client cpu f.py f '[6, 7]'`, 0, "7\n"},
		{`client cpu --program 'raise SystemExit(3)' --priority 5 --retries 1`, 3, ""},
		{`client history --limit 1 | grep -c '"attempt"'`, 0, "1\n"},
		{`client history --limit 1`, 0, `"attempt": 2`},
		{`client cpu --confidential --program 'print(7)'; ` + harness.Program("dfsctl") + ` task history --json`,
			0, `"confidential":true`},
		{`client set-mem --key color --value red; client get-mem --key color`, 0, `"red"`},
		{`client set-mem color ''; client get-mem color`, 0, `""`},
		{`client put-file --filename a.py --filepath f.py; client get-file --filename a.py --save b.py; cmp f.py b.py`,
			0, ""},
		{`client get-file --filename a.py`, 0, "return a[1]"},
		{`client status`, 0, `"health"`},

		{`client cpu`, 2, "either a FILE or --program"},
		{`client cpu f.py --program x`, 2, "either a FILE or --program"},
		{`client cpu f.py --args '[5'`, 2, "no JSON array"},
		{`client set-mem --key color`, 2, "--value once"},
		{`client get-mem a --key b`, 2, "--key once"},
	} {
		cmd := exec.Command("sh", "-ec", prelude+tc.line, script)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "DFS_DATA="+peer.Data, "DFS_PLANE=the flags overrule this")
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != tc.code || !strings.Contains(string(out), tc.want) {
			t.Errorf("%s: exit code %d and %q, want %d and %q", tc.line, code, out, tc.code, tc.want)
		}
	}

	var history control.Tasks
	peer.CtlJSON(&history, "task", "history", "--state", "failed")
	if len(history.Tasks) != 1 || history.Tasks[0].Priority != 5 {
		t.Errorf("failed tasks: %+v, want one with priority 5", history.Tasks)
	}
}
