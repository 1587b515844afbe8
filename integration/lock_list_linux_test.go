package integration

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"dfs/integration/harness"
)

// Files of two people are locked on one machine, and listed on others.
func TestLockListHidesPathsFromUnauthorizedUsers(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{})
	holder, p := c.Peer(1), c.Peer(2)
	desktop := c.Add()
	mustCtl(t, p, "peer", "role", desktop.Name(), "user")
	ann := shellUser{t: t, programs: programs, peer: p, id: 3000}
	bob := shellUser{t: t, programs: programs, peer: p, id: 3001}
	harness.Shell(t, p.Mount, `chmod 755 ../../..; install -d -m 700 -o 3000 ann; install -d -m 700 -o 3001 bob
		touch ann/pay ann/gone bob/plan bob/given; chown 3000 ann/* bob/given; chown 3001 bob/plan`)

	for _, name := range []string{"ann/pay", "ann/gone", "bob/plan", "bob/given"} {
		f, err := os.Open(holder.Path(name))
		must(t, err)
		defer f.Close()
		must(t, unix.Flock(int(f.Fd()), unix.LOCK_EX))
	}
	must(t, os.Remove(p.Path("ann/gone")))

	rootList, _ := p.Ctl("lock", "list")
	for _, want := range []string{"4 locks held", "/ann/pay", "/bob/plan", "/bob/given", "inode "} {
		if !strings.Contains(rootList, want) {
			t.Errorf("root does not get %q:\n%s", want, rootList)
		}
	}

	if out, _ := desktop.Ctl("lock", "list"); !strings.Contains(out, "4 locks held") || strings.Contains(out, "/") {
		t.Errorf("root is nobody on this machine, and gets:\n%s", out)
	}

	ann.run("dfsctl lock list ann/pay", 0, "/ann/pay")
	bob.run("dfsctl lock list ann/pay", 4, "your own files")
	bob.run("dfsctl lock list", 4, "your own files")
}
