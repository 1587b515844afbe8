package integration

import (
	"fmt"
	"strings"
	"testing"

	"dfs/integration/harness"
)

func TestUsersCannotSetLayoutsBeyondClusterSize(t *testing.T) {
	harness.Parallel(t)
	python := harness.NeedProgram(t, "/usr/bin/python3", "python3")
	setAttribute := func(dir, layout string) string {
		return fmt.Sprintf(`%s -c 'import os; os.setxattr("%s", "user.dfs.layout", b"%s")'`, python, dir, layout)
	}
	programs := installForAllUsers(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--plane", "off", "--repair-after", "1s"}})
	p := c.Peer(1)
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -o 3000 ann given; `+setAttribute("given", "copies=6"))

	c.Peer(3).Kill()
	waitUntil(t, "the copies of peer 3 no longer count", func() bool {
		return p.CountInLog("offline for a long time")+c.Peer(2).CountInLog("offline for a long time") > 0
	})
	for _, layout := range []string{"copies=4", "ec=2+2", "zones=2", "trash=off,copies=4"} {
		ann.run("dfsctl layout set ann "+layout, 4, "the members can provide only")
		ann.run(setAttribute("ann", layout), 1, "not permitted")
	}
	if out := ann.run("dfsctl layout get ann --json", 0, "copies=auto"); strings.Contains(out, "trash=off") {
		t.Errorf("a part of a refused layout was set: %s", out)
	}
	ann.run("dfsctl layout set ann copies=3; "+setAttribute("ann", "ec=2+1"), 0, "")

	ann.run("dfsctl layout set given unit=64K; "+setAttribute("given", "copies=5"), 0, "")
	ann.run("dfsctl layout set given copies=6", 4, "6 copies")
	ann.run("cp -a given ann/copy; dfsctl layout get ann/copy --json", 0, "ec=2+1")
	mustCtl(t, p, "layout", "set", p.Path("given"), "copies=6")
}

// Root has given Ann's folder three copies on two peers. Her data is in files, in the trash and in snapshots.
func TestStatusNamesCommandThatFitsUnmetLayouts(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{Args: []string{"--plane", "off"}})
	p := c.Peer(2)
	root := shellUser{t: t, programs: programs, peer: p}
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	root.run(`chmod 755 ../../..; install -d -m 700 -o 3000 ann; mkdir one; dfsctl layout set one copies=1
		dfsctl layout set ann copies=3,unit=512; dfsctl snapshot create . before`, 0, "")

	// checkAndFit checks who learns of the paths, and runs the command that the status names.
	checkAndFit := func(paths ...string) {
		t.Helper()
		for _, path := range paths {
			root.run("dfsctl status", 6, path)
			ann.run("dfsctl status", 6, path)
		}
		if out := bob.run("dfsctl status", 6, "add a peer") + bob.run("dfsctl status --json", 6, "unmet") +
			bob.run("dfsctl wait healthy --timeout 1s", 5, "add a peer"); strings.Contains(out, "secret") {
			t.Errorf("Bob learns a name:\n%s", out)
		}
		ann.run("dfsctl wait healthy --timeout 1s", 5, paths[0])
		if out, _ := p.Dfsd("doctor"); !strings.Contains(out, paths[0]) || !strings.Contains(out, "add a peer") {
			t.Errorf("the doctor says:\n%s", out)
		}

		_, command, _ := strings.Cut(root.run("dfsctl status", 6, ""), "lower these layouts: ")
		command, _, _ = strings.Cut(command, "\n")
		root.run(command, 4, "--yes")
		root.run(command+" --yes", 0, "no data asks for more")
		c.WaitHealthy()
	}

	// The large file has more extents than one op changes.
	ann.run(`cd ann; mkdir old; head -c 700000 /dev/urandom >secret; ln secret secret-link
		for f in old/secret secret-saved; do head -c 5000 secret >$f; done; sync secret* old/*
		head -c 5000 secret >new; mv new secret-saved; sync secret-saved; rm -r old`, 0, "")
	bob.run("dfsctl layout fit", 4, "sudo")
	checkAndFit("ann/secret", "ann/old/secret (in the trash)")
	root.run("dfsctl layout get one --json", 0, "copies=1,")
	root.run("dfsctl layout get ann --json", 0, "copies=2,policy=balanced,unit=512")
	ann.run("dfsctl trash restore ann/old; cmp -n 5000 ann/old/secret ann/secret", 0, "")

	// No present directory has the layout of this file, so only the command can change it.
	root.run(`install -d -m 700 -o 3000 ann/more; dfsctl layout set ann/more copies=3,trash=off`, 0, "")
	ann.run("head -c 5000 ann/secret >ann/more/secret; sync ann/more/secret", 0, "")
	root.run(`dfsctl snapshot create ann two; dfsctl snapshot create one other
		rm ann/more/secret; rmdir ann/more; dfsctl snapshot create . after`, 0, "")
	const snapshotPath = "ann/.snapshots/two/more/secret"
	waitUntil(t, "only a snapshot has the file", func() bool {
		unmet, err := p.Admin.UnmetLayouts(t.Context(), 0)
		return err == nil && len(unmet.Files) == 1 && unmet.Files[0].Path == "/"+snapshotPath
	})
	checkAndFit(snapshotPath)
	ann.run("cmp -n 5000 ann/secret "+snapshotPath, 0, "")
}

// A server stores nothing for a while, and its replacement has a token.
func TestLayoutFitAsksBeforeItGivesUpCopies(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 3, harness.Options{Args: []string{"--plane", "off"}})
	root := shellUser{t: t, programs: programs, peer: c.Peer(1)}
	root.run("dfsctl layout fit", 0, "no data asks for more")
	root.run("mkdir empty three; dfsctl layout set empty copies=4; dfsctl layout set three copies=3", 0, "")
	root.run("dfsctl layout fit", 4, "lowers 1 layout with 0 B")

	root.run("head -c 100000 /dev/urandom >three/file; sync three/file; dfsctl token create", 0, "")
	c.WaitHealthy()
	if out, code := c.Peer(3).Dfsd("config", "set", "no-store", "true"); code != 0 {
		t.Fatal(out)
	}
	waitUntil(t, "the command names the server's copies", func() bool {
		out, _ := c.Peer(1).Ctl("layout", "fit")
		return strings.Contains(out, "peer-3 has no-store, and will delete its copies")
	})
	root.run("dfsctl layout fit", 4, "machines can still join")
	root.run("dfsctl layout get three --json", 0, "copies=3")

	root.run("dfsctl layout fit --yes", 0, "lowered 3 layouts")
	c.WaitHealthy()
}
