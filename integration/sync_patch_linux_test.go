package integration

import (
	"fmt"
	"testing"

	"dfs/integration/harness"
)

// overwriteScript writes random bytes into a file, in place.
func overwriteScript(file string, off, bytes int) string {
	return fmt.Sprintf("head -c %d /dev/urandom | dd of=%s seek=%d oflag=seek_bytes conv=notrunc status=none; ",
		bytes, file, off)
}

func TestSyncUploadsOnlyChangedParts(t *testing.T) {
	const mib = 1 << 20
	harness.NeedNet(t)
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 1, harness.Options{Net: true})
	server := c.Peer(1)
	ann := newHomeUser(t, programs, c.AddWithFlags("--no-store"), "ann", 3000)
	wantTraffic := func(script string, minBytes, maxBytes int64) {
		t.Helper()
		sent, received := ann.peer.Host().Traffic()
		ann.run(script+"dfsctl sync run --once", 0, "equal: 1 file")
		sentNow, receivedNow := ann.peer.Host().Traffic()
		if n := sentNow - sent + receivedNow - received; n < minBytes || n > maxBytes {
			t.Errorf("%s: %d bytes of traffic, want %d to %d", script, n, minBytes, maxBytes)
		}
		harness.Shell(t, server.Path("ann"), `cmp big "$0"/docs/big`, ann.home)
	}

	ann.run("mkdir docs; head -c 8388700 /dev/urandom >docs/big; dfsctl sync add docs $D/ann", 0, "equal: 1 file")
	wantTraffic(overwriteScript("docs/big", 5*mib+77, 4096), 0, mib)
	wantTraffic(overwriteScript("docs/big", 0, 1)+"echo more >>docs/big; ", 0, mib)
	wantTraffic("truncate -s 6000001 docs/big; ", 0, mib)

	harness.Shell(t, server.Path("ann"), overwriteScript("big", 3*mib, 10))
	wantTraffic("", 5*mib, 8*mib) // a download
	wantTraffic("truncate -s 8M docs/big; "+overwriteScript("docs/big", mib, 10), 0, 4*mib)

	// Thousands of edits leave at most one piece for each of the 128 chunks.
	for round := range 3 {
		wantTraffic(fmt.Sprintf(
			`perl -e 'open F, "+<docs/big"; for (1..1000) { seek F, (int(rand 42) * 3 + %d) * 65536 +
			rand 65000, 0; print F rand }'; `, round), 0, 4*mib)
	}
	if st, err := server.Admin.Stat(t.Context(), "/ann/big"); err != nil || st.Extents > 128 {
		t.Errorf("%d extents, %v", st.Extents, err)
	}

	// Between layouts, a clone would fetch all bytes and send them back.
	clusterFixture{c, t}.ctl(1, 0, "", "layout", "set", server.Path("ann"), "unit=1M")
	wantTraffic(overwriteScript("docs/big", mib, 10), 8*mib, 10*mib)
	wantTraffic(overwriteScript("docs/big", mib, 10), 0, mib)

	ann.run("dfsctl sync remove docs; test ! -e docs/.dfs-sync/chunks", 0)
}

func TestSyncClonesNothingThatAnAbsentPeerHolds(t *testing.T) {
	harness.Parallel(t)
	programs := installForAllUsers(t)
	c := harness.Start(t, 2, harness.Options{})
	desktop := c.Peer(2)
	ann := newHomeUser(t, programs, c.AddWithFlags("--no-store"), "ann", 3000)
	clusterFixture{c, t}.ctl(2, 0, "", "layout", "set", desktop.Path("ann"), "copies=1,policy=local-first")
	harness.Shell(t, desktop.Path("ann"), "head -c 3M /dev/urandom >big; chown 3000 big; sync big")
	ann.run("dfsctl sync add docs $D/ann; ls docs/.dfs-sync/chunks/*", 0, "equal: 1 file")

	desktop.Terminate()
	ann.run(overwriteScript("docs/big", 0, 10), 0)
	ann.awaitSuccess("dfsctl sync run --once")
	harness.Shell(t, c.Peer(1).Path("ann"), `timeout 60 cmp big "$0"/docs/big`, ann.home)
}
