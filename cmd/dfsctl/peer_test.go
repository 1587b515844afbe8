package main

import (
	"encoding/json"
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestPeerRemoveNeedsConfirmationForLivePeer(t *testing.T) {
	p := startFakePeer(t)
	p.fake.ChangeStatus(func(s *admin.Status) {
		s.Peers = append(s.Peers, admin.PeerStatus{ID: strings.Repeat("b", 32), Name: "host-b", State: "dead"},
			admin.PeerStatus{ID: strings.Repeat("c", 32), Name: "host-c", State: "alive"})
	})

	for _, c := range []struct {
		args []string
		code int
		out  string // beginning
	}{
		{[]string{"host-x"}, 3, ""},
		{[]string{}, 2, ""},
		{[]string{"host-c"}, 4, ""},
		{[]string{"host-c", "--yes", "--dry-run"}, 0, "host-c is alive and was not removed\n"},
		{[]string{"host-c", "--yes"}, 0, "removed host-c\n"},
		{[]string{"host-b"}, 0, "removed host-b\n3.1 MB of its data is also on other peers; " +
			"dfsctl status shows whether replicas are missing\n"},
		{[]string{"host-b"}, 3, ""},
	} {
		code, out, stderr := p.runCtl(t, append(append([]string{"peer", "remove"}, c.args...), "--data", p.data)...)
		if code != c.code || !strings.HasPrefix(out, c.out) || (stderr == "") != (code == 0) {
			t.Errorf("%v: %d %q %q", c.args, code, out, stderr)
		}
	}
}

func TestPeerInfoFindsPeerByNameOrIDPrefix(t *testing.T) {
	p := startFakePeer(t)
	code, out, stderr := p.runCtl(t, "peer", "info", "host-a", "--data", p.data)
	if code != 0 || !strings.HasPrefix(out, "host-a is alive, voter\n") || !strings.Contains(out, "3 extents") {
		t.Errorf("%d %q %q", code, out, stderr)
	}

	code, out, _ = p.runCtl(t, "peer", "info", "aaa", "--json", "--data", p.data)
	var info admin.PeerInfo
	if err := json.Unmarshal([]byte(out), &info); code != 0 || err != nil || info.Schema != 1 ||
		info.Name != "host-a" || info.HeldExtents != 3 {
		t.Errorf("%d %q: %+v, %v", code, out, info, err)
	}

	if code, _, _ = p.runCtl(t, "peer", "info", "host-x", "--data", p.data); code != 3 {
		t.Errorf("exit code %d", code)
	}
}
