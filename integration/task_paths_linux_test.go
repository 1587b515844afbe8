package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestTaskPathsExposeOnlySafePathsReadOnly(t *testing.T) {
	dir, err := os.MkdirTemp("/var/tmp", "dfs-test-") // a task has its own /tmp
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	_, ann, _ := startTaskGroup(t)
	p := ann.peer
	root := ann
	root.id = 0

	harness.Shell(t, dir, `mkdir -p v1 closed/in big/disk; echo shown | tee v1/f rc other closed/in/f big/f
chmod -R a+rwX .; chmod 700 closed; ln -s v1 conda; ln -s `+p.Data+" data")
	runPrefix := "D=" + dir + "; dfsctl run --confidential -- " // on this peer
	ann.run(runPrefix+"cat $D/conda/f", 1, "config set task-paths")
	root.run(`dfsctl run --network -- python3 -c 'from socket import *; create_server("/s", family=AF_UNIX)'`, 1,
		"with --network, the sandbox refuses unix sockets")

	for _, path := range []string{"/", "/etc", "/var/lib/", "/etc/dfs/x", "/proc/1", "/tmp", "opt", dir + "/data",
		p.Data + "/tasks", filepath.Dir(p.Data), p.Path("ann")} {
		if out, code := p.Dfsd("config", "set", "task-paths", path); code == 0 || !strings.Contains(out, "task-paths") {
			t.Errorf("%s: exit code %d: %s", path, code, out)
		}
	}

	out, code := p.Dfsd("config", "set", "task-paths",
		strings.ReplaceAll("D/conda,D/rc,D/closed/in,D/none,D/big,/bin/sh", "D", dir))
	if code != 0 || !strings.Contains(out, "none does not exist") {
		t.Fatal(code, out)
	}
	waitUntil(t, "the control plane is back", func() bool {
		return strings.Contains(ann.run(runPrefix+"cat $D/rc || true", 0, ""), "shown\n")
	})

	ann.run(runPrefix+"cat $D/conda/f $D/v1/f $D/big/f", 0, "shown\nshown\nshown\n")
	ann.run(runPrefix+"touch $D/conda/new", 1, "Read-only")
	ann.run(runPrefix+"cat $D/other", 1, "No such file")
	ann.run(runPrefix+"cat $D/closed/in/f", 1, "No such file")
	root.run(runPrefix+"cat $D/conda/f", 1, "No such file")

	// Paths that come to overlap dfs's data are left out, and the peer still starts.
	if out, code := p.Ctl("disk", "add", dir+"/big/disk:100M"); code != 0 {
		t.Fatal(out)
	}
	harness.Shell(t, dir, "ln -sfn /etc conda")
	ann.run(runPrefix+"cat $D/big/f", 1, "No such file")
	ann.run(runPrefix+"cat $D/conda/passwd", 1, "No such file")
	ann.run(runPrefix+"cat $D/rc", 0, "shown")
	p.Reload()
}
