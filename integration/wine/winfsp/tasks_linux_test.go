package winfsp

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
	"dfs/integration/wine"
)

// The stand-in makes no drive that programs can open. So once it has mounted, X: leads to the Linux peer's mount.
func TestTasksUseTheDrive(t *testing.T) {
	wine.Program(t, "dfsd") // build before the cluster runs
	linux := harness.Start(t, 1, harness.Options{Copies: 1}).Peer(1)
	windows := wine.NewPeer(t, "windows")
	winFsp := newFakeWinFsp(t, windows)
	windows.Env = append(windows.Env, "DFS_DATA="+wine.Path(windows.Data))
	windows.Join(linux.Token(), "--mount", "X:", "--weaker-sandbox")

	driveLink := filepath.Join(wine.Machine.Dir, "dosdevices", "x:")
	winFsp.must(os.Symlink(linux.Mount, driveLink))
	defer os.Remove(driveLink)
	// A drained peer takes no tasks.
	windows.Must("peer", "drain", linux.Name(), "--wait", "--timeout", wine.WaitTimeout.String())

	winFsp.must(os.Mkdir(linux.Path("work"), 0o777))
	winFsp.must(os.WriteFile(linux.Path("work/in"), []byte("from Linux"), 0o644))
	script := filepath.Join(t.TempDir(), "read.star")
	winFsp.must(os.WriteFile(script, []byte("def main():\n    return files.read('in')\n"), 0o644))

	runTask := func(args ...string) string {
		t.Helper()
		cmd := windows.Command("dfsctl", append([]string{"run"}, args...)...)
		cmd.Dir = linux.Path("work") // Wine calls it X:\work
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("dfsctl.exe run %v: %v: %s", args, err, out)
		}
		return string(out)
	}

	if out := runTask("--function", "main", wine.Path(script)); !strings.Contains(out, "from Linux") {
		t.Errorf("the script printed %q", out)
	}
	runTask("--out", "result", "--", "cmd", "/c", `copy in %DFS_OUT%\copied`)
	if got, err := os.ReadFile(linux.Path("work/result/copied")); string(got) != "from Linux" {
		t.Errorf("the command wrote %q: %v", got, err)
	}
}
