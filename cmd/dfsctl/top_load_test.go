package main

import (
	"strings"
	"testing"

	"dfs/cluster/admin"
)

func TestTopPrintsLoadsWithNamesAsText(t *testing.T) {
	uid := new(uint32(1000))
	var out strings.Builder

	printMountLoads(&out, admin.MountLoads{Mounts: []admin.MountLoad{
		{Peer: "host-a", Programs: []admin.LoadRow{
			{UID: uid, User: "ann", Program: "\x1b[2J\tx", Operations: 0.3},
			{UID: uid, Task: "7", Operations: 20},
			{Operations: 5},
		}},
		{Peer: "host-b", Error: "the peer does not answer"},
	}})

	for _, want := range []string{
		"host-a\tann\t" + `"\x1b[2J\tx"` + "\t1\t",
		"host-a\t1000\ttask 7\t20\t",
		"host-a\t-\t(unknown)\t5\t",
		"on host-b are unknown: the peer does not answer",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got %q, want %q in it", out.String(), want)
		}
	}
}

func TestTopWorksWithDaemonThatCountsNoUsers(t *testing.T) {
	p := startFakePeer(t)

	code, out, stderr := p.runCtl(t, "top", "--data", p.data)

	if code != 0 || !strings.Contains(out, "busiest users and programs: unknown (") {
		t.Errorf("got exit code %d, %q and %q", code, out, stderr)
	}
}
