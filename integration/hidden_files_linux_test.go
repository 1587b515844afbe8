package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

// A job writes below the mount point while the peer is stopped.
func TestStrayFilesAreHiddenOnlyAtTheUsualMountPoint(t *testing.T) {
	harness.Parallel(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	p.Terminate()

	must(t, os.WriteFile(p.Path("stray"), []byte("local"), 0o644))
	p.Restart()
	waitUntil(t, "an event names the file", func() bool {
		out, _ := p.Ctl("events")
		return strings.Contains(out, "files hidden") && strings.Contains(out, `"stray"`)
	})

	checkStatus := func() {
		t.Helper()
		if out, _ := p.Ctl("status"); !strings.Contains(out, `"stray"`) {
			t.Errorf("status does not name the file: %s", out)
		}
	}

	checkStatus()
	p.Kill()
	p.Restart()
	checkStatus()
	p.Terminate()

	// A changed setting looks like the usual one.
	otherDir := t.TempDir()
	harness.Shell(t, p.Data, `touch "$1/letter"; sed -i "s|$0|$1|" flags.json`, p.Mount, otherDir)
	if out, code := p.Dfsd("up"); code != 7 || !strings.Contains(out, `"letter"`) {
		t.Errorf("at a new mount point: %d %s", code, out)
	}

	harness.Shell(t, p.Data, `sed -i "s|$1|$0|" flags.json`, p.Mount, otherDir)

	harness.Shell(t, filepath.Dir(p.Mount), `mv "$0" saved && grep local saved/stray`, p.Mount)
	p.Restart()
	if reason := p.Status().Cluster.Reason; strings.Contains(reason, "hides files") {
		t.Error(reason)
	}
}

func TestStrayFilesAreNotNamedToOrdinaryUsers(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	p.Terminate()
	must(t, os.WriteFile(p.Path("diary"), []byte("local"), 0o644))
	must(t, os.Chmod(p.Mount, 0o700))

	p.Restart()
	waitUntil(t, "an event names the file", func() bool {
		out, _ := p.Ctl("events")
		return strings.Contains(out, "diary")
	})

	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	bob.run("dfsctl status | grep hides", 0, "hides files")
	for _, command := range []string{"status", "status --json", "events", "events --json"} {
		bob.run("dfsctl "+command+" 2>&1 | grep diary", 1, "")
	}
}
