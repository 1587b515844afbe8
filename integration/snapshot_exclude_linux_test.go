package integration

import (
	"os"
	"strings"
	"testing"

	"dfs/cluster/admin"
	"dfs/integration/harness"
)

// awaitScheduledSnapshot lets a schedule take the first snapshot of a directory, and returns its name.
func awaitScheduledSnapshot(t *testing.T, p *harness.Peer, dir string) string {
	t.Helper()
	ctlOK(t, p, "snapshot", "schedule", p.Path(dir), "monthly=2")
	var list admin.Snapshots
	waitUntil(t, "the schedule takes a snapshot", func() bool {
		p.CtlJSON(&list, "snapshot", "list", p.Path(dir))
		return len(list.Snapshots) > 0
	})
	return list.Snapshots[0].Name
}

func checkExcludedDirectories(t *testing.T, c *harness.Cluster) {
	p, q := c.Peer(1), c.Peer(2)
	house, camera := q.Path("house"), q.Path("house", "yard", "camera")
	must(t, os.MkdirAll(camera+"/day", 0o755))
	wantOutput := func(script, want string) {
		t.Helper()
		if got := strings.Join(strings.Fields(harness.Shell(t, p.Path("house"), script)), " "); got != want {
			t.Fatalf("%s gives %q, want %q", script, got, want)
		}
	}

	wantOutput("mkdir docs; echo old | tee docs/f yard/plan > yard/camera/clip; ln yard/camera/clip best", "")
	wantSnapshotCmd(t, q, 0, camera+" is left out", "exclude", camera+"/")
	wantSnapshotCmd(t, q, 0, "still left out, because it lies in "+camera, "include", camera+"/day")
	wantSnapshotCmd(t, q, 2, "schedule DIR off", "exclude", q.Mount)

	name := awaitScheduledSnapshot(t, q, "house")
	takeSnapshot(t, q, "house", "whole")
	wantOutput("echo new | tee docs/f yard/plan > yard/camera/clip", "")
	wantOutput("cd .snapshots/"+name+"; ls yard; cat best ../whole/yard/camera/clip", "plan old old")

	if out, _ := q.Ctl("status"); !strings.Contains(out, "leave out "+camera) {
		t.Errorf("the status:\n%s", out)
	}
	wantSnapshotCmd(t, q, 0, house+" without yard/camera", "list", house)
	wantSnapshotCmd(t, q, 0, camera+" is left out", "list", camera+"/clip")
	wantSnapshotCmd(t, q, 0, camera+" is left out", "schedule", house)
	wantSnapshotCmd(t, q, 0, "excluded    yard/camera/", "diff", house, name)
	wantSnapshotCmd(t, q, 0, "monthly=2 of "+house+" still applies", "schedule", house+"/docs", "off")
	if out := ctlOK(t, q, "snapshot", "schedule", camera+"/day", "off"); strings.Contains(out, "still applies") {
		t.Errorf("below an excluded directory:\n%s", out)
	}
	wantSnapshotCmd(t, q, 3, "leaves out", "restore", camera+"/clip", name)

	// Restores follow the record of the snapshot, not the present setting.
	wantSnapshotCmd(t, q, 0, "is included in the next", "include", camera)
	wantSnapshotCmd(t, q, 0, camera+" stays as it is", "restore", house, name)
	wantOutput("cat docs/f yard/plan yard/camera/clip", "old old new")

	wantOutput("mkdir shed; mv yard/camera shed/moved; mkdir yard/camera; echo other > yard/camera/clip", "")
	wantSnapshotCmd(t, q, 0, house+"/shed stays as it is", "restore", house, name)
	wantOutput("cat shed/moved/clip yard/camera/clip", "new other")

	wantOutput("rm -r docs; mv shed/moved docs", "")
	for _, path := range []string{house, house + "/docs", house + "/docs/f"} {
		wantSnapshotCmd(t, q, 7, "nothing has changed", "restore", path, name)
	}
	wantSnapshotCmd(t, q, 0, "restored", "restore", house+"/docs", name, "--to", house+"/copy")
	wantOutput("ls -A; cat docs/clip copy/f", "best copy docs shed yard new old")
	ctlOK(t, q, "snapshot", "schedule", house, "off")
}

func TestExcludedPathsStayHiddenFromOtherUsers(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	p := harness.Start(t, 1, harness.Options{}).Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	harness.Shell(t, p.Mount, "install -d -o 3000 ann; install -d -m 700 -o 3001 ann/bobs ann/bobs/secret")
	ctlOK(t, p, "snapshot", "exclude", p.Path("ann", "bobs", "secret"))
	name := awaitScheduledSnapshot(t, p, "ann")
	for _, command := range []string{"status", "snapshot list ann", "snapshot restore ann " + name} {
		ann.run("dfsctl "+command+" --json | grep -F bobs/...", 0, "")
		ann.run("dfsctl "+command+" --json | grep secret", 1, "")
	}
	harness.Shell(t, p.Mount, "test -d ann/bobs/secret")
}
