package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestClusterRecoverNeedsLostLeaderAndYes(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "cluster", "recover", "--yes", "--data", p.data)
	if code != 4 || !strings.Contains(stderr, "the cluster has a leader\nnext: dfsctl status\n") ||
		strings.Contains(out, "--yes") {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	p.fake.ChangeStatus(func(s *admin.Status) { s.Cluster.Leader = "" })
	code, out, stderr = p.runCtl(t, "cluster", "recover", "--data", p.data)
	if code != 0 || !strings.HasPrefix(out, "host-a knows the drive up to entry 7\n") ||
		!strings.Contains(out, "not reached from here: host-b\n") ||
		!strings.Contains(out, "if the others still run, there will be two drives") ||
		!strings.HasSuffix(out, "dfsctl cluster recover --yes\n") {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	code, out, stderr = p.runCtl(t, "cluster", "recover", "--yes", "--json", "--data", p.data)
	var recovery admin.Recovery
	if err := json.Unmarshal([]byte(out), &recovery); code != 0 || err != nil || recovery.Schema != 1 ||
		!recovery.Begun || recovery.Epoch != "1-abcdefgh" {
		t.Errorf("%d %q %q: %+v, %v", code, out, stderr, recovery, err)
	}

	if code, _, stderr = p.runCtl(t, "cluster", "rejoin", "--yes", "--data", p.data); code != 4 ||
		!strings.Contains(stderr, "next: ") {
		t.Errorf("%d %q", code, stderr)
	}
}

// A machine with unsent changes is never told that it has no changes.
func TestRejoinListsUnsharedChanges(t *testing.T) {
	const noChangesText = "this peer has no change that the other drive lacks"
	for _, c := range []struct {
		rejoin        admin.Rejoin
		want          string
		wantNoChanges bool
	}{
		{admin.Rejoin{}, noChangesText, true},
		{admin.Rejoin{UnsentChanges: 3, UnsentFiles: 2},
			"3 changes and 2 files closed here were never sent; they are put aside, in aside/.../journal\n", false},
		{admin.Rejoin{UnsentUnknown: true}, "the journal may have more that was never sent", false},
		{admin.Rejoin{UnsentUnknown: true, Open: []string{"/log"}}, "from their programs:\n  \"/log\"", false},
		{admin.Rejoin{Begun: true, Open: []string{"/log"}}, `the last writes to "/log" are lost`, false},
		{admin.Rejoin{UnsentFiles: 1}, "dfsd salvage", false},
		{admin.Rejoin{To: "0", Followers: []string{"nas"}}, "dfsctl cluster rejoin --epoch 0 --yes there", true},
		{admin.Rejoin{Entries: 5}, "only this peer has 5 changes", false},
		{admin.Rejoin{Entries: 5, More: true}, "only this peer has at least 5 changes", false},
		{admin.Rejoin{More: true}, "its log cannot say how many", false},
		{admin.Rejoin{Begun: true, Aside: "/d/aside/epoch-0", UnsentFiles: 1},
			"0 changes and 1 files closed here were never sent; they are put aside, in /d/aside/epoch-0/journal",
			false},
	} {
		var b bytes.Buffer
		printRejoin(&b, c.rejoin)
		if !strings.Contains(b.String(), c.want) || strings.Contains(b.String(), noChangesText) != c.wantNoChanges {
			t.Errorf("%+v: %s", c.rejoin, &b)
		}
	}
}
