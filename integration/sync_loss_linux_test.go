package integration

import (
	"testing"

	"dfs/integration/harness"
)

const dataLossMessage = "has discarded lost data"

func TestSyncPausesAndReuploadsAfterDataLoss(t *testing.T) {
	server, ann := startAnnsLaptop(t)
	disk := t.TempDir()
	onServer := func(script string) {
		t.Helper()
		harness.Shell(t, server.Mount, `ctl=$0 disk=$1; `+script, harness.Program("dfsctl"), disk)
	}

	onServer(`$ctl disk add $disk:2G`)

	ann.run("mkdir docs; for i in $(seq 12); do seq $i 99999 >docs/$i; done; cp -r docs good; "+
		"dfsctl sync add docs $D/ann/docs", 0, "equal: 12 files")
	ann.peer.Terminate()
	onServer(`mv $disk/dfs-blocks $disk/away; until $ctl disk list | grep missing; do sleep 0.2; done
		$ctl disk remove --force-lost $disk; rm ann/docs/*`)
	ann.peer.Restart()

	ann.run("dfsctl sync run --once", 6, "is paused", dataLossMessage)
	ann.run("dfsctl sync resume docs --delete", 4)
	ann.run("dfsctl sync resume docs --keep", 0, "equal: 12 files")
	ann.run("diff -x '.dfs-*' good docs && diff -x '.dfs-*' good $D/ann/docs", 0)
}

// The laptop's cache can still read the lost files.
func TestSyncNeverCallsALostFileEqual(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{})
	fx := clusterFixture{c, t}
	server := c.Peer(1)
	desktop := c.Peer(2)
	ann := newHomeUser(t, programs, c.AddWithFlags("--no-store", "--cache", "100M"), "ann", 3000)
	fx.ctl(2, 0, "", "layout", "set", desktop.Path("ann"), "copies=1,policy=local-first")
	harness.Shell(t, desktop.Path("ann"), "seq 99999 | tee a >b; chown 3000 a b; sync a b")

	ann.startSync()
	ann.run("dfsctl sync add docs $D/ann", 0, "equal: 2 files")
	desktop.Terminate()
	waitUntil(t, "the desktop is removed", func() bool {
		_, code := server.Ctl("peer", "remove", desktop.Name(), "--force-lost")
		return code == 0
	})
	desktop.MarkRemoved()

	ann.awaitSuccess("dfsctl sync list | grep '" + dataLossMessage + "'")
	ann.run("cmp docs/a $D/ann/a", 0)
	ann.run("dfsctl sync resume docs --keep", 6, "its contents are lost")
	ann.run("rm $D/ann/a; cp docs/b $D/ann/b", 0)
	ann.awaitSuccess("dfsctl sync list | grep 'equal: 2 files'")
	harness.Shell(t, server.Path("ann"), "seq 99999 | cmp - a; cmp a b")
}
