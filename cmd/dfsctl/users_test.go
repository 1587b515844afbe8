package main

import (
	"strings"
	"testing"
	"time"

	"dfs/cluster/admin/admintest"
)

func TestSessionListPrintsTableAndJSON(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "session", "list", "--data", p.data)
	want := "1 sessions\nPEER    STATE  SINCE                LOCKS  ALONE  SESSION\nhost-a  alive  " + time.Unix(1,
		0).Format(time.DateTime) + "  2      3      1\n"
	if code != 0 || out != want {
		t.Errorf("%d\n%s\n%s", code, out, stderr)
	}

	if code, out, _ = p.runCtl(t, "session", "list", "--json", "--data", p.data); code != 0 ||
		!strings.HasPrefix(out, `{"schema":1,"sessions":[{"id":"1"`) {
		t.Errorf("%d %s", code, out)
	}
}

func TestSessionEvictNeedsConfirmationForLivePeer(t *testing.T) {
	p := startFakePeer(t)
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"1", "--yes"}, 0, "ended session 1 of host-a, which had 2 locks and 3 delegations\n"},
		{[]string{"1", "--yes", "--json"}, 0, `{"schema":1,"evicted":{"id":"1"`},
		{[]string{"1"}, 4, "host-a is alive"},
		{[]string{"7"}, 3, "dfsctl session list"},
		{nil, 2, ""},
	} {
		code, out, stderr := p.runCtl(t, append([]string{"session", "evict", "--data", p.data}, c.args...)...)
		if code != c.code || !strings.Contains(out+stderr, c.want) {
			t.Errorf("%v: exit code %d\n%s\n%s", c.args, code, out, stderr)
		}
	}
}

func TestLsofListsOpenersAndSilentPeers(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "lsof", admintest.File, "--data", p.data)
	if want := "/a.txt: opened 1 times\nno answer from zzzzzzz, so programs there are missing\nPEER    PID  " +
		"PROGRAM  MODE\nhost-a  42   vi       rw\n"; code != 0 || out != want {
		t.Errorf("%d\n%s\n%s", code, out, stderr)
	}
	if code, _, _ = p.runCtl(t, "lsof", "/none", "--data", p.data); code != 3 {
		t.Errorf("exit code %d", code)
	}
}
